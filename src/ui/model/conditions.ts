// The word and the colour for the state of a task, a service, a node or a job's run.

import type { RunJson } from '../../api/cron/json.ts'
import type { OverviewNode, OverviewService, OverviewTask } from '../../api/observe/overview.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'

/** The colour of a state. `busy` means that a change is in progress, and will end by itself. */
export type Tone = 'good' | 'busy' | 'warning' | 'critical' | 'idle'

export interface Condition {
  readonly word: string
  readonly tone: Tone
}

export function taskCondition(task: OverviewTask, node: OverviewNode | undefined): Condition {
  const { State, DesiredState, Outdated, NotReady, Failures = 0 } = task
  // A node that is down cannot report, so the stored state still says "running".
  if (node?.State === 'down') return { word: 'lost', tone: 'critical' }
  if (State === 'failed' || State === 'rejected') return { word: State, tone: 'critical' }
  if (DesiredState === 'shutdown' || DesiredState === 'remove') return { word: 'stopping', tone: 'idle' }
  if (State === 'complete') return { word: 'complete', tone: 'idle' }
  if (NotReady) return { word: 'not ready', tone: 'warning' }
  if (State === 'running') return Outdated ? { word: 'outdated', tone: 'idle' } : { word: 'running', tone: 'good' }
  if (Failures > 0) return { word: 'restarting', tone: 'warning' }
  return task.NodeID === '' ? { word: 'waiting', tone: 'warning' } : { word: 'starting', tone: 'busy' }
}

/** @param problems the problems of the whole cluster */
export function serviceCondition(service: OverviewService, problems: readonly ProblemJson[]): Condition {
  const { ID, Mode, Update, Running, Desired, Stopped } = service
  const tone = toneOf(problems.filter((problem) => problem.Object.ID === ID))
  if (tone !== 'good') return { word: tone === 'critical' ? 'failing' : 'degraded', tone }
  if (Stopped) return { word: 'stopped', tone: 'idle' }
  if (Update === 'updating') return { word: 'updating', tone: 'busy' }
  if (Update === 'rollback_started') return { word: 'rolling back', tone: 'busy' }
  if (Mode === 'job') return Running > 0 ? { word: 'running', tone: 'busy' } : { word: 'job', tone: 'idle' }
  if (isCompleted(service)) return { word: 'completed', tone: 'idle' }
  if (Running !== wantedRunning(service)) return { word: 'converging', tone: 'busy' }
  if (service.External) return { word: 'external', tone: 'good' }
  if (Desired > 0) return { word: 'running', tone: 'good' }
  return { word: Mode === 'replicated' && Stopped === false ? 'scaled to 0' : 'no tasks', tone: 'idle' }
}

/** Whether every replica of a service that is no job has done its work. */
export function isCompleted(service: OverviewService): boolean {
  const { Mode, Running, Completed = 0, Stopped } = service
  return Mode !== 'job' && !Stopped && Completed > 0 && Running === 0 && wantedRunning(service) === 0
}

/** `Desired` includes the completed replicas, except in a global service. */
function wantedRunning({ Mode, Desired, Completed = 0 }: OverviewService): number {
  return Mode === 'global' ? Desired : Math.max(0, Desired - Completed)
}

export function nodeCondition({ State, Availability }: OverviewNode): Condition {
  if (State !== 'ready') return { word: State, tone: State === 'down' ? 'critical' : 'warning' }
  if (Availability === 'active') return { word: 'ready', tone: 'good' }
  return { word: Availability === 'drain' ? 'drained' : 'paused', tone: 'idle' }
}

/** The broken network paths to or from this node. The API lists each path under only one of its two nodes. */
export function brokenPathsOf(nodeId: string, problems: readonly ProblemJson[]): readonly ProblemJson[] {
  return problems.filter(
    ({ Kind, Object: { ID }, Peers = [] }) => Kind === 'path-broken' && (ID === nodeId || Peers.includes(nodeId)),
  )
}

const RUN_TONES: Readonly<Record<RunJson['State'], Tone>> = {
  running: 'busy',
  succeeded: 'good',
  failed: 'critical',
  'timed out': 'critical',
  missed: 'warning',
  stopped: 'idle',
  skipped: 'idle',
}

export function runCondition({ State }: RunJson): Condition {
  return { word: State, tone: RUN_TONES[State] }
}

/** The tone of the most severe problem. */
export function toneOf(problems: readonly ProblemJson[]): Tone {
  if (problems.length === 0) return 'good'
  return problems.some(({ Severity }) => Severity === 'critical') ? 'critical' : 'warning'
}
