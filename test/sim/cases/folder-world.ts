// The cluster of a folder case, and the commands of swarmctl that its operator gives. Each deliberate act is entered in the ledger.

import { isFolder } from '../../../src/api/mounts/stored-folders.ts'
import type { Node, Service, Task } from '../../../src/api/objects.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { CodedError, errorMessage } from '../../../src/lib/errors.ts'
import { type Log, silentLog } from '../../../src/lib/log.ts'
import { removeVolumeOrFolder } from '../../../src/manager/control/volumes/missing-disk.ts'
import { moveFolder } from '../../../src/manager/control/volumes/move-folder.ts'
import { useVolume } from '../../../src/manager/control/volumes/volume-choice.ts'
import { moveVolume } from '../../../src/manager/control/volumes/volumes.ts'
import { BoundedClock } from './bounded-clock.ts'
import { CaseCluster } from './case-cluster.ts'
import { type CaseNode, LEADER } from './case-node.ts'
import { type FolderCase, SOURCES } from './folder-case.ts'
import { type Breach, type FolderCheck, FolderLedger } from './folder-ledger.ts'
import { DATA_DIRECTORY, OTHER_FOLDER } from './folder-specs.ts'
import { changeNode, changeService } from './perform.ts'

export interface FolderFailure {
  readonly check: FolderCheck
  readonly text: string
}

/** A node reports its folders and is found to be down within this time. */
const SETTLE_MS = 30_000
const ANSWER_MS = 60_000

export class FolderWorld {
  readonly given: FolderCase
  readonly source: string
  readonly clock = new BoundedClock((text) => this.breach('no-error', text))
  readonly cluster: CaseCluster
  readonly ledger: FolderLedger
  /** the first one */
  failure: FolderFailure | undefined
  /** the name of the service that the steps concern */
  main = 'shop_app'
  /** the folders that a command has named for a move or a restore */
  readonly named = new Set<string>()
  /** whether the services are set up */
  hasBegun = false
  /** by replica: the id of the task that has started last */
  readonly #newest = new Map<string, string>()
  readonly #print: ((line: string) => void) | undefined

  constructor(given: FolderCase, print?: (line: string) => void) {
    this.given = given
    this.source = SOURCES[given.data]
    this.#print = print
    this.cluster = new CaseCluster({
      given: { seed: 1, nodes: 3, hasLeftovers: false, services: [], steps: [] },
      clock: this.clock,
      log: (who) => this.#logOf(who),
      fail: (error) => this.breach('no-error', errorMessage(error)),
    })
    this.ledger = new FolderLedger(given, this.cluster.nodes, this.breach)
    for (const node of this.cluster.nodes) this.#equip(node)
    if (print) this.#traceStore()
  }

  readonly breach: Breach = (check, text) => {
    this.trace(`BREAKS ${check}: ${text}`)
    this.failure ??= { check, text }
  }

  trace(text: string): void {
    this.#print?.(`${(this.clock.nowMs() / 1_000).toFixed(3).padStart(8)} ${text}`)
  }

  /** The nodes that have not been removed. */
  get members(): readonly CaseNode[] {
    return this.cluster.nodes.filter(({ name }) => this.cluster.store.get('node', name))
  }

  get service(): Service {
    return this.cluster.store.byName('service', this.main)!
  }

  settle(): Promise<void> {
    return this.clock.advance(SETTLE_MS)
  }

  /** Resolves with the refusal; empty if the command has succeeded. */
  async command(text: string, work: () => Promise<unknown>): Promise<string> {
    this.trace(`$ ${text}`)
    try {
      await this.clock.wait(work(), ANSWER_MS, text)
      return ''
    } catch (error) {
      if (!(error instanceof CodedError)) this.breach('no-error', `${text}: ${errorMessage(error)}`)
      this.trace(`refused: ${errorMessage(error)}`)
      return errorMessage(error)
    }
  }

  updateNode(name: string, change: Partial<Node['spec']>): Promise<string> {
    return this.command(`node update ${name} ${JSON.stringify(change)}`, () => changeNode(this.cluster, name, change))
  }

  updateService(text: string, change: (spec: ServiceSpec) => ServiceSpec, name = this.main): Promise<string> {
    return this.command(`service update ${text} ${name}`, () => changeService(this.cluster, name, change))
  }

  constrain(change: (constraints: readonly string[]) => readonly string[], name = this.main): Promise<string> {
    const { TaskTemplate: task } = this.cluster.store.byName('service', name)!.spec
    const Constraints = [...new Set(change(task?.Placement?.Constraints ?? []))]
    const TaskTemplate = { ...task, Placement: { ...task?.Placement, Constraints } }
    return this.updateService(`constraints ${Constraints.join()}`, (spec) => ({ ...spec, TaskTemplate }), name)
  }

