// What each replica of a folder case has last written, and the checks of that data. They read the disks and the operator's acts, never the
// cluster's records.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import { isFolder } from '../../../src/api/mounts/stored-folders.ts'
import type { Task } from '../../../src/api/objects.ts'
import type { Write } from '../machine/simulated-volumes.ts'
import type { CaseNode } from './case-node.ts'
import { type FolderCase, isData, ties } from './folder-case.ts'

export type FolderCheck =
  /** No task starts on other data than its replica last wrote, unless a deliberate act says so. */
  | 'own-data'
  /** The replicas of a project's service have one volume. */
  | 'replicas-share'
  /** Every task of a project finds all writes to the folder that it has from Compose. */
  | 'folder-is-shared'
  /** Wherever a carry is interrupted, each task finds all writes, and none starts on the side that the data has left. */
  | 'carry-keeps-writes'
  /** Once the nodes are repaired, `up` carries the data, and the services run on it. */
  | 'carry-ends'
  /** From before the first task, Compose cannot start until a `down` says so. Only `--lift-guard` lets it start on outdated data. */
  | 'guard-holds'
  /** Compose can start after `down` if its node answers and no data has left, and after `--lift-guard` anyway. */
  | 'guard-ends'
  /** A job or a reader gets no empty volume in place of one with data. */
  | 'no-stand-in'
  /** No command deletes a folder's files. */
  | 'folders-last'
  /** Only a command that names a folder moves it, and the old one is renamed. */
  | 'move-is-asked'
  /** A backup that succeeds has each replica's data, all of one moment. */
  | 'backup-is-whole'
  /** A node leaves without force if, and only if, no replica needs its data. */
  | 'node-is-held'
  /** A task waits only for data that is out of its reach. */
  | 'wait-has-cause'
  /** A wait names its data, and ends with the commands that it prints. None of them is refused. */
  | 'wait-ends'
  /** Where nothing is in its way, `volume move` or `volume use` is not refused. */
  | 'act-wins'
  /** The new level restarts no task. */
  | 'upgrade-is-quiet'
  | 'no-error'

export type Breach = (check: FolderCheck, text: string) => void

/** The data of one replica in one volume or folder. */
export interface Owned {
  readonly service: string
  readonly slot: number
  readonly last: Write
  /** where it was written */
  readonly node: CaseNode
}

const KEPT = /\.(moved|lost|replaced|unused)-.*/

export class FolderLedger {
  readonly #given: FolderCase
  readonly #nodes: readonly CaseNode[]
  readonly #breach: Breach
  readonly #owned = new Map<string, Owned>()
  /** the keys whose data the operator has given up */
  readonly #givenUp = new Set<string>()
  readonly #released = new Set<string>()
  /** by key: tells the data that `volume use` has chosen */
  readonly #chosen = new Map<string, (node: CaseNode, found: readonly Write[]) => boolean>()
  /** the tasks that run on a sibling's data, each with the name of that data */
  readonly #borrowers = new Set<string>()
  /** in the order of their first starts */
  readonly #started: { readonly task: Task; readonly node: CaseNode }[] = []
  /** the writes to folders that the operator has not deleted */
  readonly #lasting = new Map<string, Write>()

  constructor(given: FolderCase, nodes: readonly CaseNode[], breach: Breach) {
    this.#given = given
    this.#nodes = nodes
    this.#breach = breach
    for (const node of nodes) {
      node.volumes.onStart = (task) => this.#starts(node, task)
      node.volumes.onWrite = (task, write) => this.#writes(node, task, write)
    }
  }

  get owned(): readonly Owned[] {
    return [...this.#owned].flatMap(([key, one]) =>
      this.#givenUp.has(key) || this.#released.has(one.service) ? [] : one,
    )
  }

