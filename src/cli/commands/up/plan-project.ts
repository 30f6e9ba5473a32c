// Loads a project as Compose does, builds its images, and plans its release. Nothing changes in the cluster.

import { isRunService } from '../../../api/projects/run-service.ts'
import type { MovedIn } from '../../../api/rbac/moved-in.ts'
import type { InfoJson, NodeJson } from '../../../api/responses/docker-json.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { displayImage, withDefaultTag } from '../../../api/validation/image-reference.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { firstVolumeName } from '../../../api/volumes/project-names.ts'
import type { Context } from '../../command.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { type ApiClient, ignoreDaemonError, restrictedRole } from '../../docker/client.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { featureLevel } from '../../docker/feature-level.ts'
import { readMovedIn } from '../../docker/moved-in.ts'
import { registryAuth } from '../../docker/registry-auth.ts'
import { CliError } from '../../line/cli-error.ts'
import { anyOf, Flags } from '../../line/flags.ts'
import { resolveImage } from '../service/image-digest.ts'
import { copyChoice } from '../stack/copy/copy-flags.ts'
import { type CopySite, readCopySite } from '../stack/copy/copy-site.ts'
import { type Prepared, prepareStack, requireManager } from '../stack/deploy.ts'
import { type DesiredStack, withImage, withSpecs } from '../stack/desired-stack.ts'
import { type ProjectMount, withProjectFiles } from '../stack/project-files.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { withDeployedHabits } from './compose-habits.ts'
import { readComposeMounts } from './compose-mounts.ts'
import type { ComposeNetworks } from './compose-networks.ts'
import { type ContainerNames, containerNamesIn, withContainerNames } from './container-names.ts'
import { withPartners } from './copy-partners.ts'
import { clusterVolumes, deployedProject, leaving } from './deployed-project.ts'
import { type FoundProject, findProject } from './find-project.ts'
import { keepingHandMade } from './hand-made-objects.ts'
import { type Installation, readInstallation, runningText, secondRunText, UNREAD_INSTALLATION } from './installation.ts'
import { type LoadedProject, loadWithFolders } from './load-project.ts'
import { neighbourWarnings } from './lost-neighbours.ts'
import { type Exposed, exposedBy, withDeployedLabels } from './moved-labels.ts'
import { nodeOfSource, onNode, projectNode } from './one-node.ts'
import { withOptionalServices } from './optional-services.ts'
import { checkOtherNames } from './other-names.ts'
import { type BuildMode, behindBuilds, planBuilds, waitingBuilds, withDeployedImages } from './project-builds.ts'
import type { MountedPath } from './project-paths.ts'
import { type Pulled, PulledImages } from './pulled-images.ts'
import { withReadableRouteFiles } from './route-files.ts'
import { orphans, orphanWarnings, serviceKeyOf, withDependencies, withScale } from './selection.ts'
import { unhealthyWarnings } from './unhealthy-containers.ts'
import { volumeMounts } from './volume-origins.ts'
import { withDeployedChoices, withWriteFates } from './written-files.ts'

/** What the commands of `swarmctl compose` ask for beyond the flags of `up`. */
export interface ProjectChoice {
  readonly builds: BuildMode
  /** as the user has named them; empty: all */
  readonly services?: readonly string[]
  /** which are deployed: those with their dependencies, those alone, or the dependencies alone */
  readonly extent?: 'both' | 'services' | 'dependencies'
  /** leaves deployed services as they are */
  readonly isOnlyMissing?: boolean
  /** The services are not deployed; a one-off command only uses their specs. */
  readonly isOneOff?: boolean
  /** The plan only finds edits. So it asks no node, and leaves out the services that the files no longer have. */
  readonly isForEdits?: boolean
  /** Plans as if the stack had no other services, so that none of these is in the way. Such a plan must not be deployed. */
  readonly isAlone?: boolean
  readonly scale?: ReadonlyMap<string, number>
}

