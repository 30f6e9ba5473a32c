// Nodes with simulated disks and the leader's loops for volumes, for tests of restores. The repository is a list in memory.

import { createHash } from 'node:crypto'
import { PassThrough } from 'node:stream'
import type { Test } from 'tap'
import type { RestoreJson, RestoreRequest } from '../../../src/api/backups/restore-json.ts'
import {
  type ListedSnapshot,
  type StateSubject,
  tagsOf,
  type VolumeSubject,
} from '../../../src/api/backups/snapshot-tags.ts'
import type { BackupCommandOf, Download, StoredVolumes } from '../../../src/api/messages/backup-commands.ts'
import type { NodeCommand } from '../../../src/api/messages/node-command.ts'
import type { Tunnel } from '../../../src/api/messages/tunnel.ts'
import type { Volume } from '../../../src/api/objects.ts'
import { ADMIN, type Rights } from '../../../src/api/rbac/rights.ts'
import type { FoundCopies, VolumeCommand } from '../../../src/api/volumes/commands.ts'
import { unlessAborted } from '../../../src/lib/async/scope.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import { formatTime, sleep } from '../../../src/lib/time/clock.ts'
import { restoreVolumes } from '../../../src/manager/control/backups/restore.ts'
import type { MaintenanceContext } from '../../../src/manager/control/volumes/volume-maintenance.ts'
import { Links } from '../../../src/manager/links/links.ts'
import { NodeCommands, type OpenCommand } from '../../../src/manager/links/node-commands.ts'
import { KeyedLoop } from '../../../src/manager/loop/keyed-loop.ts'
import { TurnBudget } from '../../../src/manager/loop/turn-budget.ts'
import { authorizeChange } from '../../../src/manager/rbac/authorize-change.ts'
import { visibleView } from '../../../src/manager/rbac/scoped-view.ts'
import type { Transaction } from '../../../src/manager/store/types.ts'
import { isBackedUpFolder, isDefaultFolder } from '../../../src/manager/tasks/default-folders.ts'
import { hasEnded } from '../../../src/manager/tasks/slots.ts'
import { updated } from '../../../src/manager/volumes/claims/binding.ts'
import { isKept, lineageOf } from '../../../src/manager/volumes/records/volume-users.ts'
import { Surveyor } from '../../../src/manager/volumes/survey/surveyor.ts'
import { VolumeKeeper } from '../../../src/manager/volumes/volume-keeper.ts'
import { applyVolumeCommand } from '../../../src/worker/volumes/node-volumes.ts'
import { SimulatedEngine } from '../../sim/machine/simulated-engine.ts'
import { SimulatedVolumes, type Write } from '../../sim/machine/simulated-volumes.ts'
import { aRepository } from '../../support/objects.ts'
import { LeaderLoops } from './leader-loops.ts'
import { SmallCluster } from './small-cluster.ts'
import { random } from './volume-cluster.ts'

const DOWNLOAD_MS = 5_000
const LIST = { kind: 'list', maxSizeAgeMs: 0 } as const

interface Machine {
  readonly engine: SimulatedEngine
  readonly disk: SimulatedVolumes
}

export class RestoreCluster extends NodeCommands {
  readonly c: SmallCluster
  /** runs before each command, which fails if this throws */
  before: (nodeId: string, command: NodeCommand) => unknown = () => undefined
  /** the names of the volumes whose snapshot has no room beside their data */
  readonly large = new Set<string>()
  /** the targets of the folders that are symbolic links */
  readonly links = new Map<string, string>()
  /** the folders at whose path the nodes have files when a recovery comes */
  readonly occupied = new Map<string, 'replaceable' | 'fixed'>()
  /** whether `backUp` ends its run with a state */
  storesStates = true
  readonly #machines = new Map<string, Machine>()
  readonly #snapshots: (ListedSnapshot & { readonly writes: readonly Write[] })[] = []
  readonly #missing = new Map<string, 'unreadable' | 'gone'>()
  #runs = 0
  readonly #leadership = new LeaderLoops(() => this.#createLoops())
  #loops!: Pick<MaintenanceContext, 'links' | 'surveyor' | 'keeper'>

