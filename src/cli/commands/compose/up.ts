// `swarmctl compose up`.

import { validKey } from '../../../api/projects/compose-key.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { sleep } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { removeEach, stackServices } from '../stack/stack-objects.ts'
import { waitForServices } from '../stack/wait.ts'
import { findProject } from '../up/find-project.ts'
import { planProject } from '../up/plan-project.ts'
import { buildMode } from '../up/project-builds.ts'
import { orphans } from '../up/selection.ts'
import { upPlanned } from '../up/up.ts'
import { withFlags } from './flags.ts'
import { printLogs } from './logs.ts'
import { completed, untilAllCompleted } from './one-shot.ts'
import { deployedServices, type ProjectService, wholeModel } from './services.ts'

/** The end of a task can be known before its last lines have arrived. */
const LAST_LINES_MS = 2_000
const RESOLVING: Readonly<Record<string, string | undefined>> = { always: 'always', never: 'never' }

/** Translates Compose's flags into those of `swarmctl up`. Compose pulls with the user's login, and so do the nodes. */
export function upFlags(flags: Flags): Flags {
  const pull = flags.maybe('pull') ?? 'policy'
  if (!['always', 'missing', 'never', 'policy'].includes(pull))
    throw new CliError(`invalid --pull option ${quote(pull)}`)
  return withFlags(flags, {
    'resolve-image': RESOLVING[pull],
    'with-registry-auth': true,
    detach: false,
    timeout: `${flags.int('wait-timeout') ?? 0}s`,
    quiet: flags.text('progress') === 'quiet' || flags.on('quiet'),
  })
}

export function noteTimeout({ stderr }: Context, flags: Flags): void {
  if (flags.changed('timeout'))
    stderr.write('ignoring --timeout: a task gets the stop_grace_period of its service, so set that in the file\n')
}

export async function up(context: Context, flags: Flags, services: readonly string[]): Promise<void> {
  noteTimeout(context, flags)
  if (flags.on('force-recreate') && flags.on('no-recreate'))
    throw new CliError('--force-recreate and --no-recreate are incompatible')
  const given = upFlags(flags)
  const builds = buildMode(flags)
  const scale = scaleOf(flags)
  if (!flags.on('dry-run')) await removeOrphans(context, flags)
  const planned = await planProject(context, given, {
    builds,
    services,
    extent: flags.on('no-deps') ? 'services' : 'both',
    isOnlyMissing: flags.on('no-recreate'),
    scale,
  })
  const untouched =
    planned?.prepared.plan.Actions.filter(
      ({ Kind, Action, Tasks }) => Kind === 'service' && Action !== 'create' && !Tasks,
    ) ?? []
  const isNamed = (name: string): boolean =>
    services.some((one) => name === scopedName(planned!.project.name, validKey(planned!.project.name, one)))
  const names = untouched
    .map(({ Name }) => Name)
    .filter((name) => isNamed(name) || (services.length === 0 && flags.on('force-recreate')))
  // A completed service runs again if the user names it.
  const again = flags.on('force-recreate') ? names : await completed(context, names)
  if (planned && !(await upPlanned(context, planned, again))) return
  const deployed = await deployedServices(context, flags, services)
  await replaceTasks(
    context,
    deployed.stack,
    deployed.services.filter(({ service }) => again.includes(service.Spec.Name ?? '')),
  )
  if (!flags.on('detach') && !flags.on('wait') && !flags.on('dry-run')) await attach(context, flags, deployed.services)
}

/** Follows the logs until Ctrl-C, or until all these services have done their work. */
async function attach(context: Context, flags: Flags, services: readonly ProjectService[]): Promise<void> {
  const done = new AbortController()
  const signal = AbortSignal.any([context.interrupted(), done.signal])
  const following = Object.create(context, { interrupted: { value: () => signal } }) as Context
  const names = services.map(({ service }) => service.Spec.Name ?? '')
  const waiting = untilAllCompleted(context, names, signal).then(() => sleep(context.clock, LAST_LINES_MS, signal))
  const ended = [printLogs(following, withFlags(flags, { follow: true }), services), waiting]
  await Promise.all(ended.map((one) => one.finally(() => done.abort())))
  if (context.interrupted().aborted)
    context.stderr.write(`The project keeps running. To stop it: ${PROGRAM} compose down\n`)
}

function scaleOf(flags: Flags): ReadonlyMap<string, number> {
  const pairs = flags.list('scale').map((text) => {
    const [, name, count] = /^(.+)=(\d{1,9})$/.exec(text) ?? []
    if (name === undefined) throw new CliError(`invalid --scale option ${quote(text)}: write SERVICE=NUM`)
    return [name, Number(count)] as const
  })
  return new Map(pairs)
}

/** As in Compose, orphans are removed first, so that a renamed service never runs twice. Services of other profiles stay. */
async function removeOrphans(context: Context, flags: Flags): Promise<void> {
  const project = await findProject(context, flags)
  if (!flags.on('remove-orphans') && !project.isOn('COMPOSE_REMOVE_ORPHANS')) return
  const { name: stack } = project
  const client = await context.client()
  const model = wholeModel(project)
  const services = new Map([...model.services].map(([key, one]) => [validKey(stack, key), one]))
  const current = await stackServices(client, stack)
  const names = orphans(
    stack,
    { ...model, services },
    current.map(({ Spec }) => Spec),
  )
  if (
    !(await removeEach(
      context,
      client,
      names.map((name) => ({ kind: 'service', id: name, name })),
    ))
  )
    throw new CliError('failed to remove some services')
}

export async function replaceTasks(
  context: Context,
  stack: string,
  services: readonly ProjectService[],
): Promise<void> {
  const client = await context.client()
  for (const { service } of services) {
    const { ID, Version, Spec } = service
    const TaskTemplate = { ...Spec.TaskTemplate, ForceUpdate: (Spec.TaskTemplate?.ForceUpdate ?? 0) + 1 }
    const query = { version: String(Version?.Index ?? 0), registryAuthFrom: 'spec' }
    await client.text('POST', `/services/${ID}/update`, { query, body: { ...Spec, TaskTemplate } })
  }
  const deployed = services.map(({ service: { ID, Spec } }) => ({ id: ID, name: Spec.Name ?? '', before: Spec }))
  if (deployed.length > 0) await waitForServices(context, stack, deployed, { quiet: false, timeoutMs: 0 })
}
