// Decides which tasks a worker restarts without a leader. It cannot know whether a successor runs, so it leaves out all for which a second
// container could do harm.

import { bindSources, mayBeRemote } from '../../api/bind-sources.ts'
import { dataMounts, mayBeShared } from '../../api/data-mounts.ts'
import { mayBeRandom, targetPorts } from '../../api/listening.ts'
import { isFenced } from '../../api/object-facts.ts'
import type { Task, TaskStatus } from '../../api/objects.ts'
import { RECOVERED_AFTER_MS, restartSettings } from '../../api/restart-settings.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import type { BindSourceStates } from '../../api/spec.ts'
import { copySettings } from '../../api/volumes/labels.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { ResumeFacts } from '../storage/resume-records.ts'

export type Exclusion = keyof typeof EXCLUSIONS

export const EXCLUSIONS = {
  job: 'it is a job, or may be a one-shot service',
  fenced: 'it is fenced',
  copies: 'a copy of its volume may have taken over',
  shared: 'it writes to storage that other nodes may share',
  policy: 'its restart policy allows no restart',
  off: `the machine or its engine has restarted, and the cluster lacks the label ${CLUSTER.resume.label}=true`,
  'left-out': `its service has the label ${CLUSTER.resume.label}=false`,
  'from-driver': 'it has a secret from a driver, whose value reaches no disk',
  unstored: 'this node could not store which tasks it may resume',
  missing: 'this node has not stored its secrets',
  reboot: 'it was not running when the machine or its engine restarted',
} as const

/** These keep a container down without ending its task, so that the user can still start it. */
export const HOLDS = {
  stopped: 'it was stopped by hand; `docker start` starts it again',
  writer: 'another container has its volume writable',
} as const

export type Hold = keyof typeof HOLDS

/** Why the task must not restart, judged from the task alone. The engine and the volumes are checked just before a restart. */
export function exclusionOf(task: Task, status: TaskStatus, sources: BindSourceStates = {}): Exclusion | undefined {
  const runsOnce = task.jobIteration !== undefined || task.oneOff || task.standsFor || task.serverStep
  if (runsOnce || mayBeOneShot(task, status)) return 'job'
  if (isFenced(task)) return 'fenced'
  const volumes = dataMounts(task).filter(({ writes, isBind }) => writes && !isBind)
  if (volumes.some(({ labels }) => copySettings({ ...task.serviceLabels, ...labels }).copies > 0)) return 'copies'
  const mounts = task.spec.ContainerSpec?.Mounts ?? []
  if (mounts.some(({ ReadOnly, VolumeOptions }) => !ReadOnly && mayBeShared(VolumeOptions?.DriverConfig)))
    return 'shared'
  return bindSources(task).some(({ path, holdsData }) => holdsData && mayBeRemote(sources[path])) ? 'shared' : undefined
}

/** The same for a task that a boot or a restart of the engine has ended. As with a leader, that uses up none of its attempts. */
export function resumeExclusionOf(task: Task, status: TaskStatus, facts: ResumeFacts): Exclusion | undefined {
  const exclusion = exclusionOf(task, status, facts.sources)
  if (exclusion) return exclusion
  if (restartSettings(task.spec).condition === 'none') return 'policy'
  if (facts.label !== 'on') return facts.label
  return facts.secrets === 'present' ? undefined : facts.secrets
}

/** Many servers have the restart condition `on-failure` too. A port or a health check identifies them. */
function mayBeOneShot({ spec, endpoint, httpRole }: Task, { listeningPorts = [] }: TaskStatus): boolean {
  const [check = 'NONE'] = spec.ContainerSpec?.Healthcheck?.Test ?? []
  const hasPort = targetPorts(endpoint?.spec).length > 0 || listeningPorts.some((port) => !mayBeRandom(port))
  return restartSettings(spec).condition === 'on-failure' && !hasPort && httpRole === undefined && check === 'NONE'
}

/** Of the slot's earlier restarts, a worker knows only the failures in a row that have led to this task. */
export function policyAllows(task: Task, { restarts }: TaskStatus, hasFailed: boolean, wallMs: number): boolean {
  const { condition, maxAttempts, windowMs } = restartSettings(task.spec)
  if (condition === 'none' || (condition === 'on-failure' && !hasFailed)) return false
  if (maxAttempts === 0) return true
  const { count = 0, times = [] } = restarts ?? {}
  const isRecent = (time: string): boolean => windowMs === 0 || parseTime(time) > wallMs - windowMs
  const earlier = isRecent(task.meta.createdAt) ? (task.failures ?? 0) : 0
  // Restarts whose times were dropped count for as long as the oldest recorded restart is within the window.
  const own = times.every(isRecent) ? count : times.filter(isRecent).length
  return earlier + own < maxAttempts
}

/** The failures in a row, including this one. @param status the status from before the container's end */
export function failuresWith(task: Task, status: TaskStatus, wallMs: number): number {
  const startMs = parseTime(status.restarts?.times.at(-1) ?? status.timestamp)
  const hasRecovered = !status.restartPhase && wallMs - startMs >= RECOVERED_AFTER_MS
  return hasRecovered ? 1 : (status.restarts?.failures ?? task.failures ?? 0) + 1
}
