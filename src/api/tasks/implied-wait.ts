// The wait that a task's status shows by itself. A worker reports only another one, so that an ordinary start costs no further write.

import type { Task } from '../objects.ts'
import { isClosed } from './listening.ts'

/** undefined unless the task's node is preparing or starting it. */
export function impliedWait(task: Task): 'image' | 'container' | 'health-check' | 'listener' | undefined {
  const { state } = task.status
  if (state === 'preparing') return 'image'
  if (state !== 'starting') return undefined
  if (isClosed(task) && !task.status.cause?.HealthCheck) return 'listener'
  if (hasHealthCheck(task)) return 'health-check'
  return task.awaitedPorts?.length ? 'listener' : 'container'
}

/** A check that comes from the image shows only once the task's container has started. */
export function hasHealthCheck({ spec, status }: Task): boolean {
  const [kind = 'NONE'] = spec.ContainerSpec?.Healthcheck?.Test ?? []
  const { cause, isUnconfirmed, checkWaitMs, imageIntervalMs } = status
  return kind !== 'NONE' || Boolean(cause?.HealthCheck ?? isUnconfirmed ?? checkWaitMs ?? imageIntervalMs)
}
