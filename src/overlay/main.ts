// The main file of swarmd-net, which runs as several processes. `start` runs the holder process: it keeps the sockets open and starts the
// server process (`serve`), which does the work. `hold` runs a new holder after the old one has died. `open` and `probe` are short-lived
// processes that open sockets or test connections, often in another network namespace. `forward` serves /var/run/docker.sock on
// request (packaging/docker-socket.sh).

import { once } from 'node:events'
import { chmod, mkdir, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import { createLog, type Log } from '../lib/log.ts'
import { nameThisProcess } from '../lib/process/process-name.ts'
import { SystemRandom } from '../lib/random.ts'
import { AwakeClock, LOOKS } from '../lib/time/awake-clock.ts'
import { SystemClock } from '../lib/time/clock.ts'
import { VERSION } from '../lib/version.ts'
import { CONTROL_FILE } from './control/control-protocol.ts'
import type { ProbeTarget } from './probe/probe-plan.ts'
import { probe } from './probe/prober.ts'
import { Holder, PING_EVERY_MS, parentChannel } from './process/holder.ts'
import { CONTROL_SOCKET, LOCK_SOCKET, PLUGIN_SOCKET, STATE_LOCK_SOCKET } from './process/holder-protocol.ts'
import {
  candidates,
  driverName,
  lockPath,
  noFreeInstance,
  noteInstance,
  stateLockPath,
  stopUnsupervised,
} from './process/instance.ts'
import { NET_HELP, type NetOptions, optionArguments, parseNetCommand } from './process/net-options.ts'
import { inheritedSockets, runOpener, type SocketSpec } from './process/raw-socket.ts'
import { socketForwarder } from './process/socket-forwarder.ts'

const program = fileURLToPath(import.meta.url)

async function main(argv: readonly string[]): Promise<void> {
  nameThisProcess('swarmd-net')
  const command = parseNetCommand(argv)
  switch (command.kind) {
    case 'help':
      process.stdout.write(NET_HELP)
      return
    case 'version':
      process.stdout.write(`swarmd-net version ${VERSION}\n`)
      return
    case 'open':
      await runOpener(JSON.parse(command.sockets) as SocketSpec[])
      return
    case 'probe': {
      const targets = JSON.parse(await text(process.stdin)) as ProbeTarget[]
      process.stdout.write(JSON.stringify(await probe(targets, new SystemClock())))
      return
    }
    case 'forward': {
      const fd = inheritedSockets(process.env, process.pid).get('docker')
      if (fd === undefined) throw new CodedError('SOCKET_FAILED', 'only swarmd-docker.socket can start this command')
      await once(socketForwarder(command.swarmd, command.engine).listen({ fd }), 'close')
      return
    }
    case 'start':
      await start(command.options, createLog({ level: command.options.logLevel }))
      return
    case 'hold':
      await hold(command.options, command.instance)
      return
    case 'serve': {
      const { options, instance } = command
      const log = createLog({ level: options.logLevel }).child({ program: 'swarmd-net' })
      const { runNetServer } = await import('./net-server.ts')
      const clock = AwakeClock.of(new SystemClock(), LOOKS.relaxed)
      await runNetServer({ options, instance, program, clock, random: new SystemRandom(), log })
      return
    }
    case 'remove': {
      const { removeDataPlane } = await import('./process/remove.ts')
      await removeDataPlane(command.options, (line) => process.stdout.write(`${line}\n`))
      return
    }
  }
}

function newHolder(options: NetOptions, instance: number, log: Log): Holder {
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

async function start(options: NetOptions, log: Log): Promise<void> {
  if (options.supervised) await stopUnsupervised(options.stateDirectory, new SystemClock(), log)
  for (const instance of await candidates(options.stateDirectory)) {
    const holder = newHolder(options, instance, log)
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
async function hold(options: NetOptions, instance: number): Promise<void> {
  const holder = newHolder(options, instance, createLog({ level: options.logLevel }))
  holder.adopt(parentChannel())
  await holder.ended
}

function fail(error: unknown): never {
  const coded = error instanceof CodedError || !(error instanceof Error)
  process.stderr.write(`swarmd-net: ${coded ? errorMessage(error) : error.stack}\n`)
  if (errorCode(error) === 'INVALID_FLAG') process.stderr.write('Run "swarmd-net --help" for its flags.\n')
  process.exit(errorCode(error) === 'INVALID_FLAG' ? 125 : 1)
}

main(process.argv.slice(2)).then(() => process.exit(0), fail)
