// Writes the override file of an export. Nothing in it has a name that the cluster or the project's former containers have, so on the old
// server Compose meets neither the guard nor live data. Pure.

import { resolve } from 'node:path'
import { builtRepository, RESERVED_DOMAIN } from '../../../api/images/built-image.ts'
import { SCHEDULE } from '../../../api/settings/schedules.ts'
import { pathBelow } from '../../../lib/files/local-path.ts'
import { networksOf } from '../../compose/convert-objects.ts'
import { isExternal } from '../../compose/is-external.ts'
import type { FileObjectModel, ServiceModel } from '../../compose/model.ts'
import { isUserDefinedNetwork } from '../../compose/names.ts'
import type { YamlMap, YamlValue } from '../../compose/write-yaml.ts'
import { fileText } from '../compose/config.ts'
import { type ClusterState, deployedService } from './cluster-state.ts'
import type { ImageChoice, SavedImage } from './image-choices.ts'
import { imageRecipe } from './image-recipe.ts'
import type { Layout, PlacedMount } from './layout.ts'
import type { ReadProject } from './read-project.ts'

export interface ExportPlan {
  readonly project: ReadProject
  readonly cluster: ClusterState
  readonly layout: Layout
  readonly images: ReadonlyMap<string, ImageChoice>
  /** the host names under which first replicas have written their data, by the service's key */
  readonly hostnames: ReadonlyMap<string, string>
}

export type ObjectSection = 'secrets' | 'configs'

/** Only the deployed services get this profile. Their own could start others too, such as one that restores a dump. */
export const DEPLOYED_PROFILE = 'exported'
const IDLE_PROFILE = 'not-exported'
/** Stands for `build: !override`, because a tree has no tags. The `target` or `secrets` of the project's build must not apply. */
const REPLACED_BUILD = 'replaced-build'

export function exportedName(stack: string): string {
  return `${stack}-export`
}

export function overrideText(plan: ExportPlan): string {
  const { services } = plan.project.model
  const tree = mapOf({
    services: new Map([...services].map(([key, service]) => [key, serviceOverride(key, service, plan)])),
    networks: networks(plan.project),
    volumes: volumes(plan),
    secrets: objects('secrets', plan),
    configs: objects('configs', plan),
  })
  const text = fileText(exportedName(plan.project.stack), tree, 'yaml', false)
  return text.replaceAll(`\n    ${REPLACED_BUILD}:\n`, '\n    build: !override\n')
}

/** Compose would run a scheduled job at once, and an external service has no image. */
export function isIdle(service: ServiceModel | undefined): boolean {
  if (!service) return false
  return isExternal(service) || service.deploy?.labels?.has(SCHEDULE.expression.label) === true
}

/** Replicas would all get the one folder. */
export function hasOwnData(key: string, { mounts }: Layout): boolean {
  return mounts.some(({ service, origin }) => service === key && origin.kind === 'stored' && origin.isPerReplica)
}

/** The file for the value of a secret or config that has none in the project; undefined if it needs none. */
export function valuePlace(
  section: ObjectSection,
  key: string,
  { external, environment }: FileObjectModel,
  { project, layout }: ExportPlan,
): string | undefined {
  return external || (environment && project.whyMerged) ? `${layout.extra}/${section}/${key}` : undefined
}

function serviceOverride(key: string, service: ServiceModel, plan: ExportPlan): YamlMap {
  const { project, cluster, layout, hostnames } = plan
  const { profiles = [], container_name, depends_on = new Map(), scale, deploy } = service
  const isSingle = hasOwnData(key, layout) && (scale ?? deploy?.replicas ?? 1) > 1
  const isDeployed = deployedService(cluster, key).service !== undefined
  const aliases = [container_name ?? `${project.stack}-${key}-1`]
  const mounts = layout.mounts.filter((one) => one.service === key).flatMap((one) => bindOf(one, project) ?? [])
  const idle = [...depends_on.keys()].filter((other: string) => isIdle(project.model.services.get(other)))
  return mapOf({
    build: plan.images.get(key)?.kind === 'saved' ? undefined : buildKeys(service, project),
    ...imageKeys(key, service, plan),
    container_name: newContainerName(service, plan),
    hostname: hostnames.get(key),
    profiles: isIdle(service) ? [IDLE_PROFILE] : isDeployed && profiles.length > 0 ? [DEPLOYED_PROFILE] : undefined,
    depends_on: new Map(idle.map((other) => [other, mapOf({ condition: 'service_started', required: false })])),
    scale: isSingle && scale !== undefined ? 1 : undefined,
    deploy: isSingle && deploy?.replicas !== undefined ? mapOf({ replicas: 1 }) : undefined,
    networks: new Map(
      [...networksOf(service).keys()]
        .filter((name) => isOwnNetwork(name, project))
        .map((name) => [name, mapOf({ aliases })]),
    ),
    volumes: mounts.length > 0 ? mounts : undefined,
  })
}

