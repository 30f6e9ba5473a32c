// After `swarm update` has changed the label for the proxy's image: follows the update and its rollback.

import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { PROXY_SERVICE } from '../../../api/routes/route.ts'
import { PROXY } from '../../../api/settings/proxy.ts'
import { poll } from '../../../lib/async/poll.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, orUndefined } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { waitForService } from '../service/wait.ts'

/** How long the leader may take to begin the update or the rollback. */
const WAIT = { everyMs: 100, withinMs: 10_000 } as const

/** @throws {CliError} if the proxy does not work with the image */
export async function awaitProxyImage(context: Context, image: string): Promise<void> {
  const begun = await imageThat(context, (current) => current === image)
  if (begun === '') return
  if (begun === undefined)
    throw new CliError(`the proxy does not have the image ${image}: see "swarmctl why ${PROXY_SERVICE}"`)
  await followUpdate(context, image)
}

/**
 * The leader chooses the image once the label is gone, and may keep the former one for old nodes.
 * @throws {CliError} if the proxy does not work with the image
 */
export async function awaitDefaultProxyImage(context: Context, former: string): Promise<void> {
  if (former === PROXY.image.byDefault) return
  const begun = await imageThat(context, (current) => current !== former)
  if (begun === undefined) context.stderr.write(`The proxy still has the image ${former}: see "swarmctl status".\n`)
  else if (begun !== '') await followUpdate(context, begun)
}

async function followUpdate(context: Context, image: string): Promise<void> {
  try {
    await waitForService(context, PROXY_SERVICE, { quiet: false })
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    const before = await imageThat(context, (current) => current !== image)
    context.stderr.write(`${error.message}\n`)
    // The error of a paused update lacks the cause.
    const cause = await lastError(await context.client(), image)
    if (!error.message.includes(cause)) context.stderr.write(`${printable(cause)}\n`)
    if (!before)
      throw new CliError(
        `not every proxy runs ${image}: correct the label, or try again with "swarmctl service update --with-registry-auth ${PROXY_SERVICE}"`,
      )
    await waitForService(context, PROXY_SERVICE, { quiet: true, rollbackWanted: true })
    throw new CliError(`the proxy does not work with ${image}, and is rolled back to ${before}`)
  }
}

export async function hasUnfinishedProxyUpdate(client: ApiClient): Promise<boolean> {
  const state = (await proxyService(client))?.UpdateStatus?.State
  return state === 'updating' || state === 'paused'
}

/** Waits until the proxy's image fits, and returns it; empty if the cluster has no proxy. */
async function imageThat(context: Context, fits: (current: string) => boolean): Promise<string | undefined> {
  const client = await context.client()
  return poll(context.clock, WAIT, async () => {
    const current = (await proxyService(client))?.Spec.TaskTemplate?.ContainerSpec?.Image ?? ''
    return (current === '' || fits(current)) && current
  })
}

function proxyService(client: ApiClient): Promise<ServiceJson | undefined> {
  return orUndefined(client.json<ServiceJson>('GET', `/services/${PROXY_SERVICE}`))
}

async function lastError(client: ApiClient, image: string): Promise<string> {
  const tasks = await client.json<TaskJson[]>('GET', '/tasks', { filters: { service: { [PROXY_SERVICE]: true } } })
  const failed = tasks.filter(({ Spec, Status }) => Spec?.ContainerSpec?.Image === image && Status.Err)
  return failed.sort((a, b) => compareText(b.Status.Timestamp ?? '', a.Status.Timestamp ?? ''))[0]?.Status.Err ?? ''
}
