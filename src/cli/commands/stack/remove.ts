// `stack rm` removes services, secrets, configs and networks. Without --detach it waits until all tasks have ended, so
// that the same stack can be deployed again at once.

import type { NodeJson, ServiceJson, TaskJson } from '../../../api/docker-json.ts'
import { drainTimeMs } from '../../../api/service-labels.ts'
import { poll } from '../../../lib/async/poll.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { sleep } from '../../../lib/time/clock.ts'
import { NoProgressTimer, noProgressText } from '../../../lib/time/no-progress.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, restrictedRole } from '../../docker/client.ts'
import { RetryingReader } from '../../docker/retrying-reader.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'
import { StackReleases } from './release/stack-releases.ts'
import {
  checkStackName,
  plannedFilters,
  type Removal,
  removeEach,
  report,
  stackConfigs,
  stackNetworks,
  stackSecrets,
  stackServices,
  tryToRemove,
} from './stack-objects.ts'

const POLL_MS = 200

export async function removeStacks(context: Context, flags: Flags, stacks: readonly string[]): Promise<void> {
  for (const stack of stacks) checkStackName(stack)
  if (flags.on('volumes') && flags.on('detach')) {
    throw new CliError('--volumes cannot be combined with --detach, because the tasks must end first')
  }
  const client = await context.client()
  if (flags.on('volumes') && (await restrictedRole(client)))
    throw new CliError('only an admin may remove volumes, so nothing is removed: leave out --volumes')
  const errors: string[] = []
  for (const stack of stacks) {
    const isComplete = await removeStack(context, client, stack, !flags.on('detach'))
    const isEmpty = !flags.on('volumes') || (await removeVolumes(context, client, stack))
    if (!isComplete || !isEmpty) {
      errors.push(`failed to remove some resources from stack: ${stack}`)
    }
  }
  if (errors.length > 0) throw new CliError(errors.join('\n'))
}

/** Removes all objects of the stack and prints errors. @returns false if an object could not be removed */
async function removeStack(context: Context, client: ApiClient, stack: string, wait: boolean): Promise<boolean> {
  // The releases are removed first, because a running release would create services again.
  await new StackReleases(client, context.clock, stack).remove()
  const services = await stackServices(client, stack)
  const networks = (await stackNetworks(client, stack)).map(
    ({ Id, Name }): Removal => ({ kind: 'network', id: Id, name: Name }),
  )
  const payload = (kind: 'secret' | 'config') => (object: { ID: string; Spec: { Name?: string } }) => ({
    kind,
    id: object.ID,
    name: object.Spec.Name ?? '',
  })
  const secrets = (await stackSecrets(client, stack)).map(payload('secret'))
  const configs = (await stackConfigs(client, stack)).map(payload('config'))
  if (services.length + networks.length + secrets.length + configs.length === 0) {
    context.stderr.write(`Nothing found in stack: ${stack}\n`)
    return true
  }
  const areServicesGone = await removeServices(context, client, services)
  let isComplete = (await removeEach(context, client, [...secrets, ...configs])) && areServicesGone
  // The tasks of a service that stays would never end.
  const waits = wait && areServicesGone
  const held = await removeNetworks(context, client, networks, !waits)
  if (!waits) return held.length === 0 && isComplete
  isComplete = (await waitForTasks(context, client, stack, services)) && isComplete
  return (await removeNetworks(context, client, held, true)).length === 0 && isComplete
}

const VOLUME_IN_USE = /volume is in use/
/** How long to wait for volumes that are in use. A container uses its volumes until it is removed, shortly after its task has ended. */
const VOLUMES_WAIT_MS = 10_000

/**
 * Removes the stack's volumes on all nodes. Waits for containers that still use a volume.
 * @returns false if a volume still exists
 */
