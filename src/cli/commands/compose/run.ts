// `swarmctl compose exec` and `run`.

import { withFreshVolumes } from '../../../api/mounts/fresh-volumes.ts'
import { runServiceName } from '../../../api/projects/run-service.ts'
import type { TaskJson } from '../../../api/responses/docker-json.ts'
import { standsForText } from '../../../api/services/external-host.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import { SETTING_PREFIX } from '../../../api/settings/setting.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { SystemRandom } from '../../../lib/random.ts'
import type { Context } from '../../command.ts'
import { composeWords } from '../../compose/compose-words.ts'
import { scopedName } from '../../compose/names.ts'
import { requireEnvFiles } from '../../compose/require-env-files.ts'
import { CliError, ignoreCliError, orExplain } from '../../line/cli-error.ts'
import { Flags } from '../../line/flags.ts'
import { commandOf } from '../attached.ts'
import { execWords, orEngineCommands } from '../engine-commands.ts'
import { execCommand } from '../exec.ts'
import { runOneOff } from '../run.ts'
import { withSpecs } from '../stack/desired-stack.ts'
import { planFolderEdits } from '../up/data-plan.ts'
import { type PlannedProject, type ProjectState, planProject, readProject } from '../up/plan-project.ts'
import { buildMode } from '../up/project-builds.ts'
import { serviceKeyOf, withDependencies } from '../up/selection.ts'
import { dataSite, deployProject } from '../up/up.ts'
import { volumeMounts } from '../up/volume-origins.ts'
import { withFlags } from './flags.ts'
import { withHeldOutput } from './held-output.ts'
import { awaitCompletions } from './one-shot.ts'
import { isOfServices } from './own-containers.ts'
import { removeOrphans } from './remove-orphans.ts'
import { addedMounts, askedMounts } from './run-mounts.ts'
import { execStreams, noTty, runStreams } from './run-streams.ts'
import { flagVariables, runVariables } from './run-variables.ts'
import { deployedServices } from './services.ts'
import { startDependencies } from './start.ts'
import { nameUnsentEdits } from './unsent-edits.ts'
import { upFlags } from './up-flags.ts'

/** The settings that make a service get traffic, run something by itself, or count as a server. */
const ACTIVE = /^(http|external$|publish|network\.|schedule|pre-start|depends-on|database)/

export async function exec(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  await orEngineCommands(
    context,
    () => execInService(context, flags, operands),
    async () => {
      const [name] = commandOf(context, operands)
      const wordsFor = execWords(context, await execFlags(context, flags))
      return { isMeant: await isOfServices(context, flags, [name]), wordsFor }
    },
  )
}

async function execFlags(context: Context, flags: Flags): Promise<Flags> {
  const { isInteractive: interactive, isTerminal: tty } = execStreams(context, flags)
  const given = withFlags(flags, { interactive, tty })
  const values = new Map(given.names().map((name) => [name, given.list(name)]))
  return new Flags(flags.changed('env') ? values.set('env', await flagVariables(context, flags, 'env')) : values)
}

async function execInService(context: Context, flags: Flags, [name = '', ...words]: readonly string[]): Promise<void> {
  const [found] = (await deployedServices(context, flags, [name])).services
  if (!found) throw new CliError(`service ${quote(name)} is not running`)
  // A command such as `nginx -s reload` would apply an edit under Compose. Scripts give -T, and may parse both streams.
  if (!noTty(flags)) await nameUnsentEdits(context, flags, [found])
  const { Name = '', Mode } = found.service.Spec
  const slot = flags.int('index') || ((Mode?.Replicated?.Replicas ?? 0) > 1 ? await lowestSlot(context, Name) : 0)
  await execCommand.run(context, await execFlags(context, flags), [slot ? `${Name}.${slot}` : Name, ...words])
}

async function lowestSlot(context: Context, service: string): Promise<number> {
  const filters = { service: { [service]: true }, 'desired-state': { running: true } } as const
  const tasks = await (await context.client()).json<readonly TaskJson[]>('GET', '/tasks', { filters })
  const slots = tasks.flatMap(({ Slot, Status }) => (Status.State === 'running' ? (Slot ?? []) : []))
  return slots.length > 0 ? Math.min(...slots) : 1
}

/**
 * Runs the command with the service's current definition in the file. If that version is not deployed, it uses a temporary service without
 * replicas.
 */
