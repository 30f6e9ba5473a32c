// Asks the daemon for the status. If the daemon cannot answer, that is itself the problem to report, so the error explains why.

import type { StatusJson } from '../../../api/observe/problems.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { type ApiClient, DaemonError } from '../../docker/client.ts'
import { readAll } from '../../docker/daemon-link.ts'
import { isDockerEngine } from '../../docker/engine-swarm.ts'
import { isUnknownRoute } from '../../docker/unknown-route.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'

/** After this time, a note says that the daemon does not answer. A working manager answers sooner, even without a leader. */
const SILENCE_NOTE_MS = 12_000

export async function readStatus(context: Context, stacks: readonly string[]): Promise<StatusJson> {
  const client = await context.client()
  const note = context.clock.setTimer(SILENCE_NOTE_MS, () =>
    context.stderr.write('The daemon does not answer: it may be frozen or cut off. Try another manager. Waiting...\n'),
  )
  try {
    const query = { stacks: stacks.length > 0 ? stacks.join(',') : undefined }
    return await client.json<StatusJson>('GET', '/swarmd/status', { query })
  } catch (error) {
    throw error instanceof DaemonError ? await explained(client, error) : error
  } finally {
    note.cancel()
  }
}

async function explained(client: ApiClient, error: DaemonError): Promise<CliError> {
  const ping = await client.stream('GET', '/_ping').catch(() => undefined)
  if (!ping) return error
  await readAll(ping)
  if (isDockerEngine(String(ping.headers.server)))
    return new CliError(`the daemon is a Docker Engine, and status needs swarmd: select a manager with -H or --context`)
  if (ping.headers.swarm === 'active/worker') return await onWorker(client)
  if (isUnknownRoute(error))
    return new CliError(
      `this swarmd is too old for status: upgrade it, or use "${PROGRAM} service ls" and "${PROGRAM} node ls"`,
    )
  return error
}

async function onWorker(client: ApiClient): Promise<CliError> {
  type Info = { readonly Swarm?: { readonly RemoteManagers?: readonly { readonly Addr?: string }[] | null } }
  const info = await client.json<Info>('GET', '/info').catch((): Info => ({}))
  const addresses = (info.Swarm?.RemoteManagers ?? []).map(({ Addr = '' }) => printable(Addr.replace(/:\d+$/, '')))
  const managers = addresses.length > 0 ? ` (${addresses.join(', ')})` : ''
  return new CliError(
    `this node is a worker, and only managers know the status: run the command on one${managers}, or use "${PROGRAM} -H ssh://MANAGER status"`,
  )
}
