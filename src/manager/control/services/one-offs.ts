// Creates the job of a one-off command, renews its lease and reports its state. The client removes the job like any other service.

import { standInOf } from '../../../api/hooks/step-job.ts'
import { ONE_OFF_LEASE_MS, type OneOff, type OneOffJson, type OneOffRequest } from '../../../api/jobs/one-off.ts'
import type { Service, Task } from '../../../api/objects.ts'
import { exitText, withCause } from '../../../api/observe/task-cause.ts'
import { ADMIN } from '../../../api/rbac/rights.ts'
import { standsForText } from '../../../api/services/external-host.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { CodedError } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { requireConfined } from '../../rbac/require-confined.ts'
import { wholeView } from '../../rbac/scoped-view.ts'
import { creationOf } from '../../specs/service-changes.ts'
import { find } from '../../store/lookup.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { type StoreView, updateTo } from '../../store/types.ts'
import { slotOf } from '../../tasks/mount-settings.ts'
import { isJob } from '../../tasks/service-settings.ts'
import { hasEnded, isDown, isLive } from '../../tasks/slots.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import type { ControlContext } from '../context.ts'
import { oneOffJob } from './one-off-job.ts'

/** @returns the id of the job */
export async function createOneOff(context: ControlContext, input: string, request: OneOffRequest): Promise<string> {
  const { clock, objectId: id, rights = ADMIN } = context
  if (request.NodeID && !request.Mounts?.length) throw refusal('NodeID needs Mounts')
  if (!request.Cmd?.length && !request.HasDefaultCmd) throw refusal('Cmd is required')
  await proposeCurrent(context, (view) => {
    if (view.get('service', id)) return undefined
    const service = find(view, 'service', input)
    if (standInOf(service) || service.httpRole === 'proxy' || !service.spec.TaskTemplate?.ContainerSpec)
      throw refusal(
        `${service.spec.Name} cannot run a one-off command: name a service of your own that runs containers`,
      )
    const outside = standsForText(service.spec)
    if (outside) throw refusal(`${outside}, and has no container: run the command in another service`)
    if (rights.role !== 'admin') requireConfined(wholeView(view), slotOf(service, 0))
    // An admin may have given the service a secret or network that the caller cannot see. `exec` reaches those too.
    const whole = wholeView(view)
    return creationOf(whole, oneOffJob(whole, { wallMs: clock.wallMs(), rights }, { id, service, request }))
  })
  return id
}

/** @param change `mayStart` also lets the container start */
export async function renewOneOff(
  context: ControlContext,
  id: string,
  change: Pick<OneOff, 'mayStart'> = {},
): Promise<void> {
  await proposeCurrent(context, (view) => {
    const job = findOneOff(view, id)
    const renewedAt = formatTime(context.clock.wallMs())
    return [updateTo({ ...job, oneOff: { ...job.oneOff, ...change, renewedAt } })]
  })
}

/** @throws {CodedError} NO_SUCH_OBJECT */
export function findOneOff(view: StoreView, id: string): Service & { readonly oneOff: OneOff } {
  const job = view.get('service', id)
  if (job?.oneOff) return { ...job, oneOff: job.oneOff }
  throw new CodedError(
    'NO_SUCH_OBJECT',
    `the one-off command was stopped: somebody has removed its job, or its client was silent for ${ONE_OFF_LEASE_MS / 1000} seconds`,
  )
}

export function oneOffJson(view: StoreView, id: string): OneOffJson {
  const { oneOff, problem } = findOneOff(view, id)
  const [task] = view.tasksOfService(id)
  if (!task && oneOff.hasTask) return failed('its task was deleted')
  if (!task || task.nodeId === '') return { State: 'waiting', Reason: task?.status.error || (problem?.message ?? '') }
  if (hasEnded(task)) return outcomeOf(view, task)
  if (!isLive(task) || isDown(view.get('node', task.nodeId))) return lost(view, task)
  if (oneOff.mayStart) return { State: task.status.state === 'running' ? 'running' : 'created', Reason: '' }
  // Without its replica's data, the command could succeed without doing its work. Jobs are exempt: they have no data of their own.
  const { volumeNotice = '', standsFor } = task
  if (volumeNotice && !isJob(view.get('service', standsFor?.serviceId ?? '')?.spec ?? {}))
    return failed(`it was not started, because its task ${volumeNotice}`)
  return { State: task.status.state === 'ready' ? 'created' : 'preparing', Reason: volumeNotice }
}

function outcomeOf(view: StoreView, task: Task): OneOffJson {
  const { state, container, error, message, cause } = task.status
  if (state === 'complete') return { State: 'exited', Reason: '', ExitCode: 0 }
  if (state === 'orphaned' || state === 'shutdown') return lost(view, task)
  const ExitCode = container?.ExitCode
  if (!ExitCode) return failed(error || message)
  // A container that could not start, or that ran out of memory, has an exit code too. The error then says more than the code.
  return {
    State: 'exited',
    Reason: withCause(error === exitText(ExitCode) ? '' : error, cause, 'without-output'),
    ExitCode,
  }
}

function lost(view: StoreView, { nodeId }: Task): OneOffJson {
  return failed(`its node ${nodeName(view, nodeId)} is down or was drained`)
}

function failed(Reason: string): OneOffJson {
  return { State: 'failed', Reason }
}
