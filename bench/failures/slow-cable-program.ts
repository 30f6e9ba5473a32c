/**
 * Delays and drops the frames between two TAP devices until its input ends. Node.js cannot open such a device, so a socat for each turns
 * its frames into datagrams on the loopback interface.
 *   slow-cable-program.js DELAY_MS LOSS DEVICE DEVICE
 */
import { spawn } from 'node:child_process'
import { createSocket } from 'node:dgram'
import { once } from 'node:events'

const HERE = '127.0.0.1'
/** The switch's namespace has no other sockets. */
const PORTS = { own: 7000, devices: [7001, 7002] } as const

const [delayMs, loss, ...devices] = process.argv.slice(2)
const socket = createSocket({ type: 'udp4', recvBufferSize: 2 ** 22 })
socket.on('message', (frame, { port }) => {
  if (Math.random() < Number(loss)) return
  const other = PORTS.devices.find((one) => one !== port)
  setTimeout(() => socket.send(frame, other, HERE), Number(delayMs))
})
await once(socket.bind(PORTS.own, HERE), 'listening')
const ends = PORTS.devices.map((port, at) => {
  const device = `TUN,tun-name=${devices[at]},tun-type=tap,iff-no-pi,iff-up`
  return spawn('socat', [device, `UDP4:${HERE}:${PORTS.own},bind=${HERE}:${port}`], { stdio: ['ignore', 2, 2] })
})
const exits = ends.map((end) => once(end, 'exit'))
const hasFailed = await Promise.race([once(process.stdin.resume(), 'end').then(() => false), ...exits])
for (const end of ends) end.kill()
await Promise.all(exits)
process.exit(hasFailed ? 1 : 0)
