// Follows the steps that a command runs again as a release would: to their end, and until the databases that have stopped for them are back.

import { FAILURES_IN_A_LOOP } from '../../../api/convergence/failure-series.ts'
import { hasEnded, isLive } from '../../../api/convergence/slot-state.ts'
import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { dependenciesOf } from '../../../api/stacks/depends-on.ts'
import { poll } from '../../../lib/async/poll.ts'
import type { Context } from '../../command.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { gapLines } from '../stack/plan-text.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { POLL_MS, readStack, type StackReading, type WaitOptions, waitForServices } from '../stack/wait.ts'
import { reportIncomplete } from './one-shot.ts'
import { lastTasks, pastTasks } from './past-tasks.ts'
import { readStarted, tasksOf } from './started-reading.ts'

export interface Renewal {
  readonly stack: string
  /** the services that get new tasks, as they were before */
  readonly services: readonly ServiceJson[]
  /** those of them that must also complete */
  readonly steps: readonly ServiceJson[]
  /** the stack's tasks before */
  readonly before: readonly TaskJson[]
}

/** Whether another service waits for the completion of this one. */
export function isStep(all: readonly ServiceJson[], { Spec: { Name } }: ServiceJson): boolean {
  return all
    .flatMap(({ Spec }) => dependenciesOf(Spec.Labels))
    .some(({ service, condition }) => service === Name && condition === 'completed')
}

/**
 * Returns when the services run and the steps have completed, or after Ctrl-C.
 * @throws {CliError} as `waitForServices` does. A failed step is reported when its databases run again.
 */
export async function awaitWithSteps(context: Context, renewal: Renewal, options: WaitOptions): Promise<void> {
  const { stack, services, before } = renewal
  const { timeoutMs, read = readStack } = options
  const endMs = timeoutMs > 0 ? context.clock.nowMs() + timeoutMs : Infinity
  const leftMs = (): number => Math.max(1, endMs - context.clock.nowMs())
  const old = new Set(before.map(({ ID }) => ID))
  const servers = new Set<string>()
  const readNamingGaps: typeof read = async (client) => {
    const reading = await read(client, stack)
    for (const { ID, Spec } of renewal.steps) {
      const stops = newTasks(reading, ID, old).flatMap(({ ServerStep }) => ServerStep?.Stops ?? [])
      const StopsServers = [...new Set(stops)].filter((name) => !servers.has(name))
      for (const name of StopsServers) servers.add(name)
      for (const text of gapLines({
        Kind: 'service',
        Action: 'update',
        Name: Spec.Name ?? '',
        Changes: [],
        StopsServers,
      }))
        context.stderr.write(`${Spec.Name}: ${text}\n`)
    }
    return reading
  }
  try {
    await waitFor(context, stack, services, { ...options, read: readNamingGaps })
    await untilCompleted(context, renewal, old, { ...options, read: readNamingGaps }, leftMs)
  } finally {
    if (servers.size > 0 && !context.interrupted().aborted) {
      const client = await context.client()
      const returning = (await stackServices(client, stack)).filter(({ Spec }) => servers.has(Spec.Name ?? ''))
      const past = pastTasks(await tasksOf(client, stack))
      await waitFor(context, stack, returning, {
        ...options,
        timeoutMs: timeoutMs > 0 ? leftMs() : 0,
        read: () => readStarted(client, stack, [], past),
      })
    }
  }
}

async function waitFor(
  context: Context,
  stack: string,
  services: readonly ServiceJson[],
  options: WaitOptions,
): Promise<void> {
  const deployed = services.map(({ ID, Spec }) => ({ id: ID, name: Spec.Name ?? '', before: Spec }))
  if (deployed.length > 0) await waitForServices(context, stack, deployed, options)
}

/** A one-shot service counts as converged while it runs. */
async function untilCompleted(
  context: Context,
  { stack, steps }: Renewal,
  old: ReadonlySet<string>,
  { read = readStack, optional = [] }: WaitOptions,
  leftMs: () => number,
): Promise<void> {
  const client = await context.client()
  const reader = new RetryingReader(context.clock)
  const signal = context.interrupted()
  for (const { ID, Spec, JobStatus } of steps) {
    if (JobStatus) continue
    let isAnnounced = false
    const tasks = await poll(context.clock, { everyMs: POLL_MS, withinMs: leftMs(), signal }, async () => {
      const reading = await reader.read(() => read(client, stack))
      if (!reading) return undefined
      const own = newTasks(reading, ID, old)
      if (!own.some((task) => isAtWork(task, reading))) return own
      if (!isAnnounced) context.stderr.write(`Waiting for service ${Spec.Name} to complete\n`)
      isAnnounced = true
      return undefined
    })
    if (signal.aborted) return
    if (!tasks || lastTasks(tasks).some(({ Status }) => Status.State !== 'complete'))
      reportIncomplete(context, Spec.Name ?? '', tasks && optional.includes(Spec.Name ?? ''))
  }
}

/** There is no end to the wait for a task that keeps failing, or whose node is down. */
function isAtWork(task: TaskJson, { nodes }: StackReading): boolean {
  const isLost = nodes.some(({ ID, Status }) => ID === task.NodeID && Status?.State === 'down')
  return isLive(task) && !hasEnded(task) && !isLost && (task.Failures ?? 0) < FAILURES_IN_A_LOOP
}

function newTasks({ tasks }: StackReading, serviceId: string, old: ReadonlySet<string>): readonly TaskJson[] {
  return (tasks.get(serviceId) ?? []).filter(({ ID }) => !old.has(ID))
}