export interface PlannedProject {
  readonly project: FoundProject
  /** the flags of the equivalent `stack deploy` */
  readonly flags: Flags
  readonly paths: readonly MountedPath[]
  readonly current: readonly ServiceSpec[]
  readonly volumes: readonly VolumeJson[]
  readonly nodes: readonly NodeJson[]
  readonly info: InfoJson
  readonly isAdmin: boolean
  readonly installation: Installation
  readonly movedIn: MovedIn
  /** undefined if the stack is no copy, and does not become one */
  readonly copy: CopySite | undefined
  readonly prepared: Prepared
  readonly pulled: PulledImages
  readonly exposed: Exposed
  readonly containerNames: ContainerNames
  readonly composeNetworks: ComposeNetworks
  /** the services that a dry run has not built */
  readonly skipped: readonly string[]
}

/** A project's files, and the state of the cluster that a plan starts from. */
export interface ProjectState
  extends Pick<PlannedProject, 'project' | 'info' | 'current' | 'nodes' | 'movedIn' | 'copy'> {
  readonly known: readonly VolumeJson[]
  /** undefined for an admin */
  readonly role: string | undefined
  readonly loaded: LoadedProject
}

export async function readProject(
  context: Context,
  given: Flags,
  services?: readonly string[],
  asksNodes = true,
): Promise<ProjectState> {
  const choice = copyChoice(context, given, services)
  const project = await findProject(context, given, services)
  const client = await context.client()
  const info = await requireManager(client)
  const current = (await stackServices(client, project.name)).map(({ Spec }) => Spec)
  const [known, nodes, role, movedIn, copy] = await Promise.all([
    clusterVolumes(client),
    client.json<readonly NodeJson[]>('GET', '/nodes'),
    restrictedRole(client),
    readMovedIn(client, project.name),
    readCopySite(client, project.name, choice),
  ])
  const deployed = leaving(deployedProject(project.name, current, known, movedIn), current, given.list('leave-volume'))
  const loaded = await loadWithFolders(project, copy ? withPartners(deployed, copy) : deployed, async () => {
    const mounts = asksNodes && !copy && role === undefined ? await readComposeMounts(client, project.name, nodes) : []
    return mounts.filter(({ Path }) => !given.list('leave-volume').includes(Path))
  })
  return { project, info, current, known, nodes, role, movedIn, copy, loaded }
}

/**
 * @param state saves reading it again, if the caller has changed nothing since
 * @returns undefined if `choice` leaves no service to deploy
 */
