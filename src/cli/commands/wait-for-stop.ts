// Waits until the tasks of a removed stack, or of a service without replicas, have stopped. The user's next command can then use their
// volumes, ports and networks.

import { hookTimeMs } from '../../api/hooks/task-hooks.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../api/responses/docker-json.ts'
import { drainTimeMs } from '../../api/services/service-labels.ts'
import type { Labels, TaskSpec } from '../../api/spec.ts'
import { DEFAULT_STOP_GRACE_NS } from '../../api/validation/defaults.ts'
import { poll } from '../../lib/async/poll.ts'
import { NoProgressTimer, noProgressText } from '../../lib/time/no-progress.ts'
import type { Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { RetryingReader } from '../docker/retrying-reader.ts'
import type { Filters } from '../line/flags.ts'
import type { ProgressDisplay } from '../output/progress-display.ts'

const POLL_MS = 200
/** A task stops within this time, plus its service's stop grace period, drain time and hooks, unless its node or engine hangs. */
export const STOP_TIMEOUT_MS = 120_000

interface Stopping {
  readonly of: 'stack' | 'service'
  readonly services: readonly ServiceJson[]
  /** Selects the tasks in `GET /tasks`. */
  readonly filters: Filters
  /** replaces the tasks' grace period */
  readonly seconds?: number | undefined
}

type StopEnd = { readonly kind: 'stopped' | 'interrupted' } | { readonly kind: 'stuck'; readonly message: string }

/** Ignores tasks on nodes that are down, and those that somebody else's deployment or scale creates meanwhile. */
export async function waitForStop(
  context: Context,
  { of, services, filters, seconds }: Stopping,
  progress: ProgressDisplay | undefined,
): Promise<StopEnd> {
  const client = await context.client()
  const limitMs =
    STOP_TIMEOUT_MS + Math.max(0, ...services.map(({ Spec }) => stopMs(Spec.TaskTemplate, Spec.Labels, seconds)))
  const noProgress = new NoProgressTimer()
  const reader = new RetryingReader(context.clock)
  // The number of remaining tasks is shown only on a terminal, so that scripts read the same lines as from docker.
  const display = context.stdout.isTTY ? progress : undefined
  const isAwaited = ({ ServiceID }: TaskJson): boolean => of === 'stack' || services.some(({ ID }) => ID === ServiceID)
  let isShown = false
  let awaited: ReadonlySet<string> | undefined
  const end = await poll<StopEnd>(context.clock, { everyMs: POLL_MS, signal: context.interrupted() }, async () => {
    const tasks = await reader.read(() => tasksLeft(client, filters, isAwaited))
    if (tasks === undefined) return undefined
    const ids = tasks.map(({ ID }) => ID)
    awaited ??= new Set(ids)
    const left = ids.filter((id) => awaited?.has(id)).length
    if (left === 0) {
      if (isShown) display?.update({ id: 'tasks', action: 'all stopped' })
      return { kind: 'stopped' }
    }
    display?.update({ id: 'tasks', action: `${left} to stop` })
    isShown = true
    if (noProgress.lastedMs(String(left), reader.nowMs()) < limitMs) return undefined
    return { kind: 'stuck', message: `${left} of the ${of}'s tasks have not stopped: ${noProgressText(limitMs)}` }
  })
  return end ?? { kind: 'interrupted' }
}

/** The time that a task has for its drain, its hooks and its grace period, which `seconds` replaces. */
export function stopMs(spec: TaskSpec | undefined, labels: Labels | undefined, seconds?: number): number {
  const graceMs =
    seconds !== undefined ? seconds * 1000 : (spec?.ContainerSpec?.StopGracePeriod ?? DEFAULT_STOP_GRACE_NS) / 1e6
  return graceMs + drainTimeMs(labels) + hookTimeMs(labels, ['pre_stop'])
}

/** The tasks that have not ended, except those on nodes that are down. */
export async function tasksLeft(
  client: ApiClient,
  filters: Filters,
  isAwaited: (task: TaskJson) => boolean,
): Promise<readonly TaskJson[]> {
  const tasks = (await client.json<TaskJson[]>('GET', '/tasks', { filters })).filter(
    (task) => isAwaited(task) && !hasEnded(task.Status.State),
  )
  if (tasks.length === 0) return []
  const nodes = await client.json<NodeJson[]>('GET', '/nodes')
  const down = new Set(nodes.filter(({ Status }) => Status?.State === 'down').map(({ ID }) => ID))
  return tasks.filter(({ NodeID }) => !down.has(NodeID ?? ''))
}

const hasEnded = (state: string) => ['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned'].includes(state)
