// Decides whether a container of this node is closed: a task of a copy of a stack, which may reach only the other tasks of that copy.

import type { OverlayEndpoint } from '../../api/networks/data-plane.ts'
import type { DesiredState, LocalAttachment } from './desired-state.ts'

export interface Closure {
  /** the stack whose tasks the container may reach; undefined: none */
  readonly copy: string | undefined
}

/**
 * The container's link says that it belongs to a copy, and only a record can open it. So it is closed too while its records have not
 * arrived yet. When they are gone, it stays as it was.
 * @param endpointsOf returns the records of a task
 * @returns undefined if the container is not closed
 */
export function closureOf(
  { copyTaskId }: LocalAttachment,
  endpointsOf: (taskId: string) => readonly OverlayEndpoint[],
  { leftOpen }: Pick<DesiredState, 'leftOpen'>,
): Closure | undefined {
  if (copyTaskId === undefined) return undefined
  const records = endpointsOf(copyTaskId)
  if (records.length === 0) return leftOpen?.has(copyTaskId) ? undefined : { copy: undefined }
  const closed = records.find((record) => record.closed)
  return closed && { copy: closed.copy }
}
