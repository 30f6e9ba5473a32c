// `swarmctl compose logs`.

import type { Context } from '../../command.ts'
import { CliError, collectErrors } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { logsWords, orEngineCommands } from '../engine-commands.ts'
import { logs as serviceLogs } from '../service/logs.ts'
import { withFlags } from './flags.ts'
import { isOfServices } from './own-containers.ts'
import { deployedServices, type ProjectService } from './services.ts'

export async function logs(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  await orEngineCommands(
    context,
    // As in Compose, both streams of a container go to standard output.
    async () => printLogs(context, flags, (await deployedServices(context, flags, names)).services, context.stdout),
    async () => ({ isMeant: await isOfServices(context, flags, names), wordsFor: logsWords(flags) }),
  )
}

/** @param stderr gets the standard error of the containers */
export async function printLogs(
  context: Context,
  flags: Flags,
  services: readonly ProjectService[],
  stderr: Context['stderr'],
): Promise<void> {
  const width = Math.max(0, ...services.map(({ key }) => `${key}-1`.length))
  const index = flags.int('index')
  const print = ({ key, service: { Spec } }: ProjectService): Promise<void> => {
    const raw = flags.on('no-log-prefix') || Spec.TaskTemplate?.ContainerSpec?.TTY === true
    const prefixOf = (slot: string, node: string): string =>
      `${`${key}-${slot === '0' ? node : slot}`.padEnd(width)}  | `
    const target = index ? `${Spec.Name}.${index}` : (Spec.Name ?? '')
    return serviceLogs(context, withFlags(flags, { raw }), [target], { prefixOf, stderr, isByReplica: true })
  }
  if (flags.on('follow')) return void (await Promise.all(services.map(print)))
  // A service on a lost node must not hide the logs of the others.
  const errors = await collectErrors(services, print)
  if (errors.length > 0) throw new CliError([...new Set(errors)].join('\n'))
}
