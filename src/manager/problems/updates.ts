// Updates of single services that wait, are paused or were rolled back, and stacks whose newest release has failed or was rolled back
// automatically.

import { isEndedByNode } from '../../api/convergence/failure-series.ts'
import { failureHint } from '../../api/convergence/slot-condition.ts'
import { httpSettings } from '../../api/http/proxy-settings.ts'
import type { Release, Service, Task } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { isForWriter, SOLE_WRITER_LABEL, type TaskWait, waitLine } from '../../api/observe/task-wait.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { LISTEN_MAX_MS } from '../../api/tasks/listening.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { startWait } from '../diagnosis/start-wait.ts'
import { slotName } from '../diagnosis/why-history.ts'
import { roomHolders } from '../diagnosis/why-placement.ts'
import { ageMs } from '../loop/waits.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import { withShownReasons } from '../rbac/shown-texts.ts'
import { hasRolledBackItself, lastGood, revisionsIn } from '../releases/history.ts'
import { releaseRollbackWarning } from '../releases/rollback-warning.ts'
import { isWayBack, lossAdvice } from '../specs/way-back.ts'
import type { StoreView } from '../store/types.ts'
import { withRollbackWarning } from '../tasks/external-rollback.ts'
import { imageOf } from '../tasks/service-settings.ts'
import { awaitsNode, newest } from '../tasks/slots.ts'
import { isPaused, isUnderWay } from '../tasks/update-run.ts'
import { nodeName } from '../volumes/records/volume-texts.ts'
import { STALLED_TIMEOUT_MS, STARTING_TIMEOUT_MS } from './late-slot.ts'
import { migrationAdvice } from './migration-advice.ts'
import { command, type Finding, isRecent, ofService, serviceKey, VIEWER } from './problem.ts'
import { failureText } from './slot-conditions.ts'

/** What an update can wait for, and after how long that wait is reported as a problem. */
const WAITS = {
  node: { what: 'a node', timeoutMs: STALLED_TIMEOUT_MS, remedy: 'Make room for the new tasks' },
  image: { what: 'its image', timeoutMs: STARTING_TIMEOUT_MS, remedy: 'Check that the nodes can pull the image' },
  'new-task': {
    what: 'a new task that is down',
    timeoutMs: STARTING_TIMEOUT_MS,
    remedy: 'Remove the cause of its failure',
  },
  replica: { what: 'a missing replica', timeoutMs: STALLED_TIMEOUT_MS, remedy: 'Bring that replica back' },
  port: { what: 'a new task to listen', timeoutMs: LISTEN_MAX_MS, remedy: 'Correct the program or the port' },
  // This wait ends by itself.
  listener: { what: 'a new task to listen', timeoutMs: Infinity, remedy: '' },
} as const

export function updateProblem(view: StoreView, service: Service, nowMs: number): ProblemJson | undefined {
  const finding = paused(view, service) ?? rolledBack(view, service, nowMs) ?? waiting(view, service, nowMs)
  return finding && ofService(view, service, finding)
}

/** The command that undoes the service's last update; undefined if there is none, it would be refused, or the last change was a rollback. */
export function rollbackCommand(
  view: StoreView,
  { spec, previousSpec, updateStatus, httpRole }: Service,
): string | undefined {
  const state = updateStatus?.State
  const isUpdate = state === 'updating' || state === 'paused' || state === 'completed'
  return isUpdate && httpRole !== 'proxy' && isWayBack(view, previousSpec)
    ? command('service', 'rollback', spec.Name ?? '')
    : undefined
}

function paused(view: StoreView, service: Service): Finding | undefined {
  const { Name = '' } = service.spec
  const { State, StartedAt = '' } = service.updateStatus ?? {}
  if (!isPaused(State)) return undefined
  const rollback = rollbackCommand(view, service)
  const advice = [failureHint(lastFailed(view, service)), lossAdvice(view, service)].filter(Boolean).join(' ')
  const remedy = advice || `Update the service again${rollback ? ', or roll it back' : ''}.`
  return {
    Kind: 'update-paused',
    Severity: 'warning',
    Summary: `the ${State === 'paused' ? 'update' : 'rollback'} of ${Name} is paused`,
    Cause: causeOf(view, service),
    Advice: rollback ? withRollbackWarning(remedy, service) : remedy,
    Command: rollback ?? command('why', '--type', 'service', Name),
    Since: StartedAt,
    ...(service.httpRole === 'proxy' && State === 'paused' && pausedProxy(view, service)),
  }
}

/** The cluster begins some updates of the proxy by itself, so the advice names the image. */
function pausedProxy(view: StoreView, service: Service): Pick<Finding, 'Advice' | 'Command'> {
  const { spec } = service
  const failed = lastFailed(view, service)
  const node = failed ? nodeName(view, failed.nodeId) : 'each node'
  const remedy = failed?.status.state === 'rejected' ? `Let ${node} pull or load ${imageOf(spec)}` : 'Remove the cause'
  return {
    Advice: `The old proxies serve on. ${remedy} and try again, or name another image in the cluster label ${PROXY.image.label}.`,
    Command: command('service', 'update', '--force', spec.Name ?? ''),
  }
}

