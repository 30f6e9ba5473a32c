// The bind sources that the leader asks every node to report on.

import { isDeepStrictEqual } from 'node:util'
import { type BindSource, commonBindSources, MAX_BIND_SOURCES, MAX_COMPARED_SOURCES } from '../../api/bind-sources.ts'
import { databaseSource } from '../../api/database-source.ts'
import type { Service, StoreObject } from '../../api/objects.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { slotOf } from '../tasks/mount-settings.ts'
import { replicas } from '../tasks/service-settings.ts'

export interface SourceLists {
  readonly bindSources: readonly string[]
  /** Nodes read only the files that some service may write to, because no others tie a task. */
  readonly comparedSources: readonly string[]
}

export class WatchedSources {
  readonly #view: StoreView
  #lists: SourceLists = { bindSources: [], comparedSources: [] }

  constructor(view: StoreView) {
    this.#view = view
  }

  /** Call this when this manager becomes the leader. */
  lead(): void {
    const sources = this.#view.list('service').flatMap(sourcesOf)
    const bindSources = [...new Set(sources.map(({ path }) => path))].sort().slice(0, MAX_BIND_SOURCES)
    const written = new Set(sources.flatMap(({ path, holdsData }) => (holdsData ? path : [])))
    const comparedSources = bindSources.filter((path) => written.has(path)).slice(0, MAX_COMPARED_SOURCES)
    this.#lists = { bindSources, comparedSources }
  }

  get lists(): SourceLists {
    return this.#lists
  }

  /** Updates the lists, and returns whether they have changed. */
  observe(events: readonly StoreEvent[]): boolean {
    if (events.every(({ old, new: next }) => isDeepStrictEqual(sourcesOf(old), sourcesOf(next)))) return false
    const before = this.#lists
    this.lead()
    return !isDeepStrictEqual(before, this.#lists)
  }
}

/** The previous spec counts too, because its tasks may still be restarted, and a rollback needs it. */
function sourcesOf(object: StoreObject | undefined): readonly BindSource[] {
  if (object?.kind !== 'service') return []
  const specs = [object.spec, object.previousSpec ?? {}, object.schedule?.runTemplate?.spec ?? {}]
  return [...specs.flatMap(commonBindSources), ...databaseTemplates(object)]
}

/** A database server moves only to a node that has reported its folder, so nodes also watch those whose path is a template. */
function databaseTemplates(service: Service): readonly BindSource[] {
  if (!databaseSource(slotOf(service, 1))?.isTemplate) return []
  const length = Math.min(replicas(service.spec), MAX_COMPARED_SOURCES)
  return Array.from({ length }, (_, at) => databaseSource(slotOf(service, at + 1)) ?? []).flat()
}