  /** The nodes that have this data under its name, also on a disk that is not mounted. */
  homesOf({ last }: Owned): readonly CaseNode[] {
    return this.#nodes.filter(({ folders, volumes }) =>
      [...folders.all(), ...[...volumes.volumes].map(([name, { writes }]) => [name, writes] as const)].some(
        ([name, writes]) => dataName(name) === dataName(last.name) && has(writes, last),
      ),
    )
  }

  /** Whether another node has a replica's last write to the folder, and `node` has not. */
  lacksWrite(node: CaseNode, folder: string): boolean {
    return this.#keys(
      (one) => one.last.name === folder && this.homesOf(one).length > 0 && !this.homesOf(one).includes(node),
    ).some((key) => !this.#givenUp.has(key) && !this.#chosen.has(key))
  }

  /** `volume rm --force`. Returns a function that takes the act back, for a refusal. */
  giveUp(node: CaseNode, name: string): () => void {
    const keys = this.#keys(
      (one) => dataName(one.last.name) === dataName(name) && (one.node === node || this.homesOf(one).includes(node)),
    )
    // A program may write only when it stops.
    const running = [...node.volumes.running.values()].filter((task) =>
      dataMounts(task).some((one) => one.name === name && one.writes),
    )
    const added = [...keys, ...running.map(({ serviceName, slot }) => keyOf(serviceName, slot, name))].filter(
      (key) => !this.#givenUp.has(key),
    )
    for (const key of added) this.#givenUp.add(key)
    return () => {
      for (const key of added) this.#givenUp.delete(key)
    }
  }

  /** `volume use`, or a restore of these writes. Returns a function that takes the act back, for a refusal. */
  choose(node: CaseNode, name: string, writes = node.volumes.contentsOf(name)): () => void {
    const [keys, last] = [this.#keys((one) => one.last.name === name.replace(KEPT, '')), writes?.at(-1)]
    for (const key of keys) this.#chosen.set(key, (at, found) => (last ? has(found, last) : at === node))
    return () => {
      for (const key of keys) this.#chosen.delete(key)
    }
  }

  /** The service may start on any data from now on. */
  release(service: string): void {
    this.#released.add(service)
  }

  /** The operator deletes these files by hand. */
  delete(writes: readonly Write[]): void {
    for (const { id, name } of writes) this.#lasting.delete(`${id} ${name}`)
    for (const key of this.#keys(({ last }) => has(writes, last))) this.#owned.delete(key)
  }

  /** The service gets a new name. A single replica must find its data under that one too. */
  rename(from: string, to: string, isSingle: boolean): void {
    const old = [...this.#owned].filter(([, { service }]) => service === from)
    const givenUp = old.some(([key]) => this.#givenUp.has(key) || this.#chosen.has(key))
    for (const [key, one] of old) {
      this.#owned.delete(key)
      if (isSingle && !givenUp && old.every(([, { slot }]) => slot === 1))
        this.#owned.set(keyOf(to, 1, one.last.name), { ...one, service: to })
    }
  }

  checkFolders(): void {
    const all = this.#nodes.flatMap(({ folders }) => folders.all().flatMap(([, writes]) => writes))
    const lost = [...this.#lasting.values()].find((write) => !has(all, write))
    if (lost) this.#breach('folders-last', `no node has a write to ${lost.name} any more`)
  }

  #starts(node: CaseNode, task: Task): void {
    const { serviceName, slot, id } = task
    if (!this.#started.some((one) => one.task.id === id)) this.#started.push({ task, node })
    if (this.#isSuperseded(node, task)) return
    for (const { name, writes } of dataMounts(task)) {
      const found = node.volumes.contentsOf(name) ?? []
      const what = `${serviceName}.${slot} starts on ${node.name} with ${found.length} writes in ${name}`
      const others = this.owned.filter(({ last }) => last.name === name)
      const isChosen = [...this.#chosen.values()].some((isMeant) => isMeant(node, found))
      if (this.#given.isOfCompose && isFolder(name) && !isChosen && !this.#released.has(serviceName))
        if (others.some(({ last }) => !has(found, last))) this.#breach('folder-is-shared', what)
      if (!writes) {
        const waits = !isFolder(name) || (ties(this.#given) && this.#needsFiles(node, task))
        if (waits && found.length === 0 && others.length > 0) this.#breach('no-stand-in', what)
        continue
      }
      const siblings = others.filter((one) => one.service === serviceName && one.slot !== slot)
      if (this.#given.data === 'project volume' && siblings.some(({ last }) => !has(found, last)))
        this.#breach('replicas-share', `${what}, without those of another replica`)
      const key = keyOf(serviceName, slot, name)
      const own = this.#owned.get(key)
      const isGivenUp = this.#givenUp.delete(key) || this.#released.has(serviceName)
      if (!own || has(found, own.last) || isGivenUp || (isFolder(name) && !isData(this.#given))) continue
      const lendsEmpty = isFolder(name) && this.#given.data.endsWith('stop') && hasSibling(node, task)
      if (this.#chosen.get(key)?.(node, found)) this.#chosen.delete(key)
      else if (this.#isRuledOut(task, own)) continue
      else if (this.#given.program === 'app' && (siblings.some(({ last }) => has(found, last)) || lendsEmpty))
        this.#borrowers.add(`${id} ${name}`)
      else this.#breach('own-data', `${what}, without its last one on ${own.node.name}`)
    }
  }

  /** Whether the reader of a folder has to wait rather than start on this node without files. */
  #needsFiles(node: CaseNode, { id, serviceName, spec }: Task): boolean {
    if (spec.Placement?.Constraints?.length) return true
    // A folder that is written at the stop is still empty when its reader gets the next node.
    if (this.#given.level === 'old' || this.#given.data.endsWith('stop') || this.#released.has(serviceName))
      return false
    return !this.#started.some((one) => one.node === node && one.task.id !== id && one.task.serviceName === serviceName)
  }

  #writes(node: CaseNode, task: Task, last: Write): void {
    const { id, serviceName: service, slot } = task
    if (isFolder(last.name)) this.#lasting.set(`${last.id} ${last.name}`, last)
    if (!this.#borrowers.has(`${id} ${last.name}`) && !this.#isSuperseded(node, task))
      this.#owned.set(keyOf(service, slot, last.name), { service, slot, last, node })
  }

  /** A known limit: a node without a leader runs a task whose successor has started elsewhere. That start was checked. */
  #isSuperseded(node: CaseNode, { id, serviceId, slot }: Task): boolean {
    return this.#started
      .slice(this.#started.findIndex(({ task }) => task.id === id))
      .some((one) => one.node !== node && one.task.serviceId === serviceId && one.task.slot === slot)
  }

  /** Only a constraint on the host name comes from a later deployment. */
  #isRuledOut({ spec }: Task, own: Owned): boolean {
    const isExcluded = ({ name }: CaseNode): boolean =>
      spec.Placement?.Constraints?.includes(`node.hostname!=${name}`) === true
    const { label, isOfCompose } = this.#given
    return isFolder(own.last.name) && label === 'none' && !isOfCompose && this.homesOf(own).some(isExcluded)
  }

  #keys(isMeant: (one: Owned) => boolean): readonly string[] {
    return [...this.#owned].flatMap(([key, one]) => (isMeant(one) ? key : []))
  }
}

export function has(writes: readonly Write[] | undefined, { id, name }: Write): boolean {
  return writes?.some((one) => one.id === id && one.name === name) === true
}

/** A sibling that writes only when it stops has an empty folder to lend. */
function hasSibling({ volumes }: CaseNode, { serviceId, slot }: Task): boolean {
  return [...volumes.running.values()].some((other) => other.serviceId === serviceId && other.slot !== slot)
}

function keyOf(service: string, slot: number, name: string): string {
  return `${service}.${slot} ${dataName(name)}`
}

/** An image's `VOLUME` is the same data under whatever name the container gets there. */
function dataName(name: string): string {
  return name.includes('anon') && !KEPT.test(name) ? 'image' : name
}
