// `swarmctl up`: loads a project as Compose does, and hands it to the deployment of `stack deploy`.

import { mkdirSync } from 'node:fs'
import type { NodeJson } from '../../../api/docker-json.ts'
import { isStandInName } from '../../../api/hooks/step-job.ts'
import { builtImageName } from '../../../api/images/built-image.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_IMAGE_LABEL } from '../../../api/stack-plan.ts'
import { errorMessage } from '../../../lib/errors.ts'
import type { Context } from '../../command.ts'
import type { ComposeModel, ServiceModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { modelForBuilds } from '../../images/build-stack.ts'
import { CliError } from '../../line/cli-error.ts'
import { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { alignColumns, LISTING } from '../../output/table.ts'
import { deployPrepared, prepareStack, requireManager, reviewPlan } from '../stack/deploy.ts'
import type { DesiredStack } from '../stack/desired-stack.ts'
import { type DataFolder, fillVolumes, planFills } from '../stack/fill-volumes.ts'
import { planText } from '../stack/plan-text.ts'
import { type ProjectMount, withProjectFiles } from '../stack/project-files.ts'
import { releaseFlags } from '../stack/release/release-flags.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { addressRows } from './addresses.ts'
import { refuseDataSwitch } from './data-switches.ts'
import { clusterVolumes, deployedProject } from './deployed-project.ts'
import { newVolumesText, unfilledWarnings, withFillLabels } from './empty-volumes.ts'
import { findProject } from './find-project.ts'
import { lateWarnings } from './late-warnings.ts'
import { loadProject } from './load-project.ts'
import type { MountedPath } from './mounted-paths.ts'
import { mountsText } from './mounts-text.ts'
import { portWarnings } from './port-warnings.ts'
import { runningCompose } from './running-compose.ts'
import { requireSubpathEngines } from './subpath-engines.ts'

/** Stands in the plan for an image that has never been built. */
const NO_FINGERPRINT = '0'.repeat(25)

export async function up(context: Context, given: Flags): Promise<void> {
  const asked = releaseFlags(given)
  const isDryRun = given.on('dry-run')
  const project = await findProject(context, given)
  const { name: stack, settings } = project
  const client = await context.client()
  await requireManager(client)
  const clash = await runningCompose(client, stack)
  if (clash && !isDryRun) throw new CliError(`${clash}. Nothing was changed.`)
  if (clash) context.stderr.write(`${clash}\n`)
  const current = (await stackServices(client, stack)).map(({ Spec }) => Spec)
  const volumes = await clusterVolumes(client)
  const { model, paths, warnings } = loadProject(project, deployedProject(stack, current, volumes))
  if (model.services.size === 0) throw new CliError('no service is selected: add one, or enable one with --profile')
  const unbuilt = isDryRun ? servicesWith(stack, model, ({ build }) => build !== undefined) : []
  const flags = deployFlags(given)
  const prepared = await prepareStack(context, client, flags, {
    stack,
    only: [],
    files: isDryRun ? modelForBuilds(stack, model) : model,
    warnings: [...warnings, ...orphanWarnings(stack, model, current)],
    complete: (desired) => ({
      ...withProjectFiles(
        withDeployedImages(desired, unbuilt, current),
        { stack, root: settings.directory },
        travellingMounts(stack, paths),
      ),
      startsEnded: true,
      alwaysResolved: given.changed('resolve-image')
        ? []
        : servicesWith(stack, model, ({ pull_policy }) => pull_policy === 'always'),
    }),
  })
  const change = { stack, paths, wanted: prepared.desired.services.map(({ Spec }) => Spec), current, volumes }
  refuseDataSwitch(change, given.list('leave-volume'))
  await requireSubpathEngines(client, change)
  if (!isDryRun) createInnerFolders(paths)
  const fills = withFillLabels(change, await planFills(client, prepared.desired, dataFolders(stack, paths)))
  context.stdout.write(mountsText(stack, paths, fills) + newVolumesText(change))
  for (const text of unfilledWarnings(change)) context.stderr.write(`${text}\n`)
  if (isDryRun) {
    await reviewPlan(context, prepared)
    context.stdout.write(planText(prepared.plan))
    if (unbuilt.length > 0)
      context.stdout.write(`A dry run builds nothing. The build may change: ${unbuilt.join(', ')}\n`)
    return
  }
  const sendImages = async (): Promise<void> => {
    await prepared.sendImages()
    await fillVolumes(context, client, fills)
  }
  await deployPrepared(context, flags, { ...prepared, sendImages }, asked)
  if (context.interrupted().aborted) return
  for (const text of await lateWarnings(client, prepared)) context.stderr.write(`${text}\n`)
  const [services, nodes] = await Promise.all([stackServices(client, stack), client.json<NodeJson[]>('GET', '/nodes')])
  for (const text of portWarnings(services, nodes)) context.stderr.write(`${text}\n`)
  const lines = (await addressRows(client, services)).map((row) => row.join('\t'))
  if (lines.length > 0) context.stdout.write(`\n${alignColumns(lines.join('\n'), LISTING).replace(/ +$/gm, '')}\n`)
}

/** The flags of the `stack deploy` that `up` stands for. Like Compose, it builds, and asks no registry about an unchanged image. */
function deployFlags(given: Flags): Flags {
  const values = new Map<string, readonly string[]>([
    ['build', [String(!given.on('dry-run'))]],
    ['resolve-image', ['changed']],
  ])
  for (const name of given.names()) values.set(name, given.list(name))
  return new Flags(values)
}

function servicesWith(
  stack: string,
  { services }: ComposeModel,
  has: (service: ServiceModel) => boolean,
): readonly string[] {
  return [...services].flatMap(([key, service]) => (has(service) ? scopedName(stack, key) : []))
}

/** A dry run plans the services in `unbuilt` with the images that they have. */
function withDeployedImages(
  desired: DesiredStack,
  unbuilt: readonly string[],
  current: readonly ServiceSpec[],
): DesiredStack {
  const services = desired.services.map((service) => {
    const { Name = '', Labels, TaskTemplate: task } = service.Spec
    if (!unbuilt.includes(Name)) return service
    const before = current.find((spec) => spec.Name === Name)?.TaskTemplate
    const Image =
      before?.ContainerSpec?.Image ??
      builtImageName({ repository: task?.ContainerSpec?.Image ?? '', fingerprints: [NO_FINGERPRINT] })
    const Platforms = before?.Placement?.Platforms
    const TaskTemplate = {
      ...task,
      ContainerSpec: { ...task?.ContainerSpec, Image },
      Placement: { ...task?.Placement, ...(Platforms && { Platforms }) },
    }
    return { ...service, Spec: { ...service.Spec, Labels: { ...Labels, [STACK_IMAGE_LABEL]: Image }, TaskTemplate } }
  })
  return { ...desired, services }
}

/** As in Compose, services that the files no longer have stay, because they may belong to a profile. */
function orphanWarnings(stack: string, { services }: ComposeModel, current: readonly ServiceSpec[]): readonly string[] {
  const wanted = new Set([...services.keys()].map((key) => scopedName(stack, key)))
  const names = current.map(({ Name = '' }) => Name).filter((name) => !wanted.has(name) && !isStandInName(name))
  if (names.length === 0) return []
  return [
    `These services are not selected in the project, and keep running: choose their profile with --profile, or remove them with ${PROGRAM} service rm ${names.sort().join(' ')}`,
  ]
}

function travellingMounts(stack: string, paths: readonly MountedPath[]): readonly ProjectMount[] {
  return paths
    .filter(({ kind, found }) => kind === 'files' && found !== 'nothing')
    .flatMap(({ path: source, uses }) =>
      uses.map(({ service, mount: { target = '', read_only: isReadOnly = false } }) => ({
        service: scopedName(stack, service),
        source,
        target,
        isReadOnly,
      })),
    )
}

function dataFolders(stack: string, paths: readonly MountedPath[]): readonly DataFolder[] {
  return paths.flatMap(({ path, volume }) =>
    volume?.folder === path ? { volume: scopedName(stack, volume.name), path } : [],
  )
}

/** The engine mounts a folder inside a volume only if it exists. Compose creates such folders in the project too. */
function createInnerFolders(paths: readonly MountedPath[]): void {
  for (const { path, name, found, volume } of paths) {
    if (found !== 'nothing' || !volume || volume.folder === path || !volume.isNew) continue
    try {
      mkdirSync(path, { recursive: true })
    } catch (error) {
      throw new CliError(`cannot create the mounted folder ${name}: ${errorMessage(error)}. Create it yourself`)
    }
  }
}
