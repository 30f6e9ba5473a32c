// The server process of swarmd-net. It runs the data plane, and answers calls of the Docker Engine and of swarmd on sockets that the holder
// process keeps open.

import { readFile } from 'node:fs/promises'
import type { Server } from 'node:http'
import type { ProbeRequest } from '../api/networks/network-check.ts'
import { DEFAULT_DATA_PATH_PORT } from '../api/validation/defaults.ts'
import { CodedError, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Random } from '../lib/random.ts'
import type { Clock } from '../lib/time/clock.ts'
import { VERSION } from '../lib/version.ts'
import type { DataPlaneFacts, DrainOptions } from './control/client.ts'
import { type ControlCalls, type VersionAnswer, WATCH_MS } from './control/control-protocol.ts'
import { ContainerSetup } from './driver/container-setup.ts'
import { EngineContainers } from './driver/engine-containers.ts'
import { createDriverServer, createMethodServer, finishCalls } from './driver/http-methods.ts'
import { ipamDriverMethods } from './driver/ipam-driver.ts'
import { runLateIpv6 } from './driver/late-ipv6.ts'
import { type Answer, type DriverHost, type Method, networkDriverMethods } from './driver/network-driver.ts'
import { Commands } from './kernel/commands.ts'
import { NodeDataPlane } from './node-data-plane.ts'
import { runProbes } from './probe/probe-runner.ts'
import { buildOf } from './process/build-of.ts'
import { HolderLink } from './process/holder-link.ts'
import { CONTROL_SOCKET, PLUGIN_SOCKET } from './process/holder-protocol.ts'
import { driverName } from './process/instance.ts'
import { type NetOptions, optionArguments } from './process/net-options.ts'
import { serveFrom } from './process/raw-socket.ts'
import { DNS_ADDRESS, dataPlaneConfig, namespacePath } from './records/data-plane-config.ts'
import { hostIpv6 } from './report/host-facts.ts'
import { WitnessRunner } from './witness/witness-runner.ts'

