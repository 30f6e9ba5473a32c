// Warns about mounts that mean something else on several nodes than on one host. Each warning names its remedy.

import { imageDirectory } from '../../../api/database/image-directory.ts'
import { type BindSource, commonBindSources, isSystemPath } from '../../../api/mounts/bind-sources.ts'
import { writtenMounts } from '../../../api/mounts/data-mounts.ts'
import { SCRATCH, unmountedVolumes } from '../../../api/mounts/image-volumes.ts'
import type { Node } from '../../../api/objects.ts'
import { isRunService } from '../../../api/projects/run-service.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import type { BindSourceStates, Driver, ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL, type StackPlan, type WantedStack } from '../../../api/stacks/stack-plan.ts'
import { copySettings, labelledToStay, VOLUMES_LABEL } from '../../../api/volumes/labels.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { withKept } from '../../../planner/plan-stack.ts'
import { isPlain } from '../../rbac/rules/mount-rules.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeSuitsService } from '../../tasks/constraint.ts'
import { keepsDatabases } from '../../tasks/database-volumes.ts'
import { imageOf, isGlobal, isJob, replicas, serviceKind } from '../../tasks/service-settings.ts'
import { isReadyAndActive } from '../../tasks/slots.ts'
import { nodesWithImage } from './image-volumes.ts'

/** What a node has, as far as it has answered. */
export interface NodeFindings {
  readonly sources: BindSourceStates
  /** the driver of each existing volume, by the volume's name */
  readonly drivers: ReadonlyMap<string, Driver>
  /** the `VOLUME`s of each image that the node has, by the image's name */
  readonly imageVolumes: ReadonlyMap<string, readonly string[]>
}

export interface NodeQuestions {
  readonly node: Node
  readonly paths: readonly string[]
  readonly volumes: readonly string[]
  readonly images: readonly string[]
}

const NAMED_NODES = 3

/**
 * The specs that `authorizePlan` has checked, so that a deployer learns only about paths that its stack may bind. Of several services with
 * one name, it checks just one.
 */
export function authorizedSpecs({ Services }: WantedStack, { Actions }: StackPlan): readonly ServiceSpec[] {
  const byName = groupBy(Services, ({ Spec }) => Spec.Name ?? '')
  const kept = new Map(Actions.filter(({ Kind }) => Kind === 'service').map(({ Name, Kept }) => [Name, Kept]))
  return [...byName].flatMap(([name, namesakes]) =>
    namesakes.length === 1 ? withKept(namesakes[0]!.Spec, kept.get(name)) : [],
  )
}

/** What to ask each node for `mountWarnings`. A source that a node has already reported as present needs no question. */
export function nodeQuestions(
  view: StoreView,
  specs: readonly ServiceSpec[],
  isAdmin: boolean,
): readonly NodeQuestions[] {
  const nodes = view.list('node')
  const named = specs.map((spec) => ({
    spec,
    paths: commonBindSources(spec).map(({ path }) => path),
    volumes: [...wantedDrivers(spec)].flatMap(([name, driver]) => (mayDiffer(view, name, driver) ? name : [])),
    holders: new Set(
      nodesWithImage(
        view,
        spec,
        nodes.filter((node) => canRun(node, spec)),
        isAdmin,
      ),
    ),
  }))
  return nodes.flatMap((node) => {
    const known = node.description.BindSources
    const here = named.filter(({ spec }) => canRun(node, spec))
    const paths = here.flatMap(({ paths }) => paths).filter((path) => known && (known[path] ?? 'missing') === 'missing')
    const volumes = here.flatMap(({ volumes }) => volumes)
    const images = here.flatMap(({ spec, holders }) => (holders.has(node) ? imageOf(spec) : []))
    if (paths.length + volumes.length + images.length === 0) return []
    return { node, paths: [...new Set(paths)], volumes: [...new Set(volumes)], images: [...new Set(images)] }
  })
}

/**
 * @param findings the answers to `nodeQuestions`, by node id
 * @param folders as `WantedStack.Folders`
 */
