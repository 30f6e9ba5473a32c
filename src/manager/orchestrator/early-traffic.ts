// Lets clients reach a task after its node's early health check, if they would otherwise reach none. The permission is stored, so the
// task keeps its clients when another replica comes up.

import { serves } from '../../api/convergence/slot-task.ts'
import type { Task } from '../../api/objects.ts'
import { isClosed } from '../../api/tasks/listening.ts'
import { getsTraffic } from '../tasks/serving.ts'
import { isStarting, slotKey } from '../tasks/slots.ts'
import type { ServicePlan } from './service-plan.ts'

export function grantEarlyTraffic(plan: ServicePlan, tasks: readonly Task[]): void {
  const waiting = tasks.filter((task) => task.status.isUnconfirmed && isStarting(task) && !task.mayServeEarly)
  if (waiting.length === 0) return
  const reached = tasks.filter((task) => getsTraffic(task) && !isClosed(task) && !plan.hasLostNode(task))
  if (reached.some(serves)) return
  // Replicas that start together share the load, but a successor does not take over from a task that has clients.
  const taken = new Set(reached.map(slotKey))
  for (const task of waiting) if (!taken.has(slotKey(task))) plan.note({ ...task, mayServeEarly: true })
}
