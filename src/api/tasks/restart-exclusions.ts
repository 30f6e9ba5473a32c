// Decides which tasks a worker does not restart or resume without a leader. It cannot know whether a successor runs, so it leaves out all
// for which a second container could do harm. Managers apply the same rules to name those tasks beforehand.

import { bindSources, mayBeRemote } from '../mounts/bind-sources.ts'
import { type DataMount, dataMounts, mayBeShared } from '../mounts/data-mounts.ts'
import { isFenced } from '../object-facts.ts'
import type { Task, TaskStatus } from '../objects.ts'
import { restartSettings } from '../services/restart-settings.ts'
import { CLUSTER } from '../settings/cluster.ts'
import type { BindSourceStates } from '../spec.ts'
import { copySettings } from '../volumes/labels.ts'
import type { Lineage } from '../volumes/lineage.ts'
import { mayBeRandom, targetPorts } from './listening.ts'

/** What a node knows about resuming one of its tasks. */
export interface ResumeFacts {
  /** `off`: the cluster lacks the label. `left-out`: the task's service has it with `false`. `unstored`: the node cannot tell. */
  readonly label: 'on' | 'off' | 'left-out' | 'unstored'
  readonly secrets: 'present' | 'missing' | 'from-driver'
  /** the bind sources as they were with a leader: after a boot, a share that is not mounted yet looks like a local folder */
  readonly sources: BindSourceStates
}

/** An item of the answer of `GET /swarmd/unresumed`. */
export interface UnresumedJson {
  readonly Service: string
  readonly Reason: string
}

export type Exclusion = keyof typeof EXCLUSIONS

export const EXCLUSIONS = {
  job: 'it is a job, or may be a one-shot service',
  fenced: 'it is fenced',
  copies: 'its volume has a copy, and the node cannot know whether it has taken over',
  shared: 'it writes to storage that other nodes may share',
  moved: 'its data has moved to a named volume, which only a new task mounts',
  policy: 'its restart policy allows no restart',
  off: `the machine or its engine has restarted, and the cluster lacks the label ${CLUSTER.resume.label}=true`,
  'left-out': `its service has the label ${CLUSTER.resume.label}=false`,
  'from-driver': 'it has a secret from a driver, whose value reaches no disk',
  unstored: 'this node could not store which tasks it may resume',
  missing: 'this node has not stored its secrets',
  reboot: 'it was not running when the machine or its engine restarted',
} as const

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

/** The volumes whose copies exclude the task, whatever its labels say. */
export function guardedVolumes(task: Task): readonly DataMount[] {
  return dataMounts(task).filter(({ writes, storage }) => writes && storage === 'plain')
}

export function isHeldElsewhere(lineage: Lineage | undefined, { nodeId }: Task): boolean {
  return lineage?.holders.some((holder) => holder !== nodeId) === true
}

/** Many servers have the restart condition `on-failure` too. A port or a health check identifies them. */
function mayBeOneShot({ spec, endpoint, httpRole }: Task, { listeningPorts = [] }: TaskStatus): boolean {
  const [check = 'NONE'] = spec.ContainerSpec?.Healthcheck?.Test ?? []
  const hasPort = targetPorts(endpoint?.spec).length > 0 || listeningPorts.some((port) => !mayBeRandom(port))
  return restartSettings(spec).condition === 'on-failure' && !hasPort && httpRole === undefined && check === 'NONE'
}