async function removeVolumes(context: Context, client: ApiClient, stack: string): Promise<boolean> {
  const path = `/swarmd/stacks/${encodeURIComponent(stack)}/volumes`
  const deadlineMs = context.clock.nowMs() + VOLUMES_WAIT_MS
  for (;;) {
    const volumes = await client.json<readonly { Node: string; Name: string; Error?: string }[]>('DELETE', path)
    for (const { Node, Name, Error: problem } of volumes) {
      if (problem === undefined) context.stdout.write(`Removing volume ${Name} on ${Node}\n`)
    }
    const left = volumes.filter(({ Error: problem }) => problem !== undefined)
    const mayGo = left.every(({ Error: problem = '' }) => VOLUME_IN_USE.test(problem))
    if (left.length > 0 && mayGo && context.clock.nowMs() < deadlineMs) {
      await sleep(context.clock, POLL_MS)
      continue
    }
    for (const { Node, Name, Error: problem } of left) {
      context.stderr.write(`Failed to remove volume ${Name} on ${Node}: ${problem}\n`)
    }
    return left.length === 0
  }
}

/** Removes the services in the order of their names. @returns false if a service could not be removed */
async function removeServices(context: Context, client: ApiClient, services: readonly ServiceJson[]): Promise<boolean> {
  const sorted = services
    .map(({ ID, Spec }): Removal => ({ kind: 'service', id: ID, name: Spec.Name ?? '' }))
    .sort((a, b) => compareText(a.name, b.name))
  return await removeEach(context, client, sorted)
}

/**
 * Errors are printed only if `isFinal`, because the first attempt may fail while stopping tasks still use a network.
 * @returns the networks that could not be removed
 */
async function removeNetworks(
  context: Context,
  client: ApiClient,
  networks: readonly Removal[],
  isFinal: boolean,
): Promise<readonly Removal[]> {
  const held: Removal[] = []
  for (const network of networks) {
    const error = await tryToRemove(client, network)
    if (error !== undefined) held.push(network)
    if (error === undefined || isFinal) context.stdout.write(`Removing network ${network.name}\n`)
    if (error !== undefined && isFinal) report(context, network, error)
  }
  return held
}

/** A task stops within this time, plus its service's stop grace period and drain time, unless its node or engine hangs. */
const STOP_TIMEOUT_MS = 120_000

/**
 * Waits until no task of the stack can still run. Tasks on nodes that are down are ignored.
 * @returns false if tasks do not stop
 */
async function waitForTasks(
  context: Context,
  client: ApiClient,
  stack: string,
  services: readonly ServiceJson[],
): Promise<boolean> {
  const stopMs = ({ Spec }: ServiceJson) =>
    (Spec.TaskTemplate?.ContainerSpec?.StopGracePeriod ?? 0) / 1e6 + drainTimeMs(Spec.Labels)
  const limitMs = STOP_TIMEOUT_MS + Math.max(0, ...services.map(stopMs))
  const noProgress = new NoProgressTimer()
  const interrupted = context.interrupted()
  const reader = new RetryingReader(context.clock)
  // The number of remaining tasks is shown only on a terminal, so that scripts read the same lines as from docker.
  const display = context.stdout.isTTY ? new ProgressDisplay(context.stdout) : undefined
  let isShown = false
  const end = await poll(context.clock, { everyMs: POLL_MS, signal: interrupted }, async () => {
    const left = await reader.read(() => tasksLeft(client, stack))
    if (left === 0) {
      if (isShown) display?.update({ id: 'tasks', action: 'all stopped' })
      return 'stopped'
    }
    if (left === undefined) return undefined
    display?.update({ id: 'tasks', action: `${left} to stop` })
    isShown = true
    if (noProgress.lastedMs(String(left), reader.nowMs()) < limitMs) return undefined
    context.stderr.write(`${left} of the stack's tasks have not stopped: ${noProgressText(limitMs)}\n`)
    return 'stuck'
  })
  return end !== 'stuck'
}

async function tasksLeft(client: ApiClient, stack: string): Promise<number> {
  const tasks = (await client.json<TaskJson[]>('GET', '/tasks', { filters: plannedFilters(stack) })).filter(
    ({ Status }) => !hasEnded(Status.State),
  )
  if (tasks.length === 0) return 0
  const nodes = await client.json<NodeJson[]>('GET', '/nodes')
  const down = new Set(nodes.filter(({ Status }) => Status?.State === 'down').map(({ ID }) => ID))
  return tasks.filter(({ NodeID }) => !down.has(NodeID ?? '')).length
}

const hasEnded = (state: string) => ['complete', 'shutdown', 'failed', 'rejected', 'remove', 'orphaned'].includes(state)