export async function planProject(
  context: Context,
  given: Flags,
  choice: ProjectChoice,
  state?: ProjectState,
): Promise<PlannedProject | undefined> {
  const isDryRun = given.on('dry-run')
  const { project, info, current, known, nodes, role, movedIn, copy, loaded } =
    state ?? (await readProject(context, given, choice.services, !choice.isForEdits))
  const { name: stack, settings } = project
  const client = await context.client()
  if (loaded.model.services.size === 0)
    throw new CliError('no service is selected: add one, or enable one with --profile')
  const isDeployed = (key: string): boolean => current.some(({ Name }) => Name === scopedName(stack, key))
  const selected = selectedKeys(stack, loaded.model, choice).filter((key) => !choice.isOnlyMissing || !isDeployed(key))
  if (selected.length === 0) return undefined
  // Only an admin may list containers, and a refusal would be audited on every `up`. A copy takes nothing from Compose.
  const installation =
    choice.isForEdits || role !== undefined || copy
      ? UNREAD_INSTALLATION
      : await readInstallation(context, stack, !selected.every(isDeployed) || given.on('take-volumes'))
  const isNew = !movedIn.Guards?.length && !known.some(({ Labels }) => Labels[STACK_LABEL] === stack)
  // What a trial under this name has opened must not open the ports that Compose has kept on one server.
  const placesBefore = installation.containers.length > 0 && !movedIn.Guards?.length ? [] : movedIn.PublishOn
  const namesakes =
    current.length === 0 && role === undefined && !copy
      ? await checkOtherNames(context, given, project, installation, isNew)
      : []
  // These come before the refusals, so that the user reads them while Compose still serves.
  const starting = selected.filter((key) => !isDeployed(key)).map((key) => scopedName(stack, key))
  const moving = installation.containers.filter(({ service }) => starting.includes(service))
  for (const text of [
    ...unhealthyWarnings(stack, loaded.model, moving),
    ...(await neighbourWarnings(client, installation.local, { stack, model: loaded.model }, moving)),
  ])
    context.stderr.write(`${text}\n`)
  const onNodes = installation.containers.filter(({ node }) => node !== '')
  const clash =
    secondRunText(
      onNodes,
      current.map(({ Name = '' }) => Name),
    ) ?? runningText(stack, onNodes)
  if (clash && !isDryRun) throw new CliError(`${clash}. Nothing was changed.`)
  if (clash) context.stderr.write(`${clash}\n`)
  const wish = given.changed('node') ? { node: given.text('node'), warnings: [] } : nodeOfSource(copy, current, nodes)
  const level = wish.node ? await featureLevel(client) : 0
  const node = projectNode(wish.node, { stack, current, nodes, level })
  const pulled = new PulledImages(context, info.Swarm?.Cluster?.ID ?? '', stack)
  const remembered = pulled.read()
  const behind = waitingBuilds(stack, loaded.model, remembered, current)
  const builds = await planBuilds(withScale(stack, loaded.model, choice.scale ?? new Map()), {
    ...{ stack, mode: choice.builds, isDryRun, selected, current, behind },
    exists: (image) => imageExists(context, image, role === undefined),
  })
  const { model: readable, unread } = withReadableRouteFiles(stack, builds.model, selected)
  const deploysRoutes = !choice.isForEdits && !choice.isOneOff
  const { model, notes } = await keepingHandMade(client, readable, {
    stack,
    selected,
    current,
    isAdmin: role === undefined,
    deploysRoutes,
    passedOver: movedIn.PassedOver ?? [],
  })
  if (deploysRoutes) for (const text of notes) context.stderr.write(`${text}\n`)
  const exposed = exposedBy(stack, model)
  const containerNames = containerNamesIn(stack, model)
  const isWhole = selected.length === model.services.size
  const isQuiet = !isWhole || given.on('prune') || project.isOn('COMPOSE_IGNORE_ORPHANS')
  const flags = deployFlags(
    withOptionalServices(given, stack, model, selectedKeys(stack, model, { ...choice, extent: 'both' })),
    selected.some((key) => model.services.get(key)?.build),
  )
  const paths = await withWriteFates(client, loaded.paths)
  const prepared = await prepareStack(context, client, flags, {
    stack,
    only: isWhole ? [] : selected,
    files: model,
    isProject: true,
    info,
    readSite: async () => copy,
    warnings: [
      ...loaded.warnings,
      ...builds.warnings,
      ...namesakes,
      ...wish.warnings,
      ...node.warnings,
      ...orphanWarnings(
        isQuiet
          ? []
          : orphans(
              stack,
              model,
              current.filter((spec) => !isRunService(spec)),
            ),
      ),
    ],
    complete: (desired) => {
      const placed = onNode(withDeployedImages(desired, builds.unbuilt, current), node.pin)
      const packed = withProjectFiles(
        withDeployedChoices(stack, placed, paths, current, flags.list('leave-volume')),
        { stack, root: settings.directory },
        travellingMounts(stack, loaded.paths),
      )
      const alwaysResolved = given.changed('resolve-image') ? [] : alwaysPulled(stack, model)
      const migrations = [...loaded.model.services.values()]
        .flatMap(({ depends_on: needed = [] }) => [...needed])
        .flatMap(([key, { condition }]) =>
          condition === 'service_completed_successfully' ? scopedName(stack, key) : [],
        )
      const complete = withDeployedHabits(
        stack,
        {
          ...packed,
          startsEnded: true,
          isProject: true,
          folders: loaded.paths.flatMap(({ folder }) => folder?.Path ?? []),
          alwaysResolved,
          migrations,
          ...(choice.isAlone && { prune: true }),
        },
        current,
      )
      return withPulled(
        withDeployedLabels(withContainerNames(complete, containerNames), current, exposed, placesBefore),
        remembered,
        current,
      )
    },
  }).catch((error: unknown) => {
    // The plan refuses a route whose object the cluster lacks too, but does not know the file.
    const isExplained = error instanceof CliError && unread.length > 0
    throw isExplained ? new CliError([error.message, ...unread].join('\n'), error.exitCode) : error
  })
  for (const text of unread) context.stderr.write(`${text}\n`)
  const built =
    isDryRun || choice.builds === 'always' ? {} : behindBuilds(stack, loaded.model, prepared.desired, current)
  const waiting = Object.entries(built)
    .filter(([name]) => choice.isOneOff || !prepared.desired.services.some(({ Spec }) => Spec.Name === name))
    // --build has built without the flags of an earlier `compose build`.
    .map(([name, build]) => [name, { ...behind[name], ...build, ...(choice.builds === 'asked' && { flags: {} }) }])
  if (waiting.length > 0) pulled.write({ ...remembered, ...Object.fromEntries(waiting) })
  const volumes = await withUnsurveyed(client, stack, known, installation, prepared.desired)
  const facts = { current, volumes, nodes, info, isAdmin: role === undefined, installation, movedIn, copy, exposed }
  const { composeNetworks } = loaded
  return { ...facts, project, flags, paths, prepared, pulled, containerNames, composeNetworks, skipped: builds.skipped }
}

