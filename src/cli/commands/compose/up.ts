// `swarmctl compose up`, `restart` and `pull`.

import { STACK_IMAGE_LABEL } from '../../../api/stack-plan.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { loadCompose } from '../../compose/load.ts'
import { scopedName } from '../../compose/names.ts'
import { registryAuth } from '../../docker/registry-auth.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { resolveImage } from '../service/image-digest.ts'
import { requireManager } from '../stack/deploy.ts'
import { withImage } from '../stack/desired-stack.ts'
import { removeEach, stackServices } from '../stack/stack-objects.ts'
import { waitForServices } from '../stack/wait.ts'
import { findProject } from '../up/find-project.ts'
import { type ProjectChoice, planProject } from '../up/plan-project.ts'
import { PulledImages } from '../up/pulled-images.ts'
import { orphans, withDependencies } from '../up/selection.ts'
import { validKey } from '../up/service-names.ts'
import { upPlanned } from '../up/up.ts'
import { withFlags } from './flags.ts'
import { printLogs } from './logs.ts'
import { deployedServices, type ProjectService, wholeModel } from './services.ts'

const RESOLVING: Readonly<Record<string, string | undefined>> = { always: 'always', never: 'never' }

/** The flags of `swarmctl up` for those of Compose. Compose pulls with the user's login, and so do the nodes. */
export function upFlags(flags: Flags): Flags {
  const pull = flags.maybe('pull') ?? 'policy'
  if (!['always', 'missing', 'never', 'policy'].includes(pull))
    throw new CliError(`invalid --pull option ${quote(pull)}`)
  if (flags.on('build') && flags.on('no-build')) throw new CliError('--build and --no-build are incompatible')
  return withFlags(flags, {
    'resolve-image': RESOLVING[pull],
    'with-registry-auth': true,
    detach: false,
    timeout: `${flags.int('wait-timeout') ?? 0}s`,
    quiet: flags.text('progress') === 'quiet' || flags.on('quiet'),
  })
}

export function buildMode(flags: Flags): ProjectChoice['builds'] {
  return flags.on('build') ? 'asked' : flags.on('no-build') ? 'kept' : 'missing'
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
  const scale = scaleOf(flags)
  if (!flags.on('dry-run')) await removeOrphans(context, flags)
  const planned = await planProject(context, given, {
    builds: buildMode(flags),
    services,
    extent: flags.on('no-deps') ? 'services' : 'both',
    isOnlyMissing: flags.on('no-recreate'),
    scale,
  })
  if (planned && !(await upPlanned(context, planned))) return
  const deployed = await deployedServices(context, flags, services)
  const isUntouched = ({ service }: ProjectService): boolean =>
    planned?.prepared.plan.Actions.some(({ ID, Tasks }) => ID === service.ID && !Tasks) === true
  if (flags.on('force-recreate')) await replaceTasks(context, deployed.stack, deployed.services.filter(isUntouched))
  if (flags.on('detach') || flags.on('wait') || flags.on('dry-run')) return
  await printLogs(context, withFlags(flags, { follow: true }), deployed.services)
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

/** They go first, as in Compose, so that a renamed service never runs beside its old self. Services of other profiles stay. */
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

export async function restart(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  noteTimeout(context, flags)
  const { stack, services } = await deployedServices(context, flags, names)
  await replaceTasks(context, stack, services)
}

async function replaceTasks(context: Context, stack: string, services: readonly ProjectService[]): Promise<void> {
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

/** Finds the registry's digests for the next `up`. Each node downloads its images then, before it stops a task. */
export async function pull(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const project = await findProject(context, flags, names)
  const { name: stack } = project
  const { model } = loadCompose(project.files, project.settings)
  const unknown = names.find((name) => !model.services.has(name))
  if (unknown !== undefined) throw new CliError(`no such service: ${unknown}`)
  const keys =
    names.length === 0 ? [...model.services.keys()] : flags.on('include-deps') ? withDependencies(model, names) : names
  const client = await context.client()
  const store = new PulledImages(context, (await requireManager(client)).Swarm?.Cluster?.ID ?? '', stack)
  const current = await stackServices(client, stack)
  const pulled = { ...store.read() }
  const failures: string[] = []
  for (const key of keys) {
    const { image, build, pull_policy } = model.services.get(key)!
    const name = scopedName(stack, validKey(stack, key))
    const deployed = current.find(({ Spec }) => Spec.Name === name)?.Spec
    const isThere = flags.text('policy') === 'missing' && deployed?.Labels?.[STACK_IMAGE_LABEL] === image
    if (!image || isThere || ['never', 'build'].includes(pull_policy ?? '') || (build && flags.on('ignore-buildable')))
      continue
    const options = { query: true, registryAuth: await registryAuth(context, image) }
    const { spec, warning } = await resolveImage(context, client, withImage({}, image), options)
    if (warning !== undefined) {
      const text = `${key}: the registry did not give out ${printable(image)}: check the name, and \`docker login\``
      if (build || flags.on('ignore-pull-failures')) context.stderr.write(`${text}\n`)
      else failures.push(text)
      continue
    }
    const [found, before] = [spec, deployed].map((one) => one?.TaskTemplate?.ContainerSpec?.Image ?? '') as [
      string,
      string,
    ]
    pulled[name] = { image: found, before }
    if (!flags.on('quiet'))
      context.stderr.write(`${key}: ${found === before ? 'is up to date' : `the next up runs ${found}`}\n`)
  }
  store.write(pulled)
  if (failures.length > 0) throw new CliError(failures.join('\n'))
}
