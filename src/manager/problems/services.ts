// Services that lack replicas, keep failing, do not get what their spec asks for, or whose routes keep answering with 5xx or hang.

import { failureHint } from '../../api/convergence/slot-condition.ts'
import { CLIENT_LEFT } from '../../api/http/access-log.ts'
import type { Service, Task } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { restartSettings } from '../../api/services/restart-settings.ts'
import { listenWarning } from '../../api/tasks/listening.ts'
import { countText } from '../../lib/text/count-text.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { routeErrors, routeErrorsText } from '../http/route-errors.ts'
import { ageMs } from '../loop/waits.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import { lossAdvice } from '../specs/way-back.ts'
import type { StoreView } from '../store/types.ts'
import { servingHost } from '../tasks/external.ts'
import { withRollbackWarning } from '../tasks/external-rollback.ts'
import { isShortLived } from '../tasks/restart-policy.ts'
import { hasNoNode } from '../tasks/slots.ts'
import { isPaused } from '../tasks/update-run.ts'
import { lostVolumeLines } from '../volumes/placement/task-wait-lines.ts'
import { type LateSlot, lateSlot, STALLED_TIMEOUT_MS, STARTING_TIMEOUT_MS } from './late-slot.ts'
import { migrationAdvice } from './migration-advice.ts'
import { longOutageSince } from './outage.ts'
import { command, type Finding, ofService, oldest, type ProblemFacts } from './problem.ts'
import type { ReplicaCount } from './replica-count.ts'
import { type CrashLoop, type EvaluatedSlot, loopText } from './slot-conditions.ts'
import { rollbackCommand } from './updates.ts'

const AT_ONCE_MS = 5_000
const AFTER_EXIT_0 =
  'A server needs the restart condition any. One-shot work belongs in a job; if it is done, remove the service or scale it to 0.'

export function serviceProblem(
  view: StoreView,
  count: ReplicaCount,
  { nowMs, onsets }: ProblemFacts,
): ProblemJson | undefined {
  const { service, lacking, loops } = count
  const downSince = longOutageSince(view, count, nowMs)
  // In a long outage, every slot is late, and the finding only has to explain it.
  const late = downSince ? new Set(lacking.map(placeOf)) : onsets?.outage(service.id, nowMs)
  // Earlier crashes do not explain a replica that is now kept from starting.
  const isBlocked = loops.every(({ task }) => hasNoNode(task) || task.status.cause?.OtherServer?.IsAwaited)
  const found = (isBlocked ? missingReplicas(view, count, nowMs, late) : undefined) ?? crashLoop(count)
  const outage: Finding | undefined =
    found && downSince
      ? { ...found, Severity: 'critical', Since: found.Since < downSince ? found.Since : downSince }
      : found
  onsets?.noteOutage(service.id, outage ? [...lacking, ...loops].map(placeOf) : [], nowMs)
  const findings = [outage, stuck(service, nowMs)].flatMap((one) => (one ? withPausedAdvice(view, service, one) : []))
  const all = [...findings, notListening(view, count)]
  const finding = all.find((one) => one?.Severity === 'critical') ?? all[0]
  if (!finding) return undefined
  const paused = isPaused(service.updateStatus?.State) ? ', and its update is paused' : ''
  return ofService(view, service, { ...finding, Summary: `${finding.Summary}${paused}` })
}

/** A service has only one problem, so a finding that hides a paused update has to advise its rollback too. */
function withPausedAdvice(view: StoreView, service: Service, finding: Finding): Finding {
  const loss = lossAdvice(view, service)
  if (loss) return { ...finding, Advice: `${finding.Advice} ${loss}` }
  const rollback = isPaused(service.updateStatus?.State) ? rollbackCommand(view, service) : undefined
  if (!rollback) return finding
  const Advice = `${finding.Advice} See \`${finding.Command}\`. To undo the update, roll the service back.`
  return { ...finding, Advice: withRollbackWarning(Advice, service), Command: rollback }
}

function crashLoop({ service, loops, steady, desired }: ReplicaCount): Finding | undefined {
  const loop = oldestLoop(loops)
  if (!loop) return undefined
  const { Name = '' } = service.spec
  const { last, since } = loop.series
  const hasOutput = last?.status.state !== 'rejected'
  const mayBeIntended = loops.every(({ series }) => series.how === 'exit-0' && series.longestLifeMs >= AT_ONCE_MS)
  const advice =
    failureHint(last) ??
    (last?.status.cause?.OutOfMemory && 'Give the service more memory, or let the program use less.') ??
    (hasOutput ? 'Read what its tasks printed last.' : 'Correct the service, or the node that rejects it.')
  return {
    Kind: 'crash-loop',
    Severity: steady === 0 && !mayBeIntended ? 'critical' : 'warning',
    Summary: `${Name} keeps ${mayBeIntended ? 'ending' : 'failing'} in ${Math.min(loops.length, desired)} of ${countText(desired, 'replica')}`,
    Cause: loopText(loop),
    Advice: mayBeIntended ? `${advice} Work that repeats belongs in a scheduled job.` : advice,
    Command: hasOutput ? command('service', 'logs', '--tail', '20', Name) : command('why', '--type', 'service', Name),
    Since: since,
  }
}

export function oldestLoop(loops: readonly CrashLoop[]): CrashLoop | undefined {
  return oldest(loops.map((loop) => ({ loop, since: loop.series.since })))?.loop
}

function placeOf({ task }: EvaluatedSlot): string {
  return String(task.slot || task.nodeId)
}

