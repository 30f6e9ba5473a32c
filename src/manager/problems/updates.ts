// Updates of single services that wait, are paused, or were rolled back.

import type { Service } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { parseTime } from '../../lib/clock.ts'
import { newest } from '../orchestrator/slots.ts'
import { isPaused, isUnderWay } from '../orchestrator/update-run.ts'
import { hasRolledBackItself } from '../releases/history.ts'
import type { StoreView } from '../store/types.ts'
import { failureText } from './failure-text.ts'
import { STALLED_PATIENCE_MS } from './late-slot.ts'
import { command, type Finding, isRecent, ofService } from './problem.ts'

export function updateProblem(view: StoreView, service: Service, nowMs: number): ProblemJson | undefined {
  const finding = paused(view, service) ?? rolledBack(view, service, nowMs) ?? waiting(service, nowMs)
  return finding && ofService(view, service, finding)
}

function paused(view: StoreView, service: Service): Finding | undefined {
  const {
    spec: { Name = '' },
    updateStatus: { State, StartedAt = '' } = {},
  } = service
  if (!isPaused(State)) return undefined
  const canRollBack = State === 'paused' && service.previousSpec !== undefined
  return {
    Kind: 'update-paused',
    Severity: 'warning',
    Summary: `the ${State === 'paused' ? 'update' : 'rollback'} of ${Name} is paused`,
    Cause: causeOf(view, service),
    Advice: `Update the service again${canRollBack ? ', or roll it back' : ''}.`,
    Command: canRollBack ? command('service', 'rollback', Name) : command('why', '--type', 'service', Name),
    Since: StartedAt,
  }
}

function rolledBack(view: StoreView, service: Service, nowMs: number): Finding | undefined {
  const {
    spec: { Name = '' },
    updateStatus: { StartedAt = '', CompletedAt } = {},
  } = service
  if (!hasRolledBackItself(service) || (CompletedAt && !isRecent(CompletedAt, nowMs))) return undefined
  return {
    Kind: 'update-paused',
    Severity: 'warning',
    Summary: `the update of ${Name} has failed and was rolled back`,
    Cause: causeOf(view, service),
    Advice: 'Correct the change and update the service again.',
    Command: command('service', 'ps', '--no-trunc', Name),
    Since: StartedAt,
  }
}

function waiting({ spec: { Name = '' }, updateStatus, updateProgress }: Service, nowMs: number): Finding | undefined {
  const since = isUnderWay(updateStatus?.State) ? updateProgress?.waitsSince : undefined
  if (since === undefined || nowMs - parseTime(since) < STALLED_PATIENCE_MS) return undefined
  return {
    Kind: 'service-stuck',
    Severity: 'warning',
    Summary: `the update of ${Name} waits for a node`,
    Cause: updateStatus?.Message ?? '',
    Advice: 'Make room for the new tasks, or roll the service back.',
    Command: command('why', '--type', 'service', Name),
    Since: since,
  }
}

function causeOf(view: StoreView, { id, updateStatus: { StartedAt = '', Message = '' } = {} }: Service): string {
  const failed = view
    .tasksOfService(id)
    .filter(({ status, meta }) => ['failed', 'rejected'].includes(status.state) && meta.createdAt >= StartedAt)
  const last = newest(failed)
  return last ? failureText(last) : Message
}