function rolledBack(view: StoreView, service: Service, nowMs: number): Finding | undefined {
  const { Name = '' } = service.spec
  const { StartedAt = '', CompletedAt } = service.updateStatus ?? {}
  if (!hasRolledBackItself(service) || (CompletedAt && !isRecent(CompletedAt, nowMs))) return undefined
  // A release that the user has asked for since then may have found nothing to change in the service.
  const isAccepted = ({ cause, state, meta, steps }: Release): boolean =>
    (cause === 'deploy' || cause === 'rollback') &&
    state === 'live' &&
    meta.createdAt > StartedAt &&
    steps.some((step) => step.service === Name)
  if (view.releasesOf(service.spec.Labels?.[STACK_LABEL] ?? '').some(isAccepted)) return undefined
  return {
    Kind: 'update-paused',
    Severity: 'warning',
    Summary: `the update of ${Name} has failed and was rolled back`,
    Cause: causeOf(view, service),
    Advice:
      failureHint(lastFailed(view, service)) ??
      (service.httpRole === 'proxy' ? rolledBackProxy(view) : 'Correct the change and update the service again.'),
    Command: command('service', 'ps', '--no-trunc', Name),
    Since: StartedAt,
  }
}

/** The rollback may have set a label that the user never has. */
function rolledBackProxy(view: StoreView): string {
  const { label, byDefault } = PROXY.image
  const { image } = httpSettings(view.cluster()?.spec)
  return image === undefined
    ? `Remove the cause, and set the cluster label ${label} again.`
    : `The cluster has set its label ${label} to ${image}. Remove the cause; then change that label, or remove it to get ${byDefault}.`
}

function waiting(view: StoreView, service: Service, nowMs: number): Finding | undefined {
  const { id, updateStatus, updateProgress } = service
  const { Name = '' } = service.spec
  if (!isUnderWay(updateStatus?.State) || updateProgress?.waitsSince === undefined) return undefined
  const { waitsSince: since, waitsFor } = updateProgress
  const { what, timeoutMs, remedy } = WAITS[waitsFor]
  if (ageMs(parseTime(since), nowMs) < timeoutMs) return undefined
  const task = newest(view.tasksOfService(id).filter(awaitsNode))
  const wait = task && what === WAITS.node.what ? startWait(view, task, nowMs) : undefined
  return {
    Kind: 'service-stuck',
    Severity: 'warning',
    Summary: `the update of ${Name} waits for ${what}`,
    Cause: [updateStatus?.Message ?? '', ...(task ? roomHolders(view, task) : [])].join('; '),
    Advice: isWayBack(view, service.previousSpec)
      ? withRollbackWarning(`${remedy}, or roll the service back.`, service)
      : `${remedy}.`,
    Command: command('why', '--type', 'service', Name),
    Since: since,
    ...migrationAdvice(view, service),
    ...(task && wait && isForWriter(wait) && forWriter(Name, slotName(view, task), wait)),
  }
}

/** More room would not help, and a rollback would wait for the same task. */
function forWriter(service: string, slot: string, wait: TaskWait): Pick<Finding, 'Summary' | 'Cause' | 'Advice'> {
  return {
    Summary: `the update of ${service} waits for another writer of its volume`,
    Cause: `${slot} is ${waitLine(wait)}`,
    Advice:
      'IsSoleWriter' in wait
        ? `Remove the label ${SOLE_WRITER_LABEL}, or let only one task write to the volume.`
        : 'The update goes on when that task has ended.',
  }
}

function causeOf(view: StoreView, service: Service): string {
  const last = lastFailed(view, service)
  if (last) return failureText(last)
  const { State, Message = '' } = service.updateStatus ?? {}
  return State === 'rollback_completed'
    ? 'a new task did not start in time, or its failure has left the task history'
    : Message
}

function lastFailed(view: StoreView, { id, updateStatus: { StartedAt = '' } = {} }: Service): Task | undefined {
  const failed = view
    .tasksOfService(id)
    .filter(({ status, meta }) => ['failed', 'rejected'].includes(status.state) && meta.createdAt >= StartedAt)
  return newest(failed.filter((task) => !isEndedByNode(task)))
}

export function releaseProblems(view: StoreView, nowMs: number): readonly ProblemJson[] {
  const failed = wholeView(view)
    .list('release')
    .filter(({ state }) => state === 'failed')
  return [...new Set(failed.map(({ stack }) => stack))].flatMap((stack) => {
    const history = view.releasesOf(stack)
    const [before, last] = [history.at(-2), history.at(-1)]
    // `docker stack rm` leaves the history behind.
    if (!last || view.servicesOfStack(stack).length === 0) return []
    if (last.state === 'failed') return failure(view, last, undefined)
    const isRolledBack = last.cause === 'take-back' && before?.state === 'failed'
    return isRolledBack && isRecent(before.endedAt, nowMs) ? failure(view, before, last) : []
  })
}

/** The problem of a failed release. It has the failed service's key, so it is hidden if that service has a problem of its own. */
function failure(view: StoreView, failed: Release, rollback: Release | undefined): ProblemJson {
  const { stack, number, steps, reason, endedAt } = withShownReasons(wholeView(view), VIEWER, failed)
  const step = steps.find(({ state }) => state === 'failed')
  const good = lastGood(view.releasesOf(stack))
  const revisions = good ? [...revisionsIn(view, good).values()] : []
  const wayBack = revisions.every(({ spec }) => isWayBack(view, spec)) ? ', or roll it back' : ''
  const warning = good && wayBack && !rollback ? releaseRollbackWarning(view, good) : undefined
  return {
    Key: step ? serviceKey(step.service) : `stack/${stack}`,
    Object: { Type: 'stack', ID: stack, Name: stack },
    Stack: stack,
    Kind: 'release-failed',
    Severity: 'warning',
    Summary: `release ${number} of stack ${stack} has failed${rollback ? ` and was rolled back to ${rollback.restores}` : ''}`,
    Cause: step ? `${step.service}: ${step.reason ?? 'failed'}` : reason,
    Advice: `Correct the stack and deploy it again${rollback ? '. Without a new release, this warning ends an hour after the failure' : wayBack}.${warning ? ` ${warning}` : ''}`,
    Command: command('stack', 'inspect', stack, String(number)),
    Since: endedAt,
  }
}