/** @param listed the slots that need no timeout, such as those that were down when the problem list last included this service */
function missingReplicas(
  view: StoreView,
  count: ReplicaCount,
  nowMs: number,
  listed: ReadonlySet<string> | undefined,
): Finding | undefined {
  const { service, running, desired, lacking } = count
  if (running >= desired) return undefined
  const { Name = '' } = service.spec
  const lateSlots = lacking.flatMap((slot) => lateSlot(view, service, slot, nowMs, listed?.has(placeOf(slot))) ?? [])
  const late = oldest(lateSlots) ?? withoutTasks(count, nowMs)
  if (!late) return undefined
  const hasExited = lacking.length > 0 && lacking.every(({ kind }) => kind === 'complete')
  const [hint] = lacking.flatMap(({ ended }) => failureHint(ended) ?? [])
  const CauseLines = late.waiting && lostVolumeLines(view, late.waiting, nowMs)
  return {
    Kind: 'replicas-missing',
    Severity: running === 0 && !(hasExited && lacking.every(({ task }) => mayBeOneShot(task))) ? 'critical' : 'warning',
    Summary: `${Name} runs ${running} of ${countText(desired, 'replica')}`,
    Cause: late.cause(),
    ...(CauseLines && { CauseLines }),
    Advice: hasExited ? AFTER_EXIT_0 : (hint ?? 'Remove the cause, or change the service.'),
    Command: command('why', '--type', 'service', Name),
    Since: late.since,
  }
}

function mayBeOneShot(task: Task): boolean {
  return isShortLived(task) || restartSettings(task.spec).condition === 'none'
}

function withoutTasks({ service, lacking }: ReplicaCount, nowMs: number): LateSlot | undefined {
  const { problem, meta } = service
  const timeoutMs = problem ? STALLED_TIMEOUT_MS : STARTING_TIMEOUT_MS
  if (lacking.length > 0 || ageMs(parseTime(meta.updatedAt), nowMs) < timeoutMs) return undefined
  return { since: meta.updatedAt, cause: () => problem?.message ?? 'the managers have not created its tasks' }
}

function notListening(view: StoreView, { service, closedPort }: ReplicaCount): Finding | undefined {
  if (!closedPort) return undefined
  const { task, isEverywhere } = closedPort
  const { Name = '' } = service.spec
  const rollback = rollbackCommand(view, service)
  return {
    Kind: 'service-stuck',
    Severity: isEverywhere ? 'critical' : 'warning',
    Summary: `${Name} has ${isEverywhere ? 'no task that listens' : 'a task that does not listen'} on its published port`,
    Cause: listenWarning(task.status),
    Advice: rollback
      ? withRollbackWarning('Correct the program or the port, or roll the service back.', service)
      : 'Correct the program or the port.',
    Command: (isEverywhere && rollback) || command('why', '--type', 'service', Name),
    Since: task.meta.updatedAt,
    ...migrationAdvice(view, service),
  }
}

export function stuck({ spec: { Name = '' }, problem }: Service, nowMs: number): Finding | undefined {
  if (!problem || ageMs(parseTime(problem.since), nowMs) < STALLED_TIMEOUT_MS) return undefined
  return {
    Kind: 'service-stuck',
    Severity: 'warning',
    Summary: `${Name} does not get what its spec asks for`,
    Cause: problem.message,
    Advice: 'Remove the cause, or change the service.',
    Command: command('why', '--type', 'service', Name),
    Since: problem.since,
  }
}

const ADVICE_BY_STATUS: Readonly<Record<number, string>> = {
  [CLIENT_LEFT]: 'Check what its tasks wait for, such as a database, and that the nodes reach each other.',
  502: 'Check that its tasks listen on the port of the route, on all addresses, and that the nodes reach each other.',
  503: 'Check that its tasks, and the server of its forward auth if it has one, take requests.',
  504: 'Check why its tasks answer so late, and that the nodes reach each other.',
}

function hostAdvice(host: string, status: number): string {
  if (status === 502)
    return `Check that ${host} resolves and is up, that the nodes reach it on the port of the route, and with HTTPS its certificate.`
  if (status === CLIENT_LEFT || status === 504) return `Check why ${host} answers so late, and that the nodes reach it.`
  return `Read the log of the server at ${host}.`
}

export function routeProblems(view: StoreView): readonly ProblemJson[] {
  return [...routeErrors(wholeView(view))].flatMap(([name, [worst, ...others]]) => {
    const service = view.byName('service', name)
    if (!worst || !service?.httpRole) return []
    const host = servingHost(view, service)
    // A service that is stopped or scaled to 0 is not reported, because its user knows that it does not answer.
    if (!host && (service.stopped || service.spec.Mode?.Replicated?.Replicas === 0)) return []
    const { Status, Since } = worst.json
    const hangs = Status === CLIENT_LEFT
    return ofService(view, service, {
      Kind: 'route-failing',
      Severity: 'critical',
      Summary: `${name} ${hangs ? 'does not answer' : `keeps answering with ${Status}`}${others.length > 0 ? ` on ${countText(others.length + 1, 'route')}` : ''}`,
      Cause: routeErrorsText(worst),
      Advice:
        (host && hostAdvice(host, Status)) ??
        ADVICE_BY_STATUS[Status] ??
        `Read what its tasks print, with \`${command('service', 'logs', '--tail', '20', name)}\`.`,
      Command: command('route', 'logs', '--status', hangs ? String(Status) : '5xx', '--tail', '20', name),
      Since,
    })
  })
}