export function mountWarnings(
  view: StoreView,
  specs: readonly ServiceSpec[],
  findings: ReadonlyMap<string, NodeFindings>,
  folders: readonly string[] = [],
): readonly string[] {
  const warnings = specs.flatMap((spec) => {
    const nodes = view.list('node').filter((node) => canRun(node, spec))
    const sources = commonBindSources(spec)
      .filter(({ path }) => !folders.includes(path))
      .flatMap((source) => missingSource(spec, source, nodes, findings) ?? [])
    const ofService = [
      ...sources,
      ...separateVolumes(spec, nodes),
      ...anonymousVolumes(spec),
      ...volumesOfImage(view, spec, findings),
    ]
    return [...ofService.map((text) => `service ${spec.Name}: ${text}`), ...ignoredOptions(spec, nodes, findings)]
  })
  return [...new Set(warnings)]
}

function canRun(node: Node, spec: ServiceSpec): boolean {
  return isReadyAndActive(node) && nodeSuitsService(node, spec)
}

function namesOf(nodes: readonly Node[]): string {
  const names = nodes.map(({ id, description }) => description.Hostname || id).sort()
  return `${names.length === 1 ? 'node' : 'nodes'} ${someOf(names, NAMED_NODES)}`
}

function missingSource(
  spec: ServiceSpec,
  { path, isCreated }: BindSource,
  nodes: readonly Node[],
  findings: ReadonlyMap<string, NodeFindings>,
): string | undefined {
  const stateOn = ({ id, description }: Node) => findings.get(id)?.sources[path] ?? description.BindSources?.[path]
  const lacking = nodes.filter((node) => stateOn(node) === 'missing')
  if (lacking.length === 0) return undefined
  const fact = `the bind source ${path} does not exist on ${namesOf(lacking)}`
  const constrain = 'limit the service to the other nodes with a placement constraint'
  if (isCreated) {
    const hasData = !isGlobal(spec) && !isSystemPath(path) && nodes.some((node) => stateOn(node) === 'local')
    return hasData ? `${fact}, so a task there starts with an empty folder. Copy it there, or ${constrain}` : undefined
  }
  if (lacking.length === nodes.length)
    return `${fact}, so its tasks wait. Create it, or use a volume or a config instead`
  if (isGlobal(spec)) return `${fact}, so its tasks there wait. Create it there, or ${constrain}`
  return isSystemPath(path) ? undefined : `${fact}, so its tasks do not run there. Create it there, or ${constrain}`
}

function separateVolumes(spec: ServiceSpec, nodes: readonly Node[]): readonly string[] {
  if (nodes.length < 2 || serviceKind(spec) !== 'replicated' || replicas(spec) < 2) return []
  // Whoever has set one of these labels knows that each node has a volume of its own.
  const separate = writtenMounts(spec).filter(
    ({ name, storage, isPerSlot, labels }) =>
      storage === 'plain' &&
      !isPerSlot &&
      !SCRATCH.test(name) &&
      labelledToStay(false, labels, spec.Labels) === undefined &&
      !copySettings(labels).hasOneWriter,
  )
  return separate.map(
    ({ name }) =>
      `its ${replicas(spec)} replicas get a separate volume ${name} on each node. To share the data, run one replica, limit the service to one node, or use a network file system. If that is intended, set the service's label ${VOLUMES_LABEL}=stay`,
  )
}

function anonymousVolumes(spec: ServiceSpec): readonly string[] {
  return (isJob(spec) || isRunService(spec) ? [] : (spec.TaskTemplate?.ContainerSpec?.Mounts ?? []))
    .filter(({ Type = 'volume', Source, ReadOnly }) => Type === 'volume' && !Source && !ReadOnly)
    .filter(({ Target = '', VolumeOptions }) => isPlain(VolumeOptions?.DriverConfig) && !SCRATCH.test(Target))
    .map(
      ({ Target }) =>
        `${Target} is an anonymous volume, so each restart and update begins without its data. Give the volume a name, or use a tmpfs if the data need not last`,
    )
}

