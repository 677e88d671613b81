// Runs many mqtt.js clients. mqtt_fleet_test.go has the lines that it takes and writes.
import { createInterface } from 'node:readline'
import mqtt from 'mqtt'

const WINDOW = 20 // unacknowledged messages of a client

function connect(clientId, address, version, qos, keepalive, status, filterQoS, ...filters) {
  const options = { qos: Number(qos), retain: true }
  const client = mqtt.connect(`mqtt://${address}`, {
    clientId,
    protocolVersion: version === '5' ? 5 : 4,
    clean: false,
    keepalive: Number(keepalive),
    connectTimeout: 1000 * Number(keepalive),
    reconnectPeriod: 20 + Math.floor(Math.random() * 400),
    resubscribe: false, // the session has to keep the filters
    properties: version === '5' ? { sessionExpiryInterval: 86400 } : undefined,
    will: { topic: status, payload: 'offline', ...options },
  })
  client.once('connect', () => client.subscribe(filters, { qos: Number(filterQoS) }))
  // mqtt.js gives up new messages if the link drops while it repeats old ones, so new ones wait here for 'connect'.
  // It repeats one message at a time, so the window also keeps that phase short.
  const queue = []
  let online = false
  let inflight = 0
  const flush = () => {
    for (; online && queue.length > 0 && inflight < WINDOW; inflight++) {
      client.publish(...queue.shift(), () => {
        inflight--
        setImmediate(flush)
      })
    }
  }
  const publish = (topic, retain, payload) => {
    queue.push([topic, payload, { ...options, retain: retain === '1' }])
    flush()
  }
  client.on('close', () => (online = false))
  client.on('connect', () => {
    online = true
    publish(status, '1', 'online')
  })
  client.on('error', (err) => err.code || console.error(clientId, err.message)) // those with a code are the link's
  client.on('message', (topic, payload, p) => console.log(`got ${clientId} ${p.qos} ${Number(p.retain)} ${topic} ${payload}`))
  return publish
}

const publishers = new Map()
for await (const line of createInterface({ input: process.stdin })) {
  const [word, name, ...args] = line.split(' ')
  if (word === 'connect') {
    publishers.set(name, connect(name, ...args))
  } else {
    publishers.get(name)(...args)
  }
}
process.exit()
