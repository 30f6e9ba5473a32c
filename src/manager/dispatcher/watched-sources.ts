// The bind sources that the leader asks every node to report on.

import { isDeepStrictEqual } from 'node:util'
import {
  type BindSource,
  commonBindSources,
  MAX_BIND_SOURCE_LENGTH,
  MAX_BIND_SOURCES,
  MAX_COMPARED_SOURCES,
} from '../../api/mounts/bind-sources.ts'
import { isFolder } from '../../api/mounts/stored-folders.ts'
import type { StoreObject, Volume } from '../../api/objects.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'

export interface SourceLists {
  readonly bindSources: readonly string[]
  /** Nodes read only the files that some service may write to, because no others tie a task. */
  readonly comparedSources: readonly string[]
}

type Source = Pick<BindSource, 'path' | 'holdsData'>

export class WatchedSources {
  readonly #view: StoreView
  #lists: SourceLists = { bindSources: [], comparedSources: [] }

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
    // The many folders of one template must not push the sources of other services beyond the limits.
    const all = new Set([...[...paths].sort(), ...sources.map(({ path }) => path).sort()])
    const bindSources = [...all].slice(0, MAX_BIND_SOURCES)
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
function sourcesOf(object: StoreObject | undefined): readonly Source[] {
  if (object?.kind === 'volume') return recordedSource(object)
  if (object?.kind !== 'service') return []
  return [object.spec, object.previousSpec ?? {}, object.schedule?.runTemplate?.spec ?? {}].flatMap(commonBindSources)
}

/** A claimed folder may come from a template. The hint about a folder that `up` has left ends when that folder is gone or empty. */
function recordedSource({ spec: { Name: path }, slots, passedOverFor }: Volume): readonly Source[] {
  const isWatched = isFolder(path) && path.length <= MAX_BIND_SOURCE_LENGTH && (slots.length > 0 || passedOverFor)
  return isWatched ? [{ path, holdsData: true }] : []
}
