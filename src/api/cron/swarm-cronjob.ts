// Reads the labels of swarm-cronjob, a service that starts other services by updating them.

import type { ServiceSpec } from '../spec.ts'

export const CRONJOB_SCHEDULE_LABEL = 'swarm.cronjob.schedule'

export interface Cronjob {
  readonly schedule: string
  readonly skipsRunning: boolean
  readonly replicas: number
  /**
   * Whether the service's tasks are meant to exit. It is false for a server that swarm-cronjob only restarts regularly: converted to a job,
   * that server would be down between the runs.
   */
  readonly ends: boolean
}

/** Reads the service's swarm-cronjob labels; undefined if swarm-cronjob would ignore the service. */
export function cronjobOf({ Labels = {}, Mode = {}, TaskTemplate }: ServiceSpec): Cronjob | undefined {
  const schedule = Labels[CRONJOB_SCHEDULE_LABEL]
  if (schedule === undefined || !isTrue(Labels['swarm.cronjob.enable'])) return undefined
  const replicas = Labels['swarm.cronjob.replicas'] ?? ''
  return {
    schedule,
    skipsRunning: isTrue(Labels['swarm.cronjob.skip-running']),
    replicas: /^0*[1-9]\d{0,5}$/.test(replicas) ? Number(replicas) : 1,
    // swarm-cronjob leaves the replica count of its last run in the spec, so a job may also have more than 0 replicas.
    ends:
      Mode.Replicated?.Replicas === 0 ||
      TaskTemplate?.RestartPolicy?.Condition === 'none' ||
      Boolean(Mode.ReplicatedJob ?? Mode.GlobalJob),
  }
}

/** Whether the service is swarm-cronjob itself. */
export function isCronjobScheduler({ Mode, TaskTemplate }: ServiceSpec): boolean {
  return (
    Mode?.Replicated?.Replicas !== 0 && /(^|\/)swarm-cronjob([:@]|$)/.test(TaskTemplate?.ContainerSpec?.Image ?? '')
  )
}

/** Accepts the same values as Go's ParseBool. */
function isTrue(text = ''): boolean {
  return ['1', 't', 'T', 'true', 'True', 'TRUE'].includes(text)
}
