// A service that `compose stop` has stopped keeps its spec and runs no task. The last tasks of its slots carry a mark, so that each slot
// returns as it was, whatever its restart policy says.

import type { Service, ServiceStop, Task } from '../../api/objects.ts'
import { isGlobal } from './service-settings.ts'
import { isLive, isOlder, newest, slotsOf } from './slots.ts'

/** The service without its stop. Runs that were due meanwhile are not made up for. */
export function withoutStop(service: Service, wallMs: number): Service {
  const { stopped, ...rest } = service
  if (!stopped) return service
  const { schedule } = rest
  return schedule ? { ...rest, schedule: { ...schedule, settledMs: Math.max(schedule.settledMs, wallMs) } } : rest
}

/** Whether the task is a step for which a database has stopped, and was told to start. From then on, the data may be half changed. */
export function isStepAtWork({ serverStep, desiredState }: Task): boolean {
  return serverStep !== undefined && serverStep.stops.length > 0 && desiredState === 'running'
}

/** Such a step runs to its end although its service is stopped. Only a kill ends it. */
export function outlastsStop(task: Task, { graceMs }: ServiceStop): boolean {
  return graceMs !== 0 && isStepAtWork(task)
}

/** Whether the task has exited with 0 by itself. A server does so too when it gets a signal, so one that has listened does not count. */
export function hasDoneItsWork({ status }: Task): boolean {
  return status.state === 'complete' && !status.cause?.EndedByNode && !status.listeningPorts?.length
}

/** Whether the slot of this last task gets another as soon as the service is started. */
export function awaitsStart(task: Task): boolean {
  return task.isStoppedWithService === true && !isLive(task) && !hasDoneItsWork(task)
}

/** The tasks that were created after the service's last stop; undefined if no task shows a stop. */
export function tasksSinceStop(tasks: readonly Task[]): readonly Task[] | undefined {
  const last = newest(tasks.filter(awaitsStart))
  return last && tasks.filter((task) => isOlder(last, task))
}

/** Leaves out what each slot ran up to the service's last stop. A job keeps all, because its completions count across a stop. */
export function withoutTasksBeforeStop(service: Service, tasks: readonly Task[]): readonly Task[] {
  if (service.jobStatus || !tasks.some(awaitsStart)) return tasks
  return slotsOf(tasks, isGlobal(service.spec)).flatMap((slot) => tasksSinceStop(slot.tasks) ?? slot.tasks)
}