function imageKeys(key: string, service: ServiceModel, plan: ExportPlan): Record<string, YamlValue> {
  if (isExternal(service)) return { image: 'external.invalid/none' }
  const choice = plan.images.get(key)
  if (choice?.kind === 'pinned') return { image: choice.image, pull_policy: 'missing' }
  if (choice?.kind !== 'saved') return {}
  // The cluster removes unused images with its own domain. Two builds at once must not have one name.
  const repository = builtRepository(plan.project.stack, key).replace(RESERVED_DOMAIN, 'exported.invalid')
  const build = mapOf({ context: `./${imagePlace(choice, plan)}`, args: imageRecipe(choice.config).args })
  return { [REPLACED_BUILD]: build, image: `${repository}:${shortId(choice)}`, pull_policy: 'never' }
}

/** The folder with the files and the Dockerfile of an image. */
export function imagePlace(image: SavedImage, { layout }: ExportPlan): string {
  return `${layout.extra}/images/${shortId(image)}`
}

function shortId({ id }: SavedImage): string {
  return id.replace('sha256:', '').slice(0, 12)
}

/** Only the merged file has lost the folder from which a context counts. */
function buildKeys({ build }: ServiceModel, { root, whyMerged }: ReadProject): YamlMap | undefined {
  const inside = build && whyMerged ? pathBelow(root, resolve(build.directory, build.context ?? '.')) : undefined
  return inside === undefined ? undefined : mapOf({ context: `./${inside}` })
}

/** Compose's stopped container on the old server still has the name. It must stay if another service finds the container by it. */
function newContainerName(
  { container_name: name }: ServiceModel,
  { project, cluster }: ExportPlan,
): string | undefined {
  const isReferred = [...project.model.services.values()].some(({ network_mode = '', volumes_from = [] }) =>
    [network_mode, ...volumes_from].some((text) => `${text}:`.startsWith(`container:${name}:`)),
  )
  return name && cluster.movedIn.Guards?.length && !isReferred ? exportedName(name) : undefined
}

/** undefined if the project's own mount is right. */
function bindOf({ own, origin, place, target, isReadOnly }: PlacedMount, project: ReadProject): YamlMap | undefined {
  if (place === undefined) return undefined
  if (
    origin.kind === 'local' &&
    !project.whyMerged &&
    own?.written === `./${place}` &&
    origin.path === resolve(project.root, place) &&
    !own.volume
  )
    return undefined
  // An engine labels a volume by itself, but not the folder that takes its place.
  const isLabelled = [...project.model.services.values()].some(({ volumes }) => volumes?.some(({ relabel }) => relabel))
  const selinux = own?.relabel ?? (isLabelled ? 'z' : undefined)
  // Data that has got lost on the way to another machine must not start empty. But Compose labels only a path that it may create.
  const bind = mapOf({ create_host_path: origin.kind !== 'stored' || isLabelled, selinux })
  return mapOf({ type: 'bind', source: `./${place}`, target, read_only: isReadOnly || undefined, bind })
}

export function isOwnNetwork(key: string, { model }: ReadProject): boolean {
  const { external, name } = model.networks.get(key) ?? {}
  return !external || isUserDefinedNetwork(name || key)
}

function networks(project: ReadProject): YamlMap {
  const own = [...project.model.networks].filter(([key]) => isOwnNetwork(key, project))
  return new Map(
    own.map(([key, { external, driver }]) => [
      key,
      mapOf({
        name: `${exportedName(project.stack)}_${key}`,
        external: external ? false : undefined,
        driver: driver === 'overlay' ? 'bridge' : undefined,
      }),
    ]),
  )
}

/** A volume whose data is in the folder is mounted no more, but Compose may still look for it. */
function volumes({ project, layout }: ExportPlan): YamlMap {
  const isForeign = (key: string): boolean =>
    layout.mounts.some(({ own, origin }) => own?.source === key && origin.kind === 'foreign')
  const named = [...project.model.volumes].filter(([key, { name, external }]) => (name || external) && !isForeign(key))
  return new Map(named.map(([key]) => [key, mapOf({ name: `${exportedName(project.stack)}_${key}`, external: false })]))
}

function objects(section: ObjectSection, plan: ExportPlan): YamlMap {
  const entries = [...plan.project.model[section]].flatMap(([key, object]): readonly [string, YamlMap][] => {
    const place = valuePlace(section, key, object, plan) ?? plan.layout.files.get(object.file ?? '')
    return place ? [[key, mapOf({ file: `./${place}`, external: object.external ? false : undefined })]] : []
  })
  return new Map(entries)
}

/** Without the keys that say nothing. */
function mapOf(fields: Readonly<Record<string, YamlValue | undefined>>): YamlMap {
  return new Map(
    Object.entries(fields).flatMap(([key, value]) =>
      value === undefined || (value instanceof Map && value.size === 0) ? [] : [[key, value] as const],
    ),
  )
}
