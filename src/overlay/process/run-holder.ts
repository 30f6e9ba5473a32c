// The life of a holder process: it takes the node's locks and listening sockets, or gets them from a server whose holder has died.

import { chmod, mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { CodedError } from '../../lib/errors.ts'
import { createLog, type Log } from '../../lib/log.ts'
import { AwakeClock } from '../../lib/time/awake-clock.ts'
import { SystemClock } from '../../lib/time/clock.ts'
import { CONTROL_FILE } from '../control/control-protocol.ts'
import { Holder, PING_EVERY_MS, parentChannel } from './holder.ts'
import { CONTROL_SOCKET, LOCK_SOCKET, PLUGIN_SOCKET, STATE_LOCK_SOCKET } from './holder-protocol.ts'
import {
  candidates,
  driverName,
  lockPath,
  noFreeInstance,
  noteInstance,
  stateLockPath,
  stopUnsupervised,
} from './instance.ts'
import { type NetOptions, optionArguments } from './net-options.ts'
import { inheritedSockets, type SocketSpec } from './raw-socket.ts'

/** Runs the first holder, which starts the server. */
export async function runHolder(program: string, options: NetOptions): Promise<void> {
  const log = createLog({ level: options.logLevel })
  if (options.supervised) await stopUnsupervised(options.stateDirectory, new SystemClock(), log)
  for (const instance of await candidates(options.stateDirectory)) {
    const holder = newHolder(program, options, instance, log)
    const failures = await holder.open('', [
      { kind: 'unix', name: STATE_LOCK_SOCKET, path: stateLockPath(options.stateDirectory) },
      { kind: 'unix', name: LOCK_SOCKET, path: lockPath(instance) },
    ])
    const [failure] = failures.filter(({ name, code }) => name === STATE_LOCK_SOCKET || code !== 'EADDRINUSE')
    if (failure?.code === 'EADDRINUSE') {
      throw new CodedError('ALREADY_RUNNING', `another swarmd-net runs on ${options.stateDirectory}`)
    }
    if (failure) throw new CodedError('SOCKET_FAILED', failure.message)
    if (failures.length > 0) {
      holder.closeAll()
      continue
    }
    // Create the folders only after taking the lock: until then, `remove` may be deleting them.
    await mkdir(options.stateDirectory, { recursive: true, mode: 0o700 })
    await mkdir(options.runDirectory, { recursive: true, mode: 0o711 })
    await mkdir(options.pluginDirectory, { recursive: true, mode: 0o711 })
    await noteInstance(instance, options.stateDirectory)
    await openListeners(holder, options, instance)
    holder.startServer()
    await holder.ended
    return
  }
  throw noFreeInstance()
}

/** Gives the holder the control socket and the plugin socket: those that systemd has opened, or else new ones. */
async function openListeners(holder: Holder, options: NetOptions, instance: number): Promise<void> {
  const inherited = inheritedSockets(process.env, process.pid)
  const paths = [
    [CONTROL_SOCKET, join(options.runDirectory, CONTROL_FILE)],
    [PLUGIN_SOCKET, join(options.pluginDirectory, `${driverName(instance)}.sock`)],
  ] as const
  const specs: SocketSpec[] = []
  for (const [name, path] of paths) {
    const fd = inherited.get(name)
    if (fd === undefined) await rm(path, { force: true })
    specs.push(fd === undefined ? { kind: 'unix', name, path } : { kind: 'fd', name, fd })
  }
  const [failure] = await holder.open('', specs)
  if (failure) throw new CodedError('SOCKET_FAILED', `${failure.name} socket: ${failure.message}`)
  for (const [name, path] of paths) if (!inherited.has(name)) await chmod(path, 0o600)
}

/** Runs a new holder. The server process starts it when the old holder has died, and sends it all sockets. */
export async function runNextHolder(program: string, options: NetOptions, instance: number): Promise<void> {
  const holder = newHolder(program, options, instance, createLog({ level: options.logLevel }))
  holder.adopt(parentChannel())
  await holder.ended
}

function newHolder(program: string, options: NetOptions, instance: number, log: Log): Holder {
  const holder = new Holder({
    program,
    serverArguments: optionArguments(options, instance),
    clock: AwakeClock.of(new SystemClock(), PING_EVERY_MS),
    log: log.child({ program: 'swarmd-net', process: 'holder' }),
  })
  for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => holder.stop())
  process.on('SIGHUP', () => {}) // the holder must survive a closed terminal
  return holder
}
