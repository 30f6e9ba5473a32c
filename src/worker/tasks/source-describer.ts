// Describes what this node has at the paths that services bind. The leader needs that to place a task where its files are.

import { isDeepStrictEqual } from 'node:util'
import type { ManagerMessage } from '../../api/messages/dispatcher.ts'
import { bindSources, isSystemPath, MAX_BIND_SOURCES } from '../../api/mounts/bind-sources.ts'
import type { Task } from '../../api/objects.ts'
import type { BindSourceStates, NodeDescription } from '../../api/spec.ts'

export interface SourceReaders {
  /** tells what this node has at the paths that services bind; undefined if the node cannot tell */
  readonly lookAtSources?: (paths: readonly string[]) => Promise<BindSourceStates>
  /** returns the node's `LargeFolders`, as `digestSources` has last found them */
  readonly largeFolders?: () => Readonly<Record<string, string>>
  /** the same for `FolderDevices` */
  readonly folderDevices?: () => Readonly<Record<string, string>>
  /** returns the node's `BindContents`; undefined if the node cannot tell */
  readonly digestSources?: (
    read: readonly string[],
    unread: readonly string[],
  ) => Promise<Readonly<Record<string, string>>>
}

export interface SourceDescriberOptions extends SourceReaders {
  /** the tasks of this node */
  readonly tasks: () => readonly Task[]
}

/** The paths about which the leader wants to know. */
type WantedSources = Pick<Extract<ManagerMessage, { kind: 'cluster' }>, 'bindSources' | 'comparedSources'>

export class SourceDescriber {
  readonly #options: SourceDescriberOptions
  /** the bind sources on which the leader wants reports */
  #watchedSources: readonly string[] = []
  #comparedSources: readonly string[] = []

  constructor(options: SourceDescriberOptions) {
    this.#options = options
  }

  /** Takes over the leader's lists of paths, and returns whether they have changed. */
  watch({ bindSources: paths = [], comparedSources = [] }: WantedSources): boolean {
    const before = [this.#watchedSources, this.#comparedSources]
    if (isDeepStrictEqual(before, [paths, comparedSources])) return false
    this.#watchedSources = paths
    this.#comparedSources = comparedSources
    return true
  }

  async describe(): Promise<Pick<NodeDescription, 'BindSources' | 'BindContents' | 'LargeFolders' | 'FolderDevices'>> {
    const { lookAtSources, digestSources, largeFolders, folderDevices } = this.#options
    if (!lookAtSources) return {}
    const BindSources = await lookAtSources(this.#bindSources())
    const local = Object.keys(BindSources).filter((path) => BindSources[path] === 'local')
    const BindContents = await digestSources?.(
      local.filter((path) => this.#comparedSources.includes(path)),
      local.filter((path) => !this.#comparedSources.includes(path) && !isSystemPath(path)),
    )
    const FolderDevices = folderDevices?.() ?? {}
    return {
      BindSources,
      ...(BindContents && Object.keys(BindContents).length > 0 && { BindContents }),
      ...(largeFolders && Object.keys(BindSources).length > 0 && { LargeFolders: largeFolders() }),
      ...(Object.keys(FolderDevices).length > 0 && { FolderDevices }),
    }
  }

  /** The leader's list lacks the paths that come from a template, so the paths of this node's own tasks are added. */
  #bindSources(): readonly string[] {
    const own = this.#options.tasks().flatMap(bindSources)
    return [...new Set([...this.#watchedSources, ...own.map(({ path }) => path).sort()])].slice(0, MAX_BIND_SOURCES)
  }
}
