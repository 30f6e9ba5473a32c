// `stack rm` removes services, secrets, configs and networks. Without --detach it waits until all tasks have ended, so
// that the same stack can be deployed again at once.

import type { SecretJson } from '../../../api/responses/docker-json.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import { STACK_LABEL, sharersOf, withSharers } from '../../../api/stacks/stack-plan.ts'
import { sleep } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, DaemonError, restrictedRole } from '../../docker/client.ts'
import { readMovedIn } from '../../docker/moved-in.ts'
import { readCopy } from '../../docker/stack-copy.ts'
import { CliError, ignoreCliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { INTERRUPTED_EXIT_CODE } from '../../line/interruption.ts'
import { PROGRAM } from '../../line/program.ts'
import { ProgressDisplay } from '../../output/progress-display.ts'
import { waitForStop } from '../wait-for-stop.ts'
import { StackReleases } from './release/stack-releases.ts'
import { removeCopyData } from './remove-copy.ts'
import { noteStillStopping, removeInOrder } from './remove-in-order.ts'
import { requireVisible } from './require-visible.ts'
import {
  checkStackName,
  plannedFilters,
  type Removal,
  removeEach,
  removeServices,
  report,
  stackConfigs,
  stackNetworks,
  stackSecrets,
  stackServices,
  tryToRemove,
} from './stack-objects.ts'

const POLL_MS = 200

type Manner = 'detached' | 'at once' | 'in order'

export async function removeStacks(context: Context, flags: Flags, stacks: readonly string[]): Promise<void> {
  for (const stack of stacks) checkStackName(stack)
  if (flags.on('volumes') && flags.on('detach')) {
    throw new CliError('--volumes cannot be combined with --detach, because the tasks must end first')
  }
  const client = await context.client()
  const copies = new Set<string>()
  for (const stack of flags.on('volumes') ? stacks : []) if (await readCopy(client, stack)) copies.add(stack)
  if (flags.on('volumes') && !stacks.every((stack) => copies.has(stack)) && (await restrictedRole(client)))
    throw new CliError('only an admin may remove volumes, so nothing is removed: leave out --volumes')
  const errors: string[] = []
  for (const stack of stacks) {
    if (copies.has(stack)) {
      if (!(await removeCopy(context, client, stack, 'at once'))) errors.push(failureText(stack))
      continue
    }
    const isComplete = await removeStack(context, client, stack, flags.on('detach') ? 'detached' : 'at once')
    const isEmpty = !flags.on('volumes') || (await removeVolumes(context, client, stack))
    if (!isComplete || !isEmpty) errors.push(failureText(stack))
  }
  if (errors.length > 0) throw new CliError(errors.join('\n'))
}

/** `down`: like `stack rm`, but a service stops before those that it depends on. @param seconds replaces the tasks' grace period */
export async function removeProject(context: Context, stack: string, seconds?: number): Promise<void> {
  checkStackName(stack)
  if (!(await removeStack(context, await context.client(), stack, 'in order', seconds)))
    throw new CliError(failureText(stack))
}

/** `down --volumes`, for a stack that is a copy. */
export async function removeProjectCopy(context: Context, stack: string): Promise<void> {
  if (!(await removeCopy(context, await context.client(), stack, 'in order'))) throw new CliError(failureText(stack))
}

/** @returns false if an object or data is left */
async function removeCopy(context: Context, client: ApiClient, stack: string, manner: Manner): Promise<boolean> {
  const isComplete = await removeStack(context, client, stack, manner)
  if (context.interrupted().aborted)
    throw new CliError(
      `interrupted: the data of ${stack} is kept. To delete it, run the command again`,
      INTERRUPTED_EXIT_CODE,
    )
  return (await removeCopyData(context, stack)) && isComplete
}

function failureText(stack: string): string {
  return `failed to remove some resources from stack: ${stack}`
}

/** Removes all objects of the stack and prints errors. @returns false if an object could not be removed */
async function removeStack(
  context: Context,
  client: ApiClient,
  stack: string,
  manner: Manner,
  seconds?: number,
): Promise<boolean> {
  // The releases are removed first, because a running release would create services again.
  const releases = new StackReleases(client, context.clock, stack)
  await releases.remove()
  const services = await stackServices(client, stack)
  const networks = (await stackNetworks(client, stack)).map(
    ({ Id, Name }): Removal => ({ kind: 'network', id: Id, name: Name }),
  )
  const secrets = await stackSecrets(client, stack)
  const configs = await stackConfigs(client, stack)
  if (services.length + networks.length + secrets.length + configs.length === 0) {
    await requireVisible(client, stack)
    context.stderr.write(`Nothing found in stack: ${stack}\n`)
    return true
  }
  // Only `up` sets a guard, and it gives services this label.
  const isOfUp = services.some(({ Spec }) => Spec.Labels?.[SERVICE.firstStart.label] !== undefined)
  if (manner !== 'in order' && isOfUp && (await readMovedIn(client, stack)).Guards?.length)
    context.stderr.write(`The guard against Docker Compose stays. To lift it, run \`${PROGRAM} down -p ${stack}\`\n`)
  const areServicesGone = await (manner === 'in order'
    ? removeInOrder(context, stack, services, seconds)
    : removeServices(context, client, services))
  // The leader has recorded the services that waited for their turn as a new release.
  if (manner === 'in order') await releases.remove()
  const payloads = [
    ...(await unshared(context, client, 'secret', secrets)),
    ...(await unshared(context, client, 'config', configs)),
  ]
  const isComplete = (await removeEach(context, client, payloads)) && areServicesGone
  // The tasks of a service that stays would never end.
  const waits = manner !== 'detached' && areServicesGone
  const held = await removeNetworks(context, client, networks, !waits)
  if (!waits) return held.length === 0 && isComplete
  const display = new ProgressDisplay(context.stdout, context.pasteable)
  const end = await waitForStop(context, { of: 'stack', services, filters: plannedFilters(stack), seconds }, display)
  if (end.kind === 'stuck') context.stderr.write(`${end.message}\n`)
  const left = await removeNetworks(context, client, held, true)
  if (end.kind !== 'interrupted') await freeNames(client, networks)
  else if (manner === 'in order') await noteStillStopping(context, stack)
  return left.length === 0 && isComplete && end.kind !== 'stuck'
}

/**
 * Has the nodes free the names of the removed networks, so that Docker Compose can start next. A failure is ignored: the
 * nodes then free the names a little later.
 */
export async function freeNames(client: ApiClient, networks: readonly Removal[]): Promise<void> {
  if (networks.length === 0) return
  const query = { ids: networks.map(({ id }) => id).join(',') }
  await client.text('DELETE', '/swarmd/network-leftovers', { query }).catch(ignoreCliError)
}

/**
 * Hands each shared secret or config over to another stack that declares it.
 * @returns the others, which are to be removed
 */
export async function unshared(
  context: Context,
  client: ApiClient,
  kind: 'secret' | 'config',
  objects: readonly SecretJson[],
): Promise<readonly Removal[]> {
  const removals: Removal[] = []
  for (const {
    ID: id,
    Version,
    Spec: { Name: name = '', Labels = {} },
  } of objects) {
    const heirs: string[] = []
    for (const stack of sharersOf(Labels)) if ((await stackServices(client, stack)).length > 0) heirs.push(stack)
    const [heir] = heirs
    if (heir === undefined) {
      removals.push({ kind, id, name })
      continue
    }
    context.stdout.write(`Leaving ${kind} ${name} to stack ${heir}\n`)
    const body = { Name: name, Labels: withSharers({ ...Labels, [STACK_LABEL]: heir }, heirs) }
    const query = { version: String(Version?.Index ?? 0) }
    try {
      await client.text('POST', `/${kind}s/${encodeURIComponent(id)}/update`, { query, body })
    } catch (error) {
      if (!(error instanceof DaemonError)) throw error
      context.stderr.write(`The ${kind} ${name} stays, with the label of the removed stack: ${error.message}\n`)
    }
  }
  return removals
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
      const what = Name === '' ? 'list the volumes' : `remove volume ${Name}`
      context.stderr.write(`Failed to ${what} on ${Node}: ${problem}\n`)
    }
    return left.length === 0
  }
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
