// Runs zigbee2mqtt on a mock adapter, whose network has one thermometer.
//
//     driver.cjs version
//     driver.cjs run DATA-DIR
//
// Each line of input is a temperature, which the thermometer reports.
const { EventEmitter } = require('node:events')
const fs = require('node:fs')
const readline = require('node:readline')

const [command, dir] = process.argv.slice(2)
if (command === 'version') {
  console.log(require('zigbee2mqtt/package.json').version)
  process.exit(0)
}
Object.assign(process.env, { ZIGBEE2MQTT_DATA: dir, Z2M_ONBOARD_NO_SERVER: '1', Z2M_ONBOARD_NO_FAILURE_PAGE: '1' })
console.log = console.error
console._stdout = process.stderr // for its logger; the test shows stderr on failure

const { Zcl } = require('zigbee-herdsman')
const { Adapter } = require('zigbee-herdsman/dist/adapter')

const TEMPERATURE = 0x0402
const device = (id, type, more) => ({
  id, type, ieeeAddr: `0x00124b000000000${id}`, nwkAddr: id - 1, manufId: 0, epList: [1], interviewState: 'SUCCESSFUL', meta: {},
  endpoints: { 1: { profId: 260, epId: 1, devId: 0x0302, inClusterList: [0, TEMPERATURE], outClusterList: [], clusters: {}, binds: [] } },
  ...more,
})
const coordinator = device(1, 'Coordinator')
const thermometer = device(2, 'EndDevice', { manufName: 'LUMI', modelId: 'lumi.weather', powerSource: 'Battery' })
fs.writeFileSync(`${dir}/database.db`, [coordinator, thermometer].map((d) => JSON.stringify(d)).join('\n'))

const adapter = Object.assign(new EventEmitter(), {
  start: async () => 'resumed',
  stop: async () => {},
  supportsBackup: async () => false,
  getCoordinatorIEEE: async () => coordinator.ieeeAddr,
  getCoordinatorVersion: async () => ({ type: 'mock', meta: {} }),
  getNetworkParameters: async () => ({ panID: 0x1a62, extendedPanID: '0xdddddddddddddddd', channel: 11, nwkUpdateID: 0 }),
  sendZclFrameToEndpoint: async () => {},
})
Adapter.create = async () => adapter

function report(degrees, sequence) {
  const frame = Zcl.Frame.create(Zcl.FrameType.GLOBAL, Zcl.Direction.SERVER_TO_CLIENT, true, undefined, sequence % 256, 'report',
    TEMPERATURE, [{ attrId: 0, dataType: Zcl.DataType.INT16, attrData: Math.round(degrees * 100) }], {})
  adapter.emit('zclPayload', {
    clusterID: TEMPERATURE, address: thermometer.nwkAddr, header: frame.header, data: frame.toBuffer(),
    endpoint: 1, linkquality: 200, groupID: 0, wasBroadcast: false, destinationEndpoint: 1,
  })
}

async function run() {
  if (!(await require('zigbee2mqtt/dist/util/onboarding').onboard())) process.exit(1) // it checks the settings
  const { Controller } = require('zigbee2mqtt/dist/controller')
  await new Controller(() => process.exit(1), (code) => process.exit(code)).start()
  let sequence = 0
  for await (const line of readline.createInterface({ input: process.stdin })) report(Number(line), ++sequence)
}
run()