export async function run(context: Context, flags: Flags, [name = '', ...Cmd]: readonly string[]): Promise<void> {
  if (flags.text('rm') === 'false')
    throw new CliError('--rm=false does not work on a cluster: keep what the command writes in a volume')
  const streams = runStreams(context, flags)
  const Env = await runVariables(context, flags)
  const entrypoint = flags.maybe('entrypoint')
  const Entrypoint = entrypoint === undefined ? undefined : orExplain(() => composeWords(entrypoint)).words
  const asked = await askedMounts(context, flags)
  const isWatched = context.stderr.isTTY === true && !flags.on('quiet') && flags.text('progress') !== 'quiet'
  const given = withFlags(upFlags(flags), { quiet: true })
  const choice = { builds: buildMode(flags), services: [name] }
  const planned = await withHeldOutput(context, isWatched, async (aside) => {
    const state = await checkedProject(aside, flags, name)
    const needed =
      !flags.on('no-deps') &&
      (await planProject(aside, given, { ...choice, extent: 'dependencies', isOnlyMissing: true }, state))
    if (needed) await withHeldOutput(context, isWatched || fillsVolume(needed), (held) => deployProject(held, needed))
    return (await planProject(
      aside,
      given,
      { ...choice, extent: 'services', isOneOff: true },
      needed ? undefined : state,
    ))!
  })
  const outside = standsForText(planned.prepared.desired.services[0]!.Spec)
  if (outside) throw new CliError(`${outside}, and has no container: run the command in another service`)
  const { warnings, ...mounts } = addedMounts(context, planned, asked)
  for (const text of warnings) context.stderr.write(`${text}\n`)
  if (!flags.on('no-deps')) {
    const { Spec } = planned.prepared.desired.services[0]!
    await withHeldOutput(context, isWatched, (aside) =>
      startDependencies(aside, flags, planned.project.name, name, Spec),
    )
    await awaitCompletions(context, Spec)
  }
  const { Name, Action, Changes } = planned.prepared.plan.Actions.find(({ Kind }) => Kind === 'service')!
  const isDeployed = Action !== 'create' && !Changes.some(({ Path }) => Path.startsWith('TaskTemplate'))
  const service = isDeployed ? Name : runServiceName(Name, new SystemRandom().id())
  try {
    await withHeldOutput(context, fillsVolume(planned) || flags.changed('send'), async (aside) => {
      if (isDeployed) {
        const edits = await planFolderEdits(dataSite(aside, planned, [planned.prepared.desired.services[0]!.Spec]))
        for (const text of edits.warnings) context.stderr.write(`${text}\n`)
        await edits.apply()
      } else await deployProject(aside, planned, (desired) => withSpecs(desired, (spec) => standIn(spec, service)))
    })
    await runOneOff(context, service, streams, {
      ...(Cmd.length > 0 ? { Cmd } : { HasDefaultCmd: true }),
      ...(Entrypoint && { Entrypoint: Entrypoint.length > 0 ? Entrypoint : [''] }),
      ...mounts,
      HasHostname: true,
      Env,
      User: flags.text('user'),
      WorkingDir: flags.text('workdir'),
    })
  } finally {
    if (!isDeployed) await (await context.client()).text('DELETE', `/services/${service}`).catch(ignoreCliError)
  }
}

/** Refuses a wrong name or a missing env file before the first change. Unlike `up`, `run` ignores COMPOSE_REMOVE_ORPHANS. */
async function checkedProject(context: Context, flags: Flags, name: string): Promise<ProjectState> {
  const state = await readProject(context, flags, [name])
  const { model } = state.loaded
  const keys = [serviceKeyOf(state.project.name, model, name)]
  requireEnvFiles(model, flags.on('no-deps') ? keys : withDependencies(model, keys))
  if (!flags.on('remove-orphans')) return state
  await removeOrphans(context, flags)
  return await readProject(context, flags, [name])
}

/** Whether a folder's data moves into a volume now. The user must learn that the folder gets no more writes. */
function fillsVolume({ project, paths, prepared }: PlannedProject): boolean {
  const mounted = prepared.desired.services.flatMap(({ Spec }) => volumeMounts(Spec)).map(({ Source }) => Source)
  return paths.some(({ volume }) => volume?.isNew && mounted.includes(scopedName(project.name, volume.name)))
}

/** The result must satisfy `isRunService`, or it would become a release. */
function standIn(spec: ServiceSpec, Name: string): ServiceSpec {
  const { Labels = {}, TaskTemplate: task = {} } = withFreshVolumes(spec)
  const isKept = (label: string): boolean =>
    label.startsWith(SETTING_PREFIX)
      ? !ACTIVE.test(label.slice(SETTING_PREFIX.length))
      : label.startsWith('com.docker.')
  const Networks = (task.Networks ?? []).map(({ Aliases: _, ...network }) => network)
  return {
    Name,
    Labels: {
      ...Object.fromEntries(Object.entries(Labels).filter(([label]) => isKept(label))),
      [SERVICE.imageVolumes.label]: 'drop',
    },
    TaskTemplate: { ...task, Networks },
    Mode: { Replicated: { Replicas: 0 } },
    EndpointSpec: { Mode: 'dnsrr' },
  }
}