  constructor(c: SmallCluster) {
    super(() => Promise.reject(new Error('no tunnel is needed')), c.clock)
    this.c = c
    c.store.subscribe((events) => {
      for (const { old, new: next } of events) {
        const task = next ?? old
        if (task?.kind !== 'task' || old?.kind !== 'task' || !task.nodeId) continue
        const { engine, disk } = this.#machine(task.nodeId)
        if (!next || hasEnded(task)) {
          if (disk.running.has(task.id)) engine.onState(task, 'exited')
        } else if (task.status.state === 'running' && !disk.running.has(task.id)) {
          engine.onState(task, 'running')
          void disk.beginWriting(task)
        }
      }
    })
  }

  static async start(t: Test): Promise<RestoreCluster> {
    const made = new RestoreCluster(await SmallCluster.start({ nodes: 0 }))
    for (const id of ['n1', 'n2', 'n3']) await made.addNode(id)
    await made.c.write([{ kind: 'create', object: aRepository() }])
    made.elect()
    t.teardown(() => void made.#leadership.stop())
    return made
  }

  async addNode(id: string, Labels = {}): Promise<void> {
    await this.c.addNode(id)
    await this.c.changeNode(id, ({ description, spec }) => ({
      spec: { ...spec, Labels },
      description: { ...description, VolumeProblem: '', ResticProblem: '' },
    }))
  }

  elect(): void {
    this.c.elect()
    this.#leadership.elect()
  }

  #createLoops() {
    const shared = { ...this.c.context(random), commands: this }
    const [links, surveyor] = [new Links(shared), new Surveyor(shared)]
    const keeper = new VolumeKeeper({ ...shared, links, surveyor })
    this.#loops = { links, surveyor, keeper }
    return [surveyor, keeper, new KeyedLoop({ ...shared, controller: keeper, budget: new TurnBudget(shared.clock) })]
  }

  disk(nodeId: string): SimulatedVolumes {
    return this.#machine(nodeId).disk
  }

  async downloads(nodeId: string): Promise<readonly FoundCopies[]> {
    return (await this.c.clock.wait(this.disk(nodeId).list(LIST), 1_000, 'the list')).copies
  }

