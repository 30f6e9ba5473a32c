// Decides which of the engine's facts about a container explain its task's state. They go into the task's status, which all managers store,
// so the output of a health check is masked for secrets and truncated here.

import { LIMITS } from '../../api/limits.ts'
import type { Task, TaskStatus } from '../../api/objects.ts'
import type { FailedCheck, TaskCause } from '../../api/observe/task-cause.ts'
import { isTerminal, type TaskState } from '../../api/spec.ts'
import { maskedSecretIds } from '../../api/stacks/project-files.ts'
import { SecretMask } from '../../lib/text/secret-mask.ts'
import type { ObservedContainer, ResolvedTask } from '../executor.ts'

/** The engine keeps this many bytes of a health check's output, and may cut the output inside a secret. */
const ENGINE_OUTPUT_BYTES = 4096
const TEMPLATE_ACTION = /\{\{.*?\}\}/s

export interface CauseView {
  /** the last reported status */
  readonly status: TaskStatus
  readonly container: ObservedContainer | undefined
  /** true if the container is being stopped because its health check has failed */
  readonly unhealthy: boolean
  /** true if the worker stops the task because it has no contact with a leader */
  readonly isFenced?: boolean
  /** true if the task runs, but is out of load balancing because its health check fails */
  readonly isNotReady?: boolean
  readonly otherServer?: TaskCause['OtherServer']
  /** returns the values of the task's secrets, for masking; undefined while one of them is unknown */
  readonly secrets: () => readonly string[] | undefined
}

/** The `cause` field for the task's next status, which has the given state; undefined if there is nothing to explain. */
export function statusCause(state: TaskState, view: CauseView): TaskCause | undefined {
  const hasEndedByItself = state === 'failed' || state === 'complete'
  const OutOfMemory = view.status.cause?.OutOfMemory ?? (hasEndedByItself ? view.container?.outOfMemory : undefined)
  const HealthCheck = checkOf(state, view)
  const isByEngine = state === 'failed' && view.container?.isEndedByNode && !view.unhealthy
  const EndedByNode = view.status.cause?.EndedByNode ?? (view.isFenced || isByEngine)
  const OtherServer = isTerminal(state) ? undefined : view.otherServer
  if (!OutOfMemory && !HealthCheck && !EndedByNode && !OtherServer) return undefined
  return {
    ...(OutOfMemory && { OutOfMemory }),
    ...(HealthCheck && { HealthCheck }),
    ...(EndedByNode && { EndedByNode }),
    ...(OtherServer && { OtherServer }),
  }
}

/** The `cause` field, with the failed health check, for the moment at which the worker decides to stop an unhealthy container. */
export function unhealthyCause({ status, container, secrets }: CauseView): TaskCause | undefined {
  const check = container?.failedCheck && shownCheck(container.failedCheck, secrets())
  return check && { HealthCheck: status.state === 'starting' ? { ...check, NeverPassed: true } : check }
}

/** The values that a task's output must not reveal; undefined if one is unknown, as after a restart of the worker. */
export function secretsOf(task: Task, resolved: ResolvedTask | undefined): readonly string[] | undefined {
  const ids = maskedSecretIds(task.spec.ContainerSpec)
  if (ids.length === 0) return []
  const specs = resolved && ids.flatMap((id) => resolved.secrets.get(id)?.spec ?? [])
  if (!specs || specs.some(({ Data }) => Data === undefined)) return undefined
  return specs.flatMap(({ Data = '', Templating }) => {
    const text = Buffer.from(Data, 'base64').toString()
    // For a templated secret, mask the text between the `{{…}}` actions. These can insert only other secrets, which are masked anyway.
    return Templating ? text.split(TEMPLATE_ACTION) : [text]
  })
}

function checkOf(state: TaskState, view: CauseView): FailedCheck | undefined {
  const { status, container, unhealthy, isNotReady, secrets } = view
  const reported = status.cause?.HealthCheck
  // Checks fail during a stop because of the stop itself, so keep the check that was reported before.
  if (unhealthy || isTerminal(status.state) || state === 'shutdown') return reported
  // Keep the output of the first failed check: a task may be out of load balancing for days, and managers would have to store every new
  // output.
  if (isNotReady) return reported ?? (container?.failedCheck && shownCheck(container.failedCheck, secrets()))
  // A program that crashes before its first successful check has not failed because of the check.
  const awaitsCheck = state === 'starting' && status.error === '' && container?.state !== 'exited'
  if (!awaitsCheck) return undefined
  return container?.failedCheck ? shownCheck(container.failedCheck, secrets()) : reported
}

/** The check with its output masked and truncated. If the task's secrets are unknown, the output is dropped. */
function shownCheck(check: FailedCheck, secrets: readonly string[] | undefined): FailedCheck {
  if (secrets === undefined) return { ...check, Output: '' }
  const mask = new SecretMask(secrets)
  const masked = mask.apply(check.Output)
  const isCut = Buffer.byteLength(check.Output) >= ENGINE_OUTPUT_BYTES
  const safe = isCut ? masked.slice(0, Math.max(0, masked.length - mask.longest - '...'.length)) : masked
  // Keep the end, because programs print their error last.
  const characters = [...safe.trim()]
  const most = LIMITS.checkOutputCharacters
  return { ...check, Output: (characters.length > most ? ['…', ...characters.slice(1 - most)] : characters).join('') }
}
