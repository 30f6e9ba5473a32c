// Compose restarts a container, where a cluster replaces a task. The tasks of a slot that stand for one such container share one log.

import type { Task } from '../objects.ts'

/** Equal for the tasks of a slot that share a log. It is the `specVersion` of the first of them. */
export function logVersionOf({ logVersion, specVersion }: Pick<Task, 'logVersion' | 'specVersion'>): number {
  return logVersion ?? specVersion
}