function selectedKeys(
  stack: string,
  model: ComposeModel,
  { services = [], extent = 'both', isForEdits }: ProjectChoice,
): readonly string[] {
  if (services.length === 0) return [...model.services.keys()]
  if (isForEdits) return services.filter((key) => model.services.has(key))
  const named = [...new Set(services.map((name) => serviceKeyOf(stack, model, name)))]
  if (extent === 'services') return named
  return withDependencies(model, named).filter((key) => extent === 'both' || !named.includes(key))
}

/** Like Compose, `up` asks no registry about an unchanged image. */
function deployFlags(given: Flags, builds: boolean): Flags {
  const own = given.names().map((name) => [name, given.list(name)] as const)
  return new Flags(new Map([['resolve-image', ['changed']], ...own, ['build', [String(builds)]]]))
}

function alwaysPulled(stack: string, { services }: ComposeModel): readonly string[] {
  return [...services].flatMap(([key, { pull_policy }]) => (pull_policy === 'always' ? scopedName(stack, key) : []))
}

function withPulled(desired: DesiredStack, pulled: Pulled, current: readonly ServiceSpec[]): DesiredStack {
  const imageOf = (spec: ServiceSpec | undefined): string => spec?.TaskTemplate?.ContainerSpec?.Image ?? ''
  const names = [...(desired.alwaysResolved ?? [])]
  const next = withSpecs(desired, (spec) => {
    const { Name = '' } = spec
    const pull = Object.hasOwn(pulled, Name) ? pulled[Name] : undefined
    const deployed = imageOf(current.find((one) => one.Name === Name))
    if (
      !pull?.image ||
      displayImage(pull.image) !== withDefaultTag(imageOf(spec)) ||
      ![pull.before, ''].includes(deployed)
    )
      return spec
    names.push(Name)
    return withImage(spec, pull.image)
  })
  return { ...next, alwaysResolved: names }
}

async function imageExists(context: Context, image: string, isAdmin: boolean): Promise<boolean> {
  const client = await context.client()
  const request = { headers: CLUSTER_VIEW, filters: { reference: anyOf([withDefaultTag(image)]) } }
  const listed = isAdmin
    ? await client.json<readonly unknown[]>('GET', '/images/json', request).catch(ignoreDaemonError)
    : []
  if (listed?.length) return true
  const options = { query: true, registryAuth: await registryAuth(context, image) }
  const { spec } = await resolveImage(context, client, withImage({}, image), options)
  return spec.TaskTemplate?.ContainerSpec?.Image?.includes('@') === true
}

/** The leader surveys a node every ten minutes, so it may not know a volume that Compose has just written. */
async function withUnsurveyed(
  client: ApiClient,
  stack: string,
  known: readonly VolumeJson[],
  { volumes }: Installation,
  { services }: DesiredStack,
): Promise<readonly VolumeJson[]> {
  const names = new Set(
    services.flatMap(({ Spec }) => volumeMounts(Spec)).map(({ Source = '' }) => firstVolumeName(Source)),
  )
  // After a first `up --detach`, no spec lists the volumes of the images.
  const isUnlisted = (name: string): boolean =>
    name.startsWith(scopedName(stack, 'anon-')) && !known.some(({ Name }) => Name === name)
  const isThere = volumes.some(({ name, node }) => node !== '' && (names.has(name) || isUnlisted(name)))
  return isThere ? await clusterVolumes(client, true) : known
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
