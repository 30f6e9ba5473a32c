// `swarmctl compose kill -s SIGNAL`.

import type { Context } from '../../command.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { CliError, collectErrors } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { atContainer, selectedContainers } from './containers.ts'
import type { Selection } from './services.ts'
import { nameUnsentEdits } from './unsent-edits.ts'

/**
 * Sends the signal to each running container, and changes no service. So the restart policy decides about a container that ends.
 * @throws {CliError} after all were tried, if one has not got it
 */
export async function sendSignal(context: Context, flags: Flags, selection: Selection, signal: string): Promise<void> {
  // The engine takes an empty signal for SIGKILL, and a script's variable may be unset.
  if (signal === '') throw new CliError('--signal is empty: name one, such as HUP')
  const running = (await selectedContainers(context, selection)).filter(({ isRunning }) => isRunning)
  if (running.length === 0) context.stderr.write('no container to kill\n')
  await nameUnsentEdits(
    context,
    flags,
    selection.services.filter(({ key }) => running.some((one) => one.key === key)),
  )
  const client = await context.client()
  const request = { headers: CLUSTER_VIEW, query: { signal } }
  const errors = await collectErrors(running, async (container) => {
    await atContainer(container, () => client.text('POST', `${container.path}/kill`, request))
  })
  if (errors.length > 0) throw new CliError(errors.join('\n'))
}
