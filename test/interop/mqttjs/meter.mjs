// Runs one mqtt.js client with its default settings. troubles_clients_test.go has its arguments and lines.
import { createInterface } from 'node:readline'
import mqtt from 'mqtt'

const [host, name, version, session, qos] = process.argv.slice(2)
const persistent = session === 'persistent'
const options = persistent ? { clientId: name, clean: false } : {}
if (version === '5') {
  options.protocolVersion = 5
  if (persistent) options.properties = { sessionExpiryInterval: 86400 }
}
const client = mqtt.connect(`mqtt://${host}`, options)
// The event 'connect' comes too late: it waits for the answers to all messages that the client repeats.
client.on('packetreceive', ({ cmd, reasonCode, returnCode }) => {
  if (cmd === 'connack' && !reasonCode && !returnCode) console.log('connected')
})
client.on('error', (err) => console.log(`error ${err.message}`))
client.on('message', (topic, payload) => console.log(topic === name ? `rec -1 -1 ${payload}` : `${payload}`))
client.subscribe(`${name}/#`, { qos: Number(qos) }) // The client renews its subscriptions by itself.
for await (const value of createInterface({ input: process.stdin })) {
  const answered = (err) => console.log(err ? `fail ${value} ${err.message}` : `ack ${value} -1 -1`)
  client.publish(name, value, { qos: Number(qos) }, answered)
  if (version === '5' && !persistent) client.publish(`${name}/live`, `live ${value}`)
}
process.exit()