/** The `VOLUME`s that each service leaves unmounted, by the service's name. A service whose image no node has shown is left out. */
export function imageVolumesOf(
  specs: readonly ServiceSpec[],
  findings: ReadonlyMap<string, NodeFindings>,
): NonNullable<StackPlan['ImageVolumes']> {
  const entries = specs.flatMap((spec) => {
    const known = [...findings.values()].map(({ imageVolumes }) => imageVolumes.get(imageOf(spec)))
    const declared = known.flatMap((paths) => paths ?? [])
    if (isJob(spec) || !known.some(Boolean)) return []
    return [[spec.Name ?? '', unmountedVolumes(spec.TaskTemplate?.ContainerSpec ?? {}, spec.Labels, declared)] as const]
  })
  return Object.fromEntries(entries)
}

function volumesOfImage(
  view: StoreView,
  spec: ServiceSpec,
  findings: ReadonlyMap<string, NodeFindings>,
): readonly string[] {
  if (spec.Labels?.[SERVICE.imageVolumes.label] !== undefined) return []
  const paths = Object.values(imageVolumesOf([spec], findings)).flat()
  const kept = keepsDatabases(view, { spec }) ? databasePaths(view, spec, paths) : []
  return paths
    .filter((path) => !kept.includes(path))
    .map(
      (path) =>
        `its image keeps ${printable(path)} in an anonymous volume, so each restart and update begins without that data. Mount a named volume there, or a tmpfs if the data need not last`,
    )
}

/** Those of the image's `VOLUME`s that hold a server's directory, as far as the spec or an earlier task shows it. */
function databasePaths(view: StoreView, spec: ServiceSpec, declared: readonly string[]): readonly string[] {
  const Volumes = Object.fromEntries(declared.map((path) => [path, {}]))
  const { kept } = imageDirectory(spec.TaskTemplate?.ContainerSpec ?? {}, spec.Labels ?? {}, { Volumes }, false)
  return [...kept, ...(view.byName('service', spec.Name ?? '')?.databaseVolumes?.paths ?? [])]
}

/** The volumes that the stack defines. An external volume has the options with which its owner has created it. */
function wantedDrivers({ TaskTemplate }: ServiceSpec): ReadonlyMap<string, Driver> {
  const defined = (TaskTemplate?.ContainerSpec?.Mounts ?? []).filter(
    ({ Type = 'volume', Source, VolumeOptions }) =>
      Type === 'volume' && Source && !Source.includes('{{') && VolumeOptions?.Labels?.[STACK_LABEL] !== undefined,
  )
  return new Map(defined.map(({ Source = '', VolumeOptions }) => [Source, VolumeOptions?.DriverConfig ?? {}]))
}

/** A volume that is plain now and was plain before needs no question, which keeps most plans free of requests to nodes. */
function mayDiffer(view: StoreView, name: string, driver: Driver): boolean {
  const stored = view.servicesThatMayMount(name).flatMap(({ spec, previousSpec = {} }) => [spec, previousSpec])
  return (
    !isPlain(driver) ||
    stored.some((spec) => !isPlain(wantedDrivers(spec).get(name))) ||
    view.volumesNamed(name).some(({ storage }) => storage !== 'plain')
  )
}

/** The text names no value of an option, because it may be a password. */
function ignoredOptions(
  spec: ServiceSpec,
  nodes: readonly Node[],
  findings: ReadonlyMap<string, NodeFindings>,
): readonly string[] {
  return [...wantedDrivers(spec)].flatMap(([name, wanted]) => {
    const stale = nodes.filter(({ id }) => differs(wanted, findings.get(id)?.drivers.get(name)))
    if (stale.length === 0) return []
    return `volume ${name}: it exists with another driver or other driver_opts on ${namesOf(stale)}, and keeps them. Give the volume a new name, or save its data and remove it there with \`docker volume rm\``
  })
}

function differs(wanted: Driver, found: Driver | undefined): boolean {
  const options = ({ Options = {} }: Driver): string => JSON.stringify(Object.entries(Options).sort(byKey))
  if (!found || options(wanted).includes('{{')) return false
  // A plugin may have several names, and may report other options than it was given.
  const [isLocal, wasLocal] = [wanted, found].map(({ Name }) => (Name || 'local') === 'local')
  return isLocal !== wasLocal || (isLocal === true && options(wanted) !== options(found))
}

function byKey([a]: readonly [string, string], [b]: readonly [string, string]): number {
  return compareText(a, b)
}