  /** Adds the state of the last run. @returns its id */
  storeState(
    fields: Pick<StateSubject, 'outcome'> = { outcome: { hasFailed: false, failed: [] } },
    clusterId = this.c.store.cluster()!.id,
  ): string {
    const origin = { clusterId, writer: clusterId, runId: `run${this.#runs}`, number: this.#runs }
    const id = createHash('sha256').update(String(this.#snapshots.length)).digest('hex')
    const tags = tagsOf(origin, { kind: 'state', uses: [], ...fields })
    this.#snapshots.push({ id, time: formatTime(this.c.clock.wallMs()), tags, writes: [] })
    return id
  }

  /** Adds the marked version of the last snapshot, as an append-only store keeps it, or that of an earlier read in its run. */
  keepMarkedTwin(earlierMs = 0): void {
    const last = this.#snapshots.findLast(({ tags }) => tags.includes('kind=volume'))!
    const tags = [...last.tags.filter((tag) => tag !== 'kind=volume'), 'kind=marked-volume', 'mark=inconsistent']
    const time = formatTime(Date.parse(last.time) - earlierMs)
    this.#snapshots.push({ ...last, time, tags, id: createHash('sha256').update(last.id).digest('hex') })
  }

  listed(): readonly ListedSnapshot[] {
    return this.#snapshots.filter(({ id }) => !this.#missing.has(id))
  }

  /** Takes a snapshot out of the listings. */
  lose(id: string, how: 'unreadable' | 'gone'): void {
    this.#missing.set(id, how)
  }

  /** Adds a mark to the data of all volumes but the kept ones, in the form `mark@node`. */
  mark(text: string): void {
    for (const { nodeId, spec } of this.#volumes())
      this.disk(nodeId)
        .volumes.get(spec.Name)
        ?.writes.push({ id: `${text}@${nodeId}`, name: spec.Name, wallMs: 0 })
  }

  marks(nodeId: string, name: string): string {
    const writes = this.disk(nodeId).volumes.get(name)?.writes ?? []
    return writes.flatMap(({ id }) => (id.includes('@') ? id : [])).join(' ')
  }

  /** Marks the volumes, and stores them in one run. Those of one node are read at one moment. @returns the snapshots' ids */
  async backUp(
    text: string,
    amend: (volume: Volume) => (Partial<VolumeSubject> & { readonly earlierMs?: number }) | false = () => ({}),
    clusterId = this.c.store.cluster()!.id,
  ): Promise<readonly string[]> {
    const { clock } = this.c
    await clock.advance(60_000)
    this.mark(text)
    const origin = { clusterId, writer: clusterId, runId: `run${++this.#runs}`, number: this.#runs }
    const ids = this.#volumes().flatMap((volume) => {
      const [{ spec, nodeId: node, slots, guest }, amended] = [volume, amend(volume)]
      if (!amended) return []
      const { service = '', stack = '' } = slots[0] ?? guest ?? {}
      const identity = {
        name: spec.Name,
        line: lineageOf(volume)?.line ?? volume.id,
        stack,
        service,
        slot: slots[0]?.slot ?? 0,
        ...(isDefaultFolder(this.c.store, volume) && ({ isByDefault: true } as const)),
      }
      const subject = { ...identity, node, labels: spec.Labels, sizeBytes: 1, isEmpty: false, ...amended }
      const id = createHash('sha256').update(String(this.#snapshots.length)).digest('hex')
      const writes = [...this.disk(node).volumes.get(spec.Name)!.writes]
      const tags = tagsOf(origin, { ...subject, kind: 'volume' })
      this.#snapshots.push({ id, time: formatTime(clock.wallMs() - (amended.earlierMs ?? 0)), tags, writes })
      return id
    })
    if (this.storesStates) this.storeState(undefined, clusterId)
    await clock.advance(60_000)
    return ids
  }

  /** Gives the node a copy of the volume. The keeper cannot make one, because these nodes have no links. */
  async copy({ id, nodeId: from, spec }: Volume, nodeId: string): Promise<void> {
    const { clock, store } = this.c
    const copy = { nodeId, generation: store.index, takenAt: formatTime(clock.wallMs()), pauseMs: 0 }
    const { writes } = this.disk(from).volumes.get(spec.Name)!
    await clock.wait(this.#putCopy(nodeId, id, copy.generation, writes, this.#leadership.signal), 60_000, 'the copy')
    await this.c.write([updated(store.get('volume', id)!, { copies: [copy] })])
  }

  /** Runs a handler of the API with these rights. */
  request<T>(handler: (context: MaintenanceContext) => Promise<T>, rights: Rights = ADMIN): Promise<T> {
    const { store, log, clock } = this.c
    const propose = async (transaction: Transaction): Promise<number> => {
      const caller = { identity: { kind: 'user', name: 'ann' } } as Parameters<typeof authorizeChange>[1]['caller']
      for (const change of rights.role === 'admin' ? [] : transaction)
        authorizeChange(store, { caller, rights }, change)
      return log.propose(transaction)
    }
    const { signal } = this.#leadership
    const own = { view: visibleView(store, rights), proposer: { propose }, objectId: random.id(), rights }
    return clock.wait(handler({ ...own, ...this.#loops, commands: this, clock, random, signal }), 60_000, 'a request')
  }

  begin(request: RestoreRequest, rights?: Rights): Promise<RestoreJson> {
    return this.request((context) => restoreVolumes(context, request), rights)
  }

  /** Waits for the end of all restores, and for the tasks. */
  async settle(): Promise<void> {
    await this.c.until(() => this.c.store.list('volume').every(({ restore }) => !restore), 'the end of the restores')
    await this.c.clock.advance(30_000)
  }

  async restore(request: RestoreRequest, rights?: Rights): Promise<RestoreJson> {
    const answer = await this.begin(request, rights)
    await this.settle()
    return answer
  }

  override async during<T>(
    nodeId: string,
    command: NodeCommand,
    signal: AbortSignal,
    talk: (open: OpenCommand) => Promise<T>,
  ): Promise<T> {
    await unlessAborted(Promise.resolve(this.before(nodeId, command)), signal)
    if (this.c.store.get('node', nodeId)?.status.state !== 'ready')
      throw new CodedError('NODE_UNREACHABLE', 'it is away')
    const lines = command.kind === 'list-snapshots' ? this.listed().map((one) => `${JSON.stringify(one)}\n`) : []
    const tunnel = Object.assign(new PassThrough().end(lines.join('')), {
      sendNote: () => {},
      nextNote: async () => ({}),
    })
    const result =
      command.kind === 'download-volume'
        ? await this.#download(nodeId, command, signal)
        : command.kind === 'store-volumes'
          ? this.#storeReplaced(nodeId, command)
          : command.kind === 'list-snapshots'
            ? [...this.#missing].flatMap(([id, how]) => (how === 'unreadable' ? id : []))
            : await applyVolumeCommand(
                this.disk(nodeId),
                command as VolumeCommand,
                tunnel as unknown as Tunnel,
                tunnel,
                signal,
              )
    return talk({ tunnel, expect: async () => ({ kind: 'done', result }) } as unknown as OpenCommand)
  }

  #storeReplaced(
    nodeId: string,
    { volumes, origin, nowMs, isReplaced }: BackupCommandOf<'store-volumes'>,
  ): StoredVolumes {
    const { identity } = volumes[0]!
    const mark = isReplaced ? 'replaced' : undefined
    const tags = tagsOf(origin, { ...identity, kind: 'volume', sizeBytes: 1, isEmpty: false, mark })
    const id = createHash('sha256').update(String(this.#snapshots.length)).digest('hex')
    this.#snapshots.push({
      id,
      time: formatTime(nowMs),
      tags,
      writes: [...this.disk(nodeId).volumes.get(identity.name)!.writes],
    })
    return { pauseMs: 0, snapshots: [{ snapshotId: id, timeMs: Math.round(nowMs), sizeBytes: 1, addedBytes: 1 }] }
  }

  async #download(
    nodeId: string,
    { id, generation, snapshotId, mayReplace, deletes, folder = '', spares }: BackupCommandOf<'download-volume'>,
    signal: AbortSignal,
  ): Promise<Download | undefined> {
    const disk = this.disk(nodeId)
    if (mayReplace && this.large.has(mayReplace.name)) return { needsRoom: true }
    const found = spares && this.occupied.get(folder)
    if (found === 'fixed') throw new CodedError('FOLDER_FIXED', 'a disk is mounted there')
    if (deletes) disk.volumes.delete(deletes.name)
    if ((await disk.list(LIST)).copies.some((one) => one.id === id && one.generations.includes(generation)))
      return undefined
    await sleep(this.c.clock, DOWNLOAD_MS, signal)
    await this.#putCopy(nodeId, id, generation, this.#snapshots.find((one) => one.id === snapshotId)?.writes, signal)
    return { needsRoom: false, path: this.links.get(folder), hasFiles: found === 'replaceable' }
  }

  async #putCopy(
    nodeId: string,
    id: string,
    generation: number,
    writes: readonly Write[] | undefined,
    signal: AbortSignal,
  ): Promise<void> {
    const disk = this.disk(nodeId)
    const bytes = new PassThrough().end(JSON.stringify(writes))
    const sender = { bytes, changesSince: async () => ({ paths: undefined, untilMs: 0 }), onProgress: () => {} }
    await disk.receive({ kind: 'receive', volume: { id, name: '', stamp: '' }, keep: 0, isLive: false }, sender, signal)
    await disk.seal({ kind: 'seal', id, generation })
  }

  #volumes(): readonly Volume[] {
    const { store } = this.c
    return store
      .list('volume')
      .filter((volume) => !isKept(volume) && (volume.presence === 'present' || isBackedUpFolder(store, volume)))
  }

  #machine(nodeId: string): Machine {
    const { clock } = this.c
    const known = this.#machines.get(nodeId)
    if (known) return known
    const engine = new SimulatedEngine({ clock, description: {} })
    const machine = { engine, disk: new SimulatedVolumes(engine, clock, random) }
    this.#machines.set(nodeId, machine)
    return machine
  }
}
