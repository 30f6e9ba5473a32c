// Runs PathWatch on a real node: opens a UDP socket for it in the data plane's namespace, saves the faults that it finds, and marks the
// affected end points in the desired state. TunnelTrial shares the socket.

import type { Socket } from 'node:dgram'
import { readFile, rename, rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { BrokenPath, DataPlaneKey, Peer } from '../../api/networks/data-plane.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { Random } from '../../lib/random.ts'
import { realClock } from '../../lib/time/awake-clock.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { namespaceId } from '../dns/name-service.ts'
import type { HolderLink } from '../process/holder-link.ts'
import { readFrom, type SocketSpec } from '../process/raw-socket.ts'
import {
  type DataPlaneConfig,
  gatewayBlock,
  gatewayNetwork,
  namespacePath,
  wireguardAddress,
} from '../records/data-plane-config.ts'
import type { DesiredState, LocalAttachment } from '../records/desired-state.ts'
import type { Connection } from '../rules/open-connections.ts'
import { PATH_PORTS } from '../rules/probe-rules.ts'
import { Bypass } from './bypass.ts'
import { type Channel, type Findings, NO_FINDINGS, PathWatch } from './path-watch.ts'
import { TunnelTrial } from './tunnel-trial.ts'

export interface PathKeeperOptions {
  readonly stateDirectory: string
  /** The desired state as the leader sent it, without this node's marks on the end points that it avoids. */
  readonly records: () => DesiredState
  readonly locals: () => Iterable<LocalAttachment>
  /** Called with the keys of the end points that have changed in `state`. `report` may have changed too. */
  readonly onChange: (keys: readonly DataPlaneKey[]) => void
  readonly onEndedByPeer: (connections: readonly Connection[]) => void
  readonly onUnanswered: () => void
  readonly holder: HolderLink
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

const SOCKET = 'paths@'
const LOGGED_MAX = 20

export class PathKeeper {
  readonly trial: TunnelTrial
  readonly #options: PathKeeperOptions
  readonly #file: string
  readonly #bypass: Bypass
  readonly #watch: PathWatch
  readonly #writes = new Mutex()
  readonly #openings = new Mutex()
  #config: DataPlaneConfig | undefined
  #socket: { readonly name: string; readonly udp: Socket } | undefined
  /** The peers' addresses on the gateway network, by node number. */
  readonly #addresses = new Map<number, string | undefined>()

  constructor(options: PathKeeperOptions) {
    const { records, locals, clock, random } = options
    this.#options = options
    this.#file = join(options.stateDirectory, 'bypassed.json')
    this.#bypass = new Bypass(records, (peer) => this.#watch.contactWith(peer))
    this.#watch = new PathWatch({
      state: records,
      locals,
      canSend: () => this.#socket !== undefined,
      send: (peer, channel, datagram) => this.#send(peer, channel, datagram),
      onFindings: (findings) => this.#onFindings(findings),
      onEndedByPeer: options.onEndedByPeer,
      onUnanswered: options.onUnanswered,
      clock: realClock(clock),
      random,
    })
    this.trial = new TunnelTrial({
      state: records,
      send: (nodeNumber, datagram) => {
        const address = this.#config && wireguardAddress(this.#config.wireguardSubnet, nodeNumber)
        if (address) this.#socket?.udp.send(datagram, PATH_PORTS.notice, address)
      },
      onChange: () => options.onChange([]),
      onUnanswered: options.onUnanswered,
      clock: realClock(clock),
    })
  }

  /** The leader's records, with the field `doubt` set on the end points that this node avoids. */
  get state(): DesiredState {
    return this.#bypass.state
  }

  get report(): readonly BrokenPath[] {
    return this.#watch.report
  }

  /** Call this once, when the saved records and containers are loaded. */
  async start(): Promise<void> {
    const earlier = await readFindings(this.#file)
    this.#watch.start(earlier)
    this.#bypass.avoid(this.#watch.findings)
    if (earlier.paths.length + earlier.deadTasks.length > 0) this.#save()
  }

  /** Call this after each change of the records. Returns the keys that have changed in `state`. */
  follow(keys: readonly DataPlaneKey[]): readonly DataPlaneKey[] {
    if (keys.some(({ kind }) => kind === 'overlay-network')) this.#addresses.clear()
    this.#watch.changed()
    const { peers } = this.#options.records()
    if (keys.some(({ kind, id }) => kind === 'peer' && peers.get(id)?.mayAnswerProbes)) this.#watch.hurry()
    return this.#bypass.follow(keys)
  }

  tellEnded(nodeNumber: number, connections: readonly Connection[]): void {
    this.#watch.tellEnded(nodeNumber, connections)
  }

  attachmentsChanged(): void {
    this.#watch.changed()
  }

  /**
   * Reopens the socket if the data plane's namespace was replaced. Never rejects.
   * @param config `undefined`: the namespace is being removed, so the socket is closed and does not keep it alive
   */
  audit(config: DataPlaneConfig | undefined): Promise<void> {
    this.#config = config
    return this.#openings
      .run(() => this.#reopen())
      .catch((error: unknown) => this.#options.log.warn({ reason: errorMessage(error) }, 'could not probe other nodes'))
  }

  async close(): Promise<void> {
    this.#watch.stop()
    this.trial.stop()
    await Promise.all([this.#openings.idle(), this.#writes.idle()])
    this.#socket?.udp.close()
    this.#socket = undefined
  }

  async #reopen(): Promise<void> {
    const { holder, log } = this.#options
    const namespace = this.#config && namespacePath(this.#config)
    const name = namespace && probeSocket(namespace).name
    if (this.#socket && name === this.#socket.name) return
    this.#socket?.udp.close()
    this.#socket = undefined
    holder.drop(holder.names.filter((other) => other.startsWith(SOCKET) && other !== name))
    if (!namespace || !name) return
    await holder.open(namespace, [probeSocket(namespace)])
    const handle = holder.socket(name)
    if (!handle) return
    const udp = await readFrom(handle, 'udp4')
    udp.on('message', (datagram) => this.#watch.receive(datagram))
    udp.on('message', (datagram) => this.trial.receive(datagram))
    udp.on('error', (error) => log.debug({ reason: error.message }, 'the socket for probes failed'))
    this.#socket = { name, udp }
  }

  /** Sends a datagram to a peer. If it cannot be sent, it is dropped silently, so that a probe counts as lost. */
  #send({ number }: Peer, channel: Channel, datagram: Buffer): void {
    if (!this.#addresses.has(number) && this.#config) {
      const gateway = gatewayNetwork(this.#options.records().networks.values())
      this.#addresses.set(number, gateway && gatewayBlock(this.#config, gateway, number)?.address)
    }
    const address = this.#addresses.get(number)
    if (address) this.#socket?.udp.send(datagram, PATH_PORTS[channel], address)
  }

  #onFindings(findings: Findings): void {
    const keys = this.#bypass.avoid(findings)
    const [paths, deadTasks] = [findings.paths.slice(0, LOGGED_MAX), findings.deadTasks.slice(0, LOGGED_MAX)]
    if (keys.length > 0) this.#options.log.info({ paths, deadTasks }, 'new connections avoid these paths and tasks')
    this.#save()
    this.#options.onChange(keys)
  }

  #save(): void {
    void this.#writes
      .run(() => writeFindings(this.#file, this.#watch.findings))
      .catch((error: unknown) => this.#options.log.debug({ reason: errorMessage(error) }, 'could not save the bypass'))
  }
}

/** @param namespace path of the data plane's network namespace */
export function probeSocket(namespace: string): SocketSpec {
  return { kind: 'udp', name: `${SOCKET}${namespaceId(namespace)}`, host: '0.0.0.0', port: PATH_PORTS.notice }
}

const FORMAT = 1

/** Reads the saved findings; there are none if the file is missing or damaged. Never rejects. */
export async function readFindings(path: string): Promise<Findings> {
  try {
    const { format, paths, deadTasks } = JSON.parse(await readFile(path, 'utf8')) as Findings & { format: unknown }
    const isValid =
      format === FORMAT &&
      paths.every(({ carriedBytes, reportedMtu = 0 }) => isSize(carriedBytes) && isSize(reportedMtu)) &&
      deadTasks.every(({ taskIds }) => Array.isArray(taskIds))
    return isValid ? { paths, deadTasks } : NO_FINDINGS
  } catch {
    return NO_FINDINGS
  }
}

/**
 * Saves the broken tunnels and dead tasks that this node avoids. Without this file, a restarted swarmd-net would use them again until it
 * had found each fault anew. The file exists only while there are findings.
 * @throws system errors
 */
export async function writeFindings(path: string, findings: Findings): Promise<void> {
  if (findings.paths.length + findings.deadTasks.length === 0) return rm(path, { force: true })
  await writeFile(`${path}.new`, JSON.stringify({ format: FORMAT, ...findings }), { mode: 0o600 })
  await rename(`${path}.new`, path)
}

function isSize(bytes: number): boolean {
  return Number.isInteger(bytes) && bytes >= 0 && bytes <= 0xffff
}