  move(from: CaseNode, name: string, to: string): Promise<string> {
    this.named.add(name)
    const reference = `${from.name}/${name}`
    const begin = isFolder(name) ? moveFolder : moveVolume
    return this.command(`volume move ${reference} ${to}`, () => begin(this.cluster.maintenance(), reference, to))
  }

  use(node: CaseNode, name: string): Promise<string> {
    const reference = `${node.name}/${name}`
    const work = (): Promise<unknown> => useVolume(this.cluster.maintenance(), reference)
    return this.act(`volume use ${reference}`, this.ledger.choose(node, name), work)
  }

  giveUp(node: CaseNode, name: string, reference = `${node.name}/${name}`): Promise<string> {
    const work = (): Promise<unknown> => removeVolumeOrFolder(this.cluster.maintenance(), reference, true)
    return this.act(`volume rm --force ${reference}`, this.ledger.giveUp(node, name), work)
  }

  /** A command that the ledger already has. */
  async act(text: string, takeBack: () => void, work: () => Promise<unknown>): Promise<string> {
    const refusal = await this.command(text, work)
    if (refusal) takeBack()
    return refusal
  }

  #equip(node: CaseNode): void {
    const { name, folders, volumes, engine } = node
    const { data, isLarge } = this.given
    folders.areLarge = isLarge
    const files = data.startsWith('same files') ? [{ id: 'settings', name: this.source, wallMs: 0 }] : []
    if (this.source.startsWith('/')) folders.set(this.source, files)
    folders.set(OTHER_FOLDER, [])
    if (data === 'image volume') engine.imageVolumes.add(DATA_DIRECTORY)
    volumes.isWriting = (task) => this.#isWriting(node, task)
    volumes.onFolder = (path) => {
      if (!this.named.has(path)) this.breach('move-is-asked', `${path} has come to ${name}`)
    }
    engine.amend = ({ jobIteration }, script) =>
      jobIteration === undefined ? script : { exit: { afterMs: 1_000, code: 0 } }
    engine.onProgram = ({ id, serviceName, slot }, { kind }) => {
      if (kind === 'start') this.#newest.set(`${serviceName}.${slot}`, id)
      if (kind === 'start' || kind === 'exit') this.trace(`${serviceName}.${slot} on ${name}: ${kind}`)
    }
  }

  /** A first write that a node cannot report any more is a known limit. */
  #isWriting({ name, isOn, volumes }: CaseNode, { id, serviceName, slot }: Task): boolean {
    const { data } = this.given
    if (data.endsWith('late')) return this.hasBegun
    if (!data.endsWith('stop')) return data !== 'empty folder' && data !== 'same files'
    const isHeard = isOn && this.cluster.hasLeader && this.cluster.passes(name, LEADER.host)
    return isHeard && !volumes.running.has(id) && this.#newest.get(`${serviceName}.${slot}`) === id
  }

  #logOf(who: string): Log {
    const error: Log['error'] = ({ err }, text) =>
      this.breach('no-error', `${who}: ${text}: ${errorMessage(err ?? '')}`)
    const warn: Log['warn'] = (fields, text) => this.trace(`${who}: ${text} ${JSON.stringify(fields)}`)
    const log: Log = { ...silentLog, warn, error, fatal: error, child: () => log }
    return log
  }

  #traceStore(): void {
    const shown = new Map<string, string>()
    const show = (id: string, text: string): void => {
      if (shown.get(id) !== text) this.trace(`  ${text}`)
      shown.set(id, text)
    }
    this.cluster.store.subscribe((events) => {
      for (const { old, new: next } of events) {
        if (next?.kind === 'task') {
          const { id, serviceName, slot, nodeId, status, desiredState } = next
          if (['new', 'accepted', 'preparing', 'ready', 'starting'].includes(status.state) && !status.error) continue
          show(id, `task ${serviceName}.${slot} on ${nodeId || '-'} ${status.state}/${desiredState} ${status.error}`)
        } else if (next?.kind === 'volume') {
          const { id, nodeId, spec, presence, slots, move, problem } = next
          const claims = slots.map(({ service, slot }) => `${service}.${slot}`)
          show(
            id,
            `record ${nodeId}/${spec.Name} ${presence} [${claims}] ${move?.phase ?? ''} ${problem?.message ?? ''}`,
          )
        } else if (old?.kind === 'volume') show(old.id, `record ${old.nodeId}/${old.spec.Name} is gone`)
      }
    })
  }
}
