// The program swarmd: reads its flags, creates and connects its components, and stops cleanly on SIGINT and SIGTERM.

import { chmod, mkdir, readFile, rm, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import type { NodeDescription } from '../api/spec.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import { createLog, type Log } from '../lib/log.ts'
import { nameThisProcess } from '../lib/process/process-name.ts'
import { SystemRandom } from '../lib/random.ts'
import { AwakeClock, LOOKS } from '../lib/time/awake-clock.ts'
import { type Clock, SystemClock, sleep } from '../lib/time/clock.ts'
import { VERSION } from '../lib/version.ts'
import { CONTROL_FILE } from '../overlay/control/control-protocol.ts'
import { NetClient } from '../overlay/control/net-client.ts'
import { cachedBuildOf } from '../overlay/process/build-of.ts'
import { hostRoutes } from '../overlay/report/host-facts.ts'
import { RoleSockets } from '../worker/docker/role-sockets.ts'
import { TaskSocket } from '../worker/docker/task-socket.ts'
import { RESUME_COMMAND } from '../worker/volumes/pause-guard.ts'
import { joinHostPort } from './addresses.ts'
import { ApiServer } from './api/api-server.ts'
import { AccessGuard } from './api/authorization/access-guard.ts'
import { refuseEnginesSwarm } from './api/cluster/swarm/swarm-routes.ts'
import { resumeSocketUsers } from './api/engine/plain-socket.ts'
import { addressText, type ListenAddress } from './api/http/connections.ts'
import { lockDirectory } from './directory-lock.ts'
import { buildCacheBytes } from './disk/build-cache.ts'
import { DiskWatch } from './disk/disk-watch.ts'
import { engineFolders } from './disk/engine-folders.ts'
import { ReserveFile } from './disk/reserve-file.ts'
import { Engine } from './engine/engine.ts'
import { DOCKER_SOCKET, engineBehind, isEngineBehind } from './engine-behind.ts'
import { hostFirewall } from './host-firewall.ts'
import { LocalClusterAccess } from './local-cluster-access.ts'
import type { MetricsServer } from './metrics/metrics-server.ts'
import { Sampler } from './metrics/sampler.ts'
import { netProgram, netStarter, removeNetProcess } from './net-process.ts'
import { type DaemonOptions, parseEngineAddress, parseOptions } from './options.ts'
import { resumeCommand } from './resume-command.ts'
import { netLog, ownLog, supportBundle } from './support/support-bundle.ts'
import { Swarmd } from './swarmd.ts'
import type { ApiTls } from './tls-flags.ts'
import { tuneV8ForManager } from './tune-v8.ts'

/** Writes this process's id to the pidfile. Throws if another swarmd that uses the same file is running. */
async function writePidfile(path: string): Promise<void> {
  await mkdir(dirname(path), { recursive: true, mode: 0o755 })
  const old = Number(await readFile(path, 'utf8').catch(() => ''))
  if (old > 0 && old !== process.pid && (await isSwarmd(old))) {
    throw new CodedError(
      'ALREADY_RUNNING',
      `swarmd is already running with process id ${old} (${path}): stop it first, or give this one its own --exec-root and --data-root`,
    )
  }
  await writeFile(path, `${process.pid}\n`)
}

/** Whether this process is a swarmd. After a crash, the process id in the pidfile may belong to another program. */
async function isSwarmd(pid: number): Promise<boolean> {
  const command = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')
  return command.includes('swarmd')
}

const RESERVE_FILE = 'reserve'

async function groupId(name: string): Promise<number | undefined> {
  const groups = await readFile('/etc/group', 'utf8').catch(() => '')
  const line = groups.split('\n').find((entry) => entry.startsWith(`${name}:`))
  const id = Number(line?.split(':')[2])
  return line && Number.isInteger(id) ? id : undefined
}

function describer(options: DaemonOptions): (engine: NodeDescription) => NodeDescription {
  const guarded = options.tls.kind === 'cluster' ? options.hosts.findLast(({ kind }) => kind === 'tcp') : undefined
  return (engine) => ({
    ...engine,
    ...hostFirewall(),
    ...(guarded?.kind === 'tcp' && { ApiAddress: `tcp://${joinHostPort(guarded.host, guarded.port)}` }),
    Engine: { ...engine.Engine, Labels: { ...engine.Engine?.Labels, ...options.engineLabels } },
    ...(options.genericResources.length > 0 && {
      Resources: { ...engine.Resources, GenericResources: options.genericResources },
    }),
  })
}

async function listen(server: ApiServer, address: ListenAddress, group: number | undefined, log: Log): Promise<void> {
  if (address.kind === 'unix') await mkdir(dirname(address.path), { recursive: true, mode: 0o755 })
  await server.listen(address.kind === 'unix' && group !== undefined ? { ...address, groupId: group } : address)
  log.info({ address: addressText(address) }, 'serving the API')
}

function warnOfOpenAddress(address: ListenAddress, tls: ApiTls, log: Log): void {
  if (address.kind === 'unix') return
  const where = { address: `tcp://${address.host}:${address.port}` }
  if (tls.kind !== 'off') {
    if (!tls.verify) {
      log.warn(
        where,
        'the API accepts clients without a certificate: anyone who can reach this address has root access to this machine',
      )
    }
  } else if (/^(?:127\.|::1$|localhost$)/.test(address.host)) {
    log.warn(where, 'the API is served over TCP without TLS: every program on this machine has root access to it')
  } else {
    const advice = tls.isMeant
      ? ''
      : '. Use --tlsverify, or --tls=false to confirm: a future version will not start without one of them'
    log.warn(
      where,
      `the API is served over TCP without TLS: anyone who can reach this address has root access to this machine${advice}`,
    )
  }
}

async function run(options: DaemonOptions, log: Log): Promise<void> {
  await mkdir(options.dataRoot, { recursive: true, mode: 0o711 })
  const lock = await lockDirectory(options.dataRoot)
  try {
    await writePidfile(options.pidfile)
    await serve(options, log)
  } finally {
    lock.release()
  }
}

const ENGINE_ANSWER_MS = 2_000

async function serve(options: DaemonOptions, log: Log): Promise<void> {
  const clock = AwakeClock.of(new SystemClock(), LOOKS.relaxed)
  const random = new SystemRandom()
  const engineAddress = parseEngineAddress(options.engine)
  const taskSocket = new TaskSocket({
    directory: join(options.execRoot, 'task-socket'),
    listen: async (path) => void (await server.listen({ kind: 'unix', path })),
    log,
  })
  const roleSockets = new RoleSockets({
    execRoot: options.execRoot,
    adminSockets: [
      DOCKER_SOCKET,
      ...[engineAddress, ...options.hosts].flatMap((address) => (address.kind === 'unix' ? address.path : [])),
    ],
    listen: async (path, identity) => {
      await server.listen({ kind: 'unix', path, identity })
      await chmod(path, 0o666)
      return () => server.stopListening(path)
    },
    log,
  })
  const dataPlane = newDataPlane(options, clock, log)
  const disk = new DiskWatch({
    dataRoot: options.dataRoot,
    reserve: new ReserveFile(join(options.dataRoot, 'swarm', RESERVE_FILE), options.diskReserveBytes),
    engineFolders: () => engineFolders(new Engine(engineAddress, clock)),
    buildCacheBytes: () => buildCacheBytes(new Engine(engineAddress, clock)),
    pressureLimit: options.diskPressure,
    clock,
    log,
  })
  const swarmd = new Swarmd({
    dataPlane,
    disk,
    dataRoot: options.dataRoot,
    execRoot: options.execRoot,
    engine: options.engine,
    defaultAdvertiseAddress: options.defaultAdvertiseAddress,
    dockerSocket: () => taskSocket.source(),
    roleSockets,
    hostRoutes,
    describe: describer(options),
    servesMetrics: options.metricsAddress !== undefined,
    forwarded: { request: (message, response) => server.handleForwarded(message, response) },
    localApi: () => server.dial(),
    onChange: () => {
      server.clusterChanged()
      guard?.refresh()
      if (cluster.state().kind === 'manager') tuneV8ForManager()
    },
    clock,
    random,
    log,
  })
  const cluster = new LocalClusterAccess(swarmd, {
    dataPlane,
    disk,
    localApi: () => server.dial(),
    execRoot: options.execRoot,
    clock,
    random,
  })
  const guard =
    options.tls.kind === 'cluster'
      ? new AccessGuard({ cluster, verify: options.tls.verify, clock, random, log })
      : undefined
  const tls = options.tls.kind === 'files' ? { tls: options.tls.options } : guard ? { tls: guard } : {}
  const sampler = new Sampler({
    facts: () => cluster.facts(),
    engine: new Engine(engineAddress, clock),
    refreshUsage: () => swarmd.node?.usage.refresh(),
    dataPlane: (kernel, signal) => dataPlane.statistics(kernel, signal),
    dataRoot: options.dataRoot,
    disk: () => disk.state,
    clock,
  })
  const logs = {
    'swarmd.log': ownLog,
    'swarmd-net.log': () => netLog(join(options.execRoot, 'net', 'swarmd-net.log')),
  }
  const server: ApiServer = new ApiServer({
    cluster,
    engine: engineAddress,
    plainSocket: async () => (isEngineBehind(options.engine) ? undefined : swarmd.node?.dockerSocket()),
    auditFile: join(options.dataRoot, 'audit', 'audit.log'),
    execFolder: join(options.execRoot, 'execs'),
    supportBundle: () =>
      supportBundle({ sample: () => sampler.take(true), engine: new Engine(engineAddress, clock), logs, clock }),
    clock,
    random,
    log,
    version: VERSION,
  })
  let metrics: MetricsServer | undefined
  const watching = new AbortController()
  const watched = [disk.run(watching.signal)]
  const stopped = new Promise<string>((resolve) => {
    for (const signal of ['SIGINT', 'SIGTERM'] as const) process.once(signal, () => resolve(signal))
  })
  try {
    // Metrics are served first, because /readyz shows what the steps below wait for.
    metrics = await serveMetrics(options, sampler, clock, log)
    await swarmd.start()
    const group = await groupId(options.group)
    for (const host of options.hosts) {
      warnOfOpenAddress(host, options.tls, log)
      await listen(server, host.kind === 'tcp' ? { ...host, ...tls } : host, group, log)
    }
    await listen(server, { kind: 'unix', path: join(options.execRoot, 'cluster.sock'), clusterView: true }, group, log)
    await taskSocket.renew()
    await roleSockets.renew()
    const socketUsers = { engine: new Engine(engineAddress, clock), source: () => taskSocket.source(), clock, log }
    watched.push(resumeSocketUsers(socketUsers, watching.signal))
    const signal = await Promise.race([stopped, swarmd.fatal])
    log.info({ signal }, 'stopping')
  } catch (error) {
    // The engine's own Swarm may have taken the control port while swarmd was down.
    const told = refuseEnginesSwarm(new Engine(engineAddress, clock)).catch((cause: unknown) => {
      if (errorCode(cause) === 'ENGINE_IN_SWARM_MODE') process.stderr.write(`swarmd: ${errorMessage(cause)}\n`)
    })
    await Promise.race([told, sleep(clock, ENGINE_ANSWER_MS)])
    throw error
  } finally {
    await metrics?.close()
    guard?.close()
    await server.close()
    await swarmd.close()
    watching.abort()
    await Promise.all(watched)
    await dataPlane.close()
    await rm(options.pidfile, { force: true })
  }
}

/** Loads the metrics code only if metrics are served. */
async function serveMetrics(
  { metricsAddress }: DaemonOptions,
  sampler: Sampler,
  clock: Clock,
  log: Log,
): Promise<MetricsServer | undefined> {
  if (!metricsAddress) return undefined
  const { MetricsServer: Server } = await import('./metrics/metrics-server.ts')
  const server = new Server({ sampler, clock, log })
  const port = await server.listen(metricsAddress.host, metricsAddress.port)
  log.info({ host: metricsAddress.host, port }, 'serving metrics')
  return server
}

function newDataPlane(options: DaemonOptions, clock: Clock, log: Log): NetClient {
  const runDirectory = join(options.execRoot, 'net')
  const netProcess = { stateDirectory: join(options.dataRoot, 'net'), runDirectory, log }
  const program = netProgram()
  const engine = parseEngineAddress(options.engine)
  return new NetClient({
    engine: engine.kind === 'unix' ? { socketPath: engine.path } : { host: engine.host, port: engine.port },
    socketPath: join(runDirectory, CONTROL_FILE),
    stateDirectory: netProcess.stateDirectory,
    program,
    build: cachedBuildOf(program),
    start: netStarter(netProcess),
    remove: () => removeNetProcess(netProcess),
    clock,
    log,
  })
}

async function main(): Promise<void> {
  let log = createLog({ level: 'info' })
  try {
    if (process.argv[2] === RESUME_COMMAND && process.argv.length === 5) {
      await resumeCommand(process.argv.slice(3), log)
      process.exit(0)
    }
    nameThisProcess('swarmd')
    const options = await parseOptions(process.argv.slice(2), VERSION)
    log = createLog({ level: options.logLevel, format: options.logFormat })
    await run({ ...options, engine: engineBehind(options.engine) }, log)
    process.exit(0)
  } catch (error) {
    const code = errorCode(error)
    if (error instanceof CodedError) process.stderr.write(`swarmd: ${error.message}\n`)
    if (code === 'INVALID_FLAG') {
      process.stderr.write('Run "swarmd --help" for its flags.\n')
      process.exit(125)
    }
    const coded = error instanceof CodedError || !(error instanceof Error)
    log.fatal({ code, reason: coded ? errorMessage(error) : error.stack }, 'swarmd stopped with an error')
    process.exit(1)
  }
}

void main()
