// After `swarm update` has named another image for the proxy: says what that may change, and follows the update and its rollback.

import { knownChanges } from '../../../api/http/caddy-versions.ts'
import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { PROXY_SERVICE } from '../../../api/routes/route.ts'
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
  for (const change of knownChanges(image)) context.stderr.write(`Note: ${change}\n`)
  const client = await context.client()
  /** Waits until the proxy's image fits, and returns it; empty if the cluster has no proxy. */
  const imageThat = (fits: (current: string) => boolean): Promise<string | undefined> =>
    poll(context.clock, WAIT, async () => {
      const current = (await proxyService(client))?.Spec.TaskTemplate?.ContainerSpec?.Image ?? ''
      return (current === '' || fits(current)) && current
    })
  const begun = await imageThat((current) => current === image)
  if (begun === '') return
  if (begun === undefined)
    throw new CliError(`the proxy does not have the image ${image}: see "swarmctl why ${PROXY_SERVICE}"`)
  try {
    await waitForService(context, PROXY_SERVICE, { quiet: false })
  } catch (error) {
    if (!(error instanceof CliError)) throw error
    const before = await imageThat((current) => current !== image)
    context.stderr.write(`${error.message}\n`)
    // The error of a paused update lacks the cause.
    const cause = await lastError(client, image)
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

function proxyService(client: ApiClient): Promise<ServiceJson | undefined> {
  return orUndefined(client.json<ServiceJson>('GET', `/services/${PROXY_SERVICE}`))
}

async function lastError(client: ApiClient, image: string): Promise<string> {
  const tasks = await client.json<TaskJson[]>('GET', '/tasks', { filters: { service: { [PROXY_SERVICE]: true } } })
  const failed = tasks.filter(({ Spec, Status }) => Spec?.ContainerSpec?.Image === image && Status.Err)
  return failed.sort((a, b) => compareText(b.Status.Timestamp ?? '', a.Status.Timestamp ?? ''))[0]?.Status.Err ?? ''
}