export interface NetServerOptions {
  readonly options: NetOptions
  readonly instance: number
  readonly program: string
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

const CONTROL_BYTES_MAX = 256 * 1024 * 1024
const PLUGIN_BYTES_MAX = 4 * 1024 * 1024
/** More than a call of the engine waits for its network, and half of the time that systemd gives a stop. */
const FINISH_CALLS_MS = 10_000

/** Runs the server until the holder process or SIGTERM stops it. */
export async function runNetServer(own: NetServerOptions): Promise<void> {
  const { options, instance, program, clock, random, log } = own
  let stop = (): void => {}
  const stopped = new Promise<void>((resolve) => {
    stop = resolve
  })
  const holder = new HolderLink({
    program,
    arguments: optionArguments(options, instance),
    supervised: options.supervised,
    onStop: () => stop(),
    clock,
    log,
  })
  process.on('SIGTERM', () => stop())
  await holder.start()
  const containers: EngineContainers = new EngineContainers({
    location: () => dataPlane.engine.location,
    onRead: (endpointIds) => {
      dataPlane.containersChanged()
      void containerSetup.started(endpointIds)
    },
    log,
  })
  const { stateDirectory } = options
  const dataPlane = new NodeDataPlane({ stateDirectory, instance, holder, containers, clock, random, log })
  const commands = new Commands({ dataPlane: '', host: '' }, clock)
  const containerSetup = new ContainerSetup({
    state: () => dataPlane.state,
    locals: () => dataPlane.engine.locals(),
    containers,
    commands,
    clock,
    log,
  })
  // Clients can already connect to the holder's sockets. Their calls wait until the servers below accept them.
  const isAfterBoot = await dataPlane.load()
  const opened = dataPlane.open().then(() => {
    if (dataPlane.engine.endpoints.size > 0) containers.wake()
    // `restore` sets the containers' DNS rules. Without a desired state, these rules would cut the containers off from the name server.
    if (dataPlane.state.self) void containerSetup.restore()
  })
  const host = driverHost(dataPlane, containerSetup, opened)
  const driver = createDriverServer({ methods: driverMethods(host, containers), bodyBytesMax: PLUGIN_BYTES_MAX, log })
  // A booting engine waits for its driver, but needs nothing of the kernel until a container joins a network.
  if (!isAfterBoot) await opened
  await Promise.all([serve(holder, PLUGIN_SOCKET, driver), opened])
  const build = await buildOf(program)
  const facts = (): DataPlaneFacts => {
    const { egressSubnet, egressGateway } = dataPlane.config
    const former = dataPlane.isEgressFormer && { isEgressFormer: true }
    return { driver: driverName(instance), dnsAddress: DNS_ADDRESS, egressSubnet, egressGateway, ...former }
  }
  const ending = new AbortController()
  const lateIpv6 = runLateIpv6({ host, containers, commands, clock, log }, ending.signal)
  const witness = new WitnessRunner({ stateDirectory, clock, log })
  const control = controlMethods({
    dataPlane,
    containers,
    containerSetup,
    witness,
    program,
    namespace: namespacePath(dataPlaneConfig({ instance, dataPathPort: DEFAULT_DATA_PATH_PORT })),
    holder,
    version: () => ({ version: VERSION, build, pid: process.pid, holderPid: holder.pid, instance, facts: facts() }),
  })
  const controlServer = createMethodServer({ methods: control, bodyBytesMax: CONTROL_BYTES_MAX, log })
  await serve(holder, CONTROL_SOCKET, controlServer)
  log.info({ pid: process.pid, holder: holder.pid, instance, version: VERSION }, 'swarmd-net is ready')
  await stopped
  holder.close()
  // Later calls of the engine wait in the holder's socket for the next server.
  await finishCalls(driver, dataPlane.after(FINISH_CALLS_MS))
  await witness.close()
  ending.abort()
  await lateIpv6
  containers.close()
  containerSetup.close()
  controlServer.close()
  await dataPlane.close()
  log.info({ pid: process.pid }, 'swarmd-net has stopped')
}

async function serve(holder: HolderLink, name: string, server: Server): Promise<Server> {
  const handle = holder.socket(name)
  if (!handle) throw new CodedError('NO_SOCKET', `the holder has no socket ${name}`)
  await serveFrom(server, handle)
  server.on('error', () => {})
  return server
}

function driverHost(dataPlane: NodeDataPlane, containerSetup: ContainerSetup, opened: Promise<void>): DriverHost {
  return {
    engine: dataPlane.engine,
    recall: () => dataPlane.recall.networks(),
    state: () => dataPlane.state,
    network: (networkId) => opened.then(() => dataPlane.network(networkId)),
    attach: (local) => dataPlane.attach(local),
    detach: (endpointId) => dataPlane.detach(endpointId),
    containerSetup,
    ipv6: hostIpv6,
  }
}

function driverMethods(host: DriverHost, containers: EngineContainers): Readonly<Record<string, Method>> {
  return {
    'Plugin.Activate': () => {
      containers.wake()
      return { Implements: ['NetworkDriver', 'IpamDriver'] }
    },
    ...networkDriverMethods(host),
    ...ipamDriverMethods(host.engine),
  }
}

interface ControlParts {
  readonly program: string
  /** Path of the data plane's network namespace. */
  readonly namespace: string
  readonly dataPlane: NodeDataPlane
  readonly containers: EngineContainers
  readonly containerSetup: ContainerSetup
  readonly witness: WitnessRunner
  readonly holder: HolderLink
  readonly version: () => VersionAnswer
}

type Calls = {
  readonly [Name in keyof ControlCalls]: (
    request: ControlCalls[Name]['request'],
    signal: AbortSignal,
  ) => Promise<ControlCalls[Name]['answer']> | ControlCalls[Name]['answer']
}

function controlMethods({
  dataPlane,
  containers,
  containerSetup,
  program,
  namespace,
  witness,
  holder,
  version,
}: ControlParts): Readonly<Record<string, Method>> {
  const nothing = {}
  const calls: Calls = {
    Version: () => version(),
    Apply: async ({ engine, ...change }) => {
      dataPlane.engine.location = engine // saved with the first container
      containers.wake()
      const isFirst = !dataPlane.state.self
      await dataPlane.apply(change).finally(() => {
        if (isFirst && dataPlane.state.self) void containerSetup.restore()
      })
      return nothing
    },
    Records: () => dataPlane.records(),
    Received: async ({ networkIds }) => {
      for (const id of networkIds) await dataPlane.received(id)
      return nothing
    },
    Watch: async ({ serial }, signal) => {
      await dataPlane.reports.changedSince(serial, AbortSignal.any([signal, dataPlane.after(WATCH_MS)]))
      return dataPlane.reports.posted
    },
    Report: async () => {
      await dataPlane.refresh()
      return dataPlane.reports.posted
    },
    Statistics: ({ kernel }) => dataPlane.statistics(kernel),
    Drained: async (options: DrainOptions, signal) => {
      await dataPlane.drained(options, signal)
      return nothing
    },
    Upgrade: async ({ program: next }) => {
      await readFile(next).catch((error: unknown) => {
        throw new CodedError('NO_PROGRAM', `cannot start swarmd-net from ${next}: ${errorMessage(error)}`)
      })
      holder.replaceServer(next)
      return nothing
    },
    Probe: async (request: ProbeRequest, signal) => {
      const { state, engine } = dataPlane
      // Read first, so that the leader has the report when it explains the probes.
      const hostProblems = await dataPlane.readHostProblems()
      const answer = await runProbes(program, { request, state, locals: [...engine.locals()], namespace }, signal)
      return { ...answer, hostProblems }
    },
    RotateKeys: async () => {
      await dataPlane.rotateKeys()
      return nothing
    },
    Witness: async (call) => ({ isHeard: await witness.begin(call) }),
    DismissWitness: () => {
      witness.dismiss()
      return nothing
    },
    Stop: () => {
      holder.end()
      return nothing
    },
  }
  return Object.fromEntries(
    Object.entries(calls).map(([name, call]) => [`Swarmctl.${name}`, call as unknown as Method]),
  ) as Record<string, (request: Answer, signal: AbortSignal) => Promise<Answer>>
}
