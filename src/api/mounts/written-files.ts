// What running tasks write to project files (api/stacks/project-files.ts). A replica's node keeps such files in a volume of that replica
// (worker/written/). From then on the replica's tasks list the volume as a mount, so it is claimed, moved and backed up like any other. Pure.

import { createHash } from 'node:crypto'
import { SERVICE } from '../settings/services.ts'
import { settingValue } from '../settings/setting.ts'
import type { ContainerSpec, Labels } from '../spec.ts'
import type { PackEntry } from '../stacks/file-pack.ts'
import { type PackedMount, packedMounts } from '../stacks/project-files.ts'
import type { WriteChoice } from '../stacks/write-choices.ts'

/** What the leader tells a node about a task with such mounts. */
export interface KeptFiles {
  readonly volume: string
  /** How long after `running` the task's changes begin to count. undefined: never, because it only stands in for the replica. */
  readonly countsAfterMs?: number
  /** the versions of the service that a rollback is taking back */
  readonly undone: readonly UndoneVersions[]
}

/** A range of `specVersion`s, without `after`. */
export interface UndoneVersions {
  readonly after: number
  readonly until: number
  readonly hasFailed: boolean
}

/** The leader asks for the written files in these volumes. The node first looks at its tasks, and answers with a list of `WrittenFile`. */
export interface WrittenFilesCommand {
  readonly kind: 'written-files'
  readonly volumes: readonly string[]
}

export interface WrittenFile {
  readonly Volume: string
  /** the mount's path in the container */
  readonly Target: string
  /** as in a pack */
  readonly Path: string
  /** the `contentDigest`s that the project may bring without a conflict; the first is that of the version which was changed */
  readonly Agreed: readonly string[]
}

export interface WrittenFilesJson {
  /** While a service has tasks, only their replicas are listed. */
  readonly Files: readonly WrittenFile[]
  /** the host names of the nodes that may have further files, and have not answered */
  readonly SilentNodes: readonly string[]
}

/** Tells the versions of a file apart; empty if it does not exist. Modes and owners do not count, because they differ between checkouts. */
export function contentDigest(entry: PackEntry | undefined): string {
  if (!entry) return ''
  const content = entry.kind === 'file' ? entry.content : entry.kind === 'link' ? entry.target : ''
  return createHash('sha256').update(`${entry.kind} `).update(content).digest('base64url').slice(0, 22)
}

export function writeChoices(labels: Labels | undefined): ReadonlyMap<string, WriteChoice> {
  return settingValue(SERVICE.writtenFiles, labels) ?? new Map()
}

/** The packs whose changes outlive a task. */
export function keptMounts(container: ContainerSpec | undefined, labels: Labels | undefined): readonly PackedMount[] {
  if (!container?.Secrets?.length) return []
  return packedMounts(container).filter(
    ({ path, isReadOnly }) => !isReadOnly && writeChoices(labels).get(path) !== 'drop',
  )
}

/** Whether the service's labels settle a conflict in a way that the task's do not. Only a new task can carry that out. */
export function hasNewChoice(service: Labels | undefined, task: Labels): boolean {
  return [...writeChoices(service)].some(
    ([path, choice]) => choice !== 'drop' && writeChoices(task).get(path) !== choice,
  )
}
