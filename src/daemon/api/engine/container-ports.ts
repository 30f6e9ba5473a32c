// Connects to a TCP port from inside a container's network namespace, so that a program is reached even if it listens only on the loopback
// address. Node.js cannot change its namespace, so a short-lived process opens the connection there and passes the socket back.

import { spawn } from 'node:child_process'
import { Socket } from 'node:net'
import type Docker from 'dockerode'
import { Limiter } from '../../../lib/async/limiter.ts'
import { withinTime } from '../../../lib/async/within-time.ts'
import { CodedError } from '../../../lib/errors.ts'
import { nodeProgram } from '../../../lib/process/node-program.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import type { Engine } from '../../engine/engine.ts'

/** Each of the processes needs about 40 MiB. */
const PROCESSES_MAX = 4
const CONNECT_MS = 10_000

/**
 * Tries the namespace's addresses in turn, the loopback addresses first. The socket is paused, because this process must not read what a
 * server sends first. The process ends when its parent disconnects.
 */
const CONNECT = `
const { connect } = require('node:net')
const own = Object.values(require('node:os').networkInterfaces()).flat().filter(({ scopeid }) => !scopeid)
const hosts = [...new Set(['127.0.0.1', ...own.map(({ address }) => address)])]
const next = () => {
  if (hosts.length === 0) return process.send('refused')
  const socket = connect({ host: hosts.shift(), port: Number(process.argv[1]) }).pause()
  socket.once('error', next).once('connect', () => process.send('connected', socket))
}
process.once('disconnect', () => process.exit())
next()`

export class ContainerPorts {
  readonly #engine: Engine
  readonly #clock: Clock
  readonly #limiter = new Limiter(PROCESSES_MAX)

  constructor(engine: Engine, clock: Clock) {
    this.#clock = clock
    this.#engine = engine
  }

  /** @throws {CodedError} UNAVAILABLE; the errors of the engine */
  connect(containerId: string, port: number): Promise<Socket> {
    return this.#limiter.run('begin', async () => {
      const { Name, HostConfig, NetworkSettings } = await this.#inspect(containerId)
      const owner = /^container:(.+)$/.exec(HostConfig.NetworkMode ?? '')?.[1]
      const { SandboxKey } = owner ? (await this.#inspect(owner)).NetworkSettings : NetworkSettings
      const name = Name.slice(1)
      if (!SandboxKey) throw new CodedError('UNAVAILABLE', `the container ${name} has ended: connect again`)
      return connectInside(SandboxKey, port, name)
    })
  }

  #inspect(containerId: string): Promise<Docker.ContainerInspectInfo> {
    return withinTime(this.#clock, CONNECT_MS, undefined, (signal) =>
      this.#engine.docker(signal).getContainer(encodeURIComponent(containerId)).inspect(),
    )
  }
}

function connectInside(namespace: string, port: number, name: string): Promise<Socket> {
  return new Promise((resolve, reject) => {
    const fail = (why: string): void =>
      reject(new CodedError('UNAVAILABLE', `cannot connect to port ${port} of ${name}: ${why}`))
    const child = spawn('nsenter', [`--net=${namespace}`, '--', nodeProgram(), '-e', CONNECT, String(port)], {
      stdio: ['ignore', 'ignore', 'pipe', 'ipc'],
      timeout: CONNECT_MS,
    })
    let complaint = ''
    child.stderr?.on('data', (chunk: Buffer) => {
      complaint ||= chunk.toString().trim()
    })
    child.on('error', (error) => fail(error.message))
    child.once('close', () => fail(complaint || `no answer within ${CONNECT_MS / 1000} seconds`))
    child.once('message', (_message, socket) => {
      child.disconnect()
      if (!(socket instanceof Socket)) return fail('nothing listens there; check the number of the port')
      socket.allowHalfOpen = true
      resolve(socket.setNoDelay().on('error', () => {}))
    })
  })
}
