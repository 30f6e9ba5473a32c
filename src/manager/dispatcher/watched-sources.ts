// The bind sources that the leader asks every node to report on.

import { isDeepStrictEqual } from 'node:util'
import { databaseSource } from '../../api/database/source.ts'
import {
  type BindSource,
  commonBindSources,
  MAX_BIND_SOURCES,
  MAX_COMPARED_SOURCES,
} from '../../api/mounts/bind-sources.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { Service, StoreObject, Volume } from '../../api/objects.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { lostDirectories, serversOf } from '../tasks/database-folder.ts'
import { slotOf } from '../tasks/mount-settings.ts'
import { replicas } from '../tasks/service-settings.ts'

export interface SourceLists {
  readonly bindSources: readonly string[]
  /** Nodes read only the files that some service may write to, because no others tie a task. */
  readonly comparedSources: readonly string[]
  /** The data directories that database servers have lost since they stopped. Nodes read their copies only then. undefined: none */
  readonly soughtFolders?: readonly string[]
}

type Source = Pick<BindSource, 'path' | 'holdsData'>

export class WatchedSources {
  readonly #view: StoreView
  #lists: SourceLists = { bindSources: [], comparedSources: [] }
  /** the nodes with `lostDirectories` */
  #lackingNodeIds: readonly string[] = []

  constructor(view: StoreView) {
    this.#view = view
  }

  /** Call this when this manager becomes the leader. */
  lead(): void {
    const bound = this.#view.list('service').flatMap(sourcesOf)
    const paths = new Set(bound.map(({ path }) => path))
    const isUsed = ({ spec, slots, passedOverFor }: Volume): boolean =>
      paths.has(spec.Name) ||
      passedOverFor !== undefined ||
      slots.some(({ service }) => this.#view.byName('service', service))
    const sources = [...bound, ...this.#view.list('volume').filter(isUsed).flatMap(sourcesOf)]
    const bindSources = [...new Set(sources.map(({ path }) => path))].sort().slice(0, MAX_BIND_SOURCES)
    const written = new Set(sources.flatMap(({ path, holdsData }) => (holdsData ? path : [])))
    const comparedSources = bindSources.filter((path) => written.has(path)).slice(0, MAX_COMPARED_SOURCES)
    this.#lists = { bindSources, comparedSources }
    this.#findLackingNodes()
    this.#seek()
  }

  get lists(): SourceLists {
    return this.#lists
  }

  /** Updates the lists, and returns whether they have changed. */
  observe(events: readonly StoreEvent[]): boolean {
    const differs = (of: (object: StoreObject | undefined) => unknown): boolean =>
      events.some(({ old, new: next }) => !isDeepStrictEqual(of(old), of(next)))
    const before = this.#lists
    if (differs(sourcesOf)) this.lead()
    else if (differs((object) => (object?.kind === 'node' ? lostDirectories(object) : []))) {
      this.#findLackingNodes()
      this.#seek()
    } else if (events.some(({ objectKind }) => ['node', 'service', 'volume'].includes(objectKind))) this.#seek()
    return before !== this.#lists && !isDeepStrictEqual(before, this.#lists)
  }

  #findLackingNodes(): void {
    this.#lackingNodeIds = this.#view.list('node').flatMap((node) => (lostDirectories(node).length > 0 ? node.id : []))
  }

  #seek(): void {
    const { soughtFolders: before, ...lists } = this.#lists
    const sought = this.#lackingNodeIds
      .flatMap((id) => this.#view.volumesOfNode(id))
      .flatMap((record) => serversOf(this.#view, record))
      .filter(({ home, directory, isGivenUp }) => !isGivenUp && home && lostDirectories(home).includes(directory))
    const soughtFolders = [...new Set(sought.map(({ directory }) => directory))].sort().slice(0, MAX_COMPARED_SOURCES)
    if (soughtFolders.length > 0) this.#lists = { ...lists, soughtFolders }
    else if (before) this.#lists = lists
  }
}

/** The previous spec counts too, because its tasks may still be restarted, and a rollback needs it. */
function sourcesOf(object: StoreObject | undefined): readonly Source[] {
  if (object?.kind === 'volume') return [...claimedSources(object), ...leftFolder(object)]
  if (object?.kind !== 'service') return []
  const specs = [object.spec, object.previousSpec ?? {}, object.schedule?.runTemplate?.spec ?? {}]
  return [...specs.flatMap(commonBindSources), ...databaseDirectories(object)]
}

function claimedSources(object: Volume): readonly Source[] {
  return [...object.slots, ...(object.leftBy ?? [])].flatMap(({ database }) =>
    database ? dataSources(object.spec.Name, database) : [],
  )
}

/** The hint about a folder that `up` has left ends when the folder is gone or empty. */
function leftFolder({ spec, passedOverFor }: Volume): readonly Source[] {
  return passedOverFor && isFolder(spec.Name) ? dataSources(spec.Name) : []
}

/** A database server moves only to a node that has reported its directory, which may lie below the mount or come from a template. */
function databaseDirectories(service: Service): readonly Source[] {
  const length = databaseSource(slotOf(service, 1))?.isTemplate
    ? Math.min(replicas(service.spec), MAX_COMPARED_SOURCES)
    : 1
  const sources = Array.from({ length }, (_, at) => databaseSource(slotOf(service, at + 1)) ?? []).flat()
  return sources.flatMap(({ path, directory }) => dataSources(path, directory))
}

function dataSources(...paths: readonly string[]): readonly Source[] {
  return paths.map((path) => ({ path, holdsData: true }))
}
