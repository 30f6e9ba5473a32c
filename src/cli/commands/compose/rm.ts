// `swarmctl compose rm`.

import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import { poll } from '../../../lib/async/poll.ts'
import type { Context } from '../../command.ts'
import { CliError, ignoreCliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { confirm } from '../../prompts.ts'
import { removeServices } from '../stack/stack-objects.ts'
import { stopInOrder } from '../stack/stop-in-order.ts'
import { anonymousOf, type IsDoomed } from './doomed-volumes.ts'
import { removeVolumes, requireVolumeRights } from './remove-volumes.ts'
import { servicesToEnd } from './services.ts'
import { warnOfUnconfirmed } from './warn-of-unconfirmed.ts'

const RETRY = { everyMs: 1_000, withinMs: 10_000 }

export async function rm(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const client = await context.client()
  if (flags.on('volumes')) await requireVolumeRights(context)
  const { stack, services } = await servicesToEnd(context, flags, names, 'active', flags.on('volumes'))
  const doomed = services.filter(({ service }) => flags.on('stop') || service.StoppedAt)
  if (doomed.length === 0) return void context.stderr.write('No stopped containers\n')
  const chosen = doomed.map(({ service }): ServiceJson => service)
  if (!flags.on('stop')) await warnOfUnconfirmed(context, stack, chosen)
  const question = `Going to remove ${chosen.map(({ Spec }) => Spec.Name).join(', ')}\nAre you sure? [yN] `
  if (!flags.on('force') && !(await confirm(context, question))) return
  if (flags.on('stop')) await stopInOrder(context, stack, chosen)
  if (!(await removeServices(context, client, chosen))) throw new CliError('failed to remove some services')
  if (flags.on('volumes'))
    await removeWhenFree(
      context,
      anonymousOf(
        stack,
        doomed.map(({ key }) => key),
        doomed,
      ),
    )
}

/** The containers of ended tasks hold a volume until their node has removed them, and no answer tells when that is. */
async function removeWhenFree(context: Context, isDoomed: IsDoomed): Promise<void> {
  const attempt = async (): Promise<true> => {
    await removeVolumes(context, isDoomed)
    return true
  }
  const signal = context.interrupted()
  if (!(await poll(context.clock, { ...RETRY, signal }, () => attempt().catch(ignoreCliError)))) await attempt()
}
