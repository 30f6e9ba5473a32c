// Stops services of a project, and waits for the end of their tasks.

import { isStandInName } from '../../../api/hooks/step-job.ts'
import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { compareTaskStates, isTerminal } from '../../../api/spec.ts'
import { sleep } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import type { ApiClient } from '../../docker/client.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import { INTERRUPTED_EXIT_CODE } from '../../line/interruption.ts'
import { PROGRAM } from '../../line/program.ts'
import { STOP_TIMEOUT_MS, stopMs } from '../wait-for-stop.ts'
import { stepJobs } from './helper-services.ts'
import { neededServices } from './remove-in-order.ts'
import { setRunning } from './set-running.ts'
import { plannedFilters, stackServices } from './stack-objects.ts'

const POLL_MS = 200

interface Reading {
  readonly services: readonly ServiceJson[]
  readonly tasks: readonly TaskJson[]
  readonly nodes: readonly NodeJson[]
}

/** `unconfirmed`: the service may still run, and waiting is of no use. */
type Progress = { readonly kind: 'stopping' | 'stopped' } | { readonly kind: 'unconfirmed'; readonly why: string }

/**
 * Stops each service after those that depend on it, and returns when all tasks have ended. After Ctrl-C, stops the rest at once.
 * @param seconds replaces the grace period
 * @throws {CliError} if a task may still run. All services are told to stop even then.
 */
export async function stopInOrder(
  context: Context,
  stack: string,
  services: readonly ServiceJson[],
  seconds?: number,
): Promise<void> {
  context.outliveSession()
  const client = await context.client()
  const interrupted = context.interrupted()
  const reader = new RetryingReader(context.clock)
  const needs = neededServices(services)
  const failures: string[] = []
  /** since when each service is stopping */
  const stopping = new Map<ServiceJson, number>()
  const announced = new Set<string>()
  let left = services
  while (left.length > 0 || stopping.size > 0) {
    const needed = new Set(interrupted.aborted ? [] : [...left, ...stopping.keys()].flatMap(needs))
    for (const service of left.filter((one) => !needed.has(one))) {
      await setRunning(client, service, 'stop', seconds)
      stopping.set(service, reader.nowMs())
    }
    left = left.filter((one) => needed.has(one))
    if (interrupted.aborted && left.length === 0)
      throw new CliError('interrupted: tasks may still run, and stop in the background', INTERRUPTED_EXIT_CODE)
    const reading = await reader.read(() => read(client, stack))
    const count = stopping.size
    for (const [service, sinceMs] of reading ? stopping : []) {
      const steps = seconds === 0 ? [] : openSteps(service, reading!.tasks)
      for (const text of steps.map((step) => stepWaitText(step, reading!)).filter((one) => !announced.has(one))) {
        announced.add(text)
        context.stderr.write(text)
      }
      const progress = progressOf(service, steps, reading!, reader.nowMs() - sinceMs - (seconds ?? 0) * 1000)
      if (progress.kind === 'stopping') continue
      stopping.delete(service)
      if (progress.kind === 'unconfirmed') failures.push(`service ${service.Spec.Name} may still run: ${progress.why}`)
      else context.stderr.write(`Stopped service ${service.Spec.Name}\n`)
    }
    if (stopping.size === count) await sleep(context.clock, POLL_MS, interrupted)
  }
  if (failures.length > 0) throw new CliError(failures.join('\n'))
}

async function read(client: ApiClient, stack: string): Promise<Reading> {
  return {
    services: await stackServices(client, stack),
    tasks: await client.json<readonly TaskJson[]>('GET', '/tasks', { filters: plannedFilters(stack) }),
    nodes: await client.json<readonly NodeJson[]>('GET', '/nodes'),
  }
}

/** The steps on a node for which this database stops, or this step itself. The managers let them run to their end. */
function openSteps({ ID, Spec }: ServiceJson, tasks: readonly TaskJson[]): readonly TaskJson[] {
  return tasks.filter(
    ({ ServiceID, ServerStep, DesiredState, Status: { State } }) =>
      (ServiceID === ID ? ServerStep && DesiredState === 'running' : ServerStep?.Stops.includes(Spec.Name ?? '')) &&
      compareTaskStates(State, 'assigned') >= 0 &&
      !isTerminal(State),
  )
}

function stepWaitText({ ServiceID, ServerStep, RemovedService }: TaskJson, { services }: Reading): string {
  const name = services.find(({ ID }) => ID === ServiceID)?.Spec.Name ?? RemovedService?.Name ?? ''
  const end = isStandInName(name) ? '' : ` (\`${PROGRAM} compose kill\` would leave it half done)`
  return `Waiting for the step ${name}, which works on the data of ${ServerStep?.Stops.join(', ')}${end}\n`
}

function progressOf(
  { ID, Spec, Version }: ServiceJson,
  serverSteps: readonly TaskJson[],
  { services, tasks, nodes }: Reading,
  lastedMs: number,
): Progress {
  const now = services.find((one) => one.ID === ID)
  // A follower may not have the stop yet.
  const isStarted = now && !now.StoppedAt && (now.Version?.Index ?? 0) > (Version?.Index ?? 0)
  if (isStarted && lastedMs > POLL_MS) return { kind: 'unconfirmed', why: 'somebody has started it again' }
  // A `pre_start` step writes to the service's data too, and runs to its end within its own time limit.
  const steps = stepJobs(Spec.Name ?? '', services).map((one) => one.ID)
  const isOfStep = (task: TaskJson): boolean => steps.includes(task.ServiceID ?? '') || serverSteps.includes(task)
  const open = tasks.filter((task) => (task.ServiceID === ID || isOfStep(task)) && !isTerminal(task.Status.State))
  if (open.length === 0) return { kind: 'stopped' }
  const nodeOf = ({ NodeID }: TaskJson): NodeJson | undefined => nodes.find((node) => node.ID === NodeID)
  const isDown = (task: TaskJson): boolean => nodeOf(task)?.Status?.State === 'down'
  const isLate = (task: TaskJson): boolean =>
    lastedMs >= STOP_TIMEOUT_MS + stopMs(task.Spec, Spec.Labels) &&
    !(isOfStep(task) && compareTaskStates(task.DesiredState, 'complete') <= 0)
  if (!open.every((task) => isDown(task) || isLate(task))) return { kind: 'stopping' }
  const reasons = open.map((task) => {
    const name = nodeOf(task)?.Description?.Hostname ?? task.NodeID
    return `node ${name} ${isDown(task) ? 'is down, and ' : ''}has not confirmed the end of its task`
  })
  return { kind: 'unconfirmed', why: [...new Set(reasons)].join('; ') }
}
