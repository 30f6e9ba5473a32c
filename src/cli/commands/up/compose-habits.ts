// Gives services two defaults of Compose: time for a slow first start, and persistent data in the `VOLUME`s of their images. Neither
// replaces a task. But every new release runs jobs again, so a deployed service gets them only with its next change, or if it has such
// data. Pure.

import { resolve } from 'node:path/posix'
import { databaseLabel, databaseRole, unmountedDirectory } from '../../../api/database/role.ts'
import { releaseSteps } from '../../../api/hooks/pre-start.ts'
import {
  imageVolumeMount,
  imageVolumePaths,
  unmountedVolumes,
  withImageVolumes,
} from '../../../api/mounts/image-volumes.ts'
import { hasJobMode } from '../../../api/object-facts.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import { VOLUME } from '../../../api/settings/volumes.ts'
import type { Labels, ServiceSpec } from '../../../api/spec.ts'
import { specsEqual } from '../../../api/specs/spec-equality.ts'
import { IMAGE_VOLUME_LABEL } from '../../../api/stacks/project-files.ts'
import type { StackPlan } from '../../../api/stacks/stack-plan.ts'
import { DEFAULT_FIRST_START, hasDefaultFirstStart } from '../../../api/tasks/first-start.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { allowsAnyWriters } from '../../../api/volumes/labels.ts'
import { firstVolumeName, isAnonymousName } from '../../../api/volumes/project-names.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { PROGRAM } from '../../line/program.ts'
import type { CopySite } from '../stack/copy/copy-site.ts'
import { sourceImageVolumes } from '../stack/copy/source-images.ts'
import { type DesiredStack, withSpecs } from '../stack/desired-stack.ts'
import { hasChanges } from '../stack/plan-text.ts'
import type { ComposeContainer } from './installation.ts'

export interface Known {
  readonly stack: string
  /** the deployed services */
  readonly current: readonly ServiceSpec[]
  readonly volumes: readonly VolumeJson[]
  readonly containers: readonly ComposeContainer[]
  /** the volumes of --leave-volume */
  readonly leaving: readonly string[]
  readonly copy?: CopySite | undefined
}

const FIRST_START: Labels = { [SERVICE.firstStart.label]: DEFAULT_FIRST_START }
/** The default's time in other words, so that the cluster sees that the user has stated it. */
const STATED_FIRST_START: Labels = { [SERVICE.firstStart.label]: '10m0s' }
const KEEPS: Labels = { [SERVICE.imageVolumes.label]: 'keep' }

/** Adds what earlier runs of `up` have given the deployed services, so that the plan shows only changes of the files. */
export function withDeployedHabits(
  stack: string,
  desired: DesiredStack,
  current: readonly ServiceSpec[],
): DesiredStack {
  const statingFirstStart = desired.services.flatMap(({ Spec: { Name = '', Labels } }) =>
    hasDefaultFirstStart(Labels) ? Name : [],
  )
  const noted = { ...desired, statingFirstStart }
  const habitual = withSpecs(noted, (given) => {
    const before = current.find(({ Name }) => Name === given.Name)
    const spec = hasDefaultFirstStart(before?.Labels) ? given : withStatedFirstStart(noted, given)
    const has = before?.Labels?.[SERVICE.firstStart.label] !== undefined
    if (!before || !(has || pathsIn(before).length > 0)) return spec
    // A start-first database that was deployed before 0.7.0 lacks the label.
    const isNew = spec.UpdateConfig?.Order === 'start-first' && before.Labels?.[SERVICE.imageVolumes.label] !== 'keep'
    return withHabits(stack, spec, pathsIn(before), !isNew && mayKeepData(desired, spec))
  })
  // A database's directory without a mount may be a `VOLUME` of its image. The next plan refuses it unless this one shows that it is.
  return withSpecs(habitual, (spec) => {
    const directory = unmountedDirectory(spec)
    if (!directory || resolve(directory) === '/') return spec
    return withHabits(stack, spec, [...pathsIn(spec), directory], mayKeepData(desired, spec))
  })
}

/** @param plan of `desired`; the result is `desired` itself if no service gets anything */
export function withPlannedHabits(desired: DesiredStack, plan: StackPlan, known: Known): DesiredStack {
  const { ImageVolumes: ofImages, Actions } = plan
  const next = withSpecs(desired, (spec) => {
    // A node rejects an image that lacks a listed `VOLUME` (api/mounts/moved-image-volumes.ts), so a volume that may be left must not be listed.
    const isLeft = (path: string): boolean => known.leaving.includes(volumeAt(known.stack, spec, path))
    const declared = hasUnclaimedData(spec, plan, known) ? undefined : pathsOf(ofImages, spec)
    const paths = (declared ?? guessedPaths(spec, plan, known)).filter((path) => !isLeft(path))
    const complete = withHabits(known.stack, spec, paths, mayKeepData(desired, spec))
    const isChanged = Actions.some(
      ({ Kind, Name, Action }) => Kind === 'service' && Name === spec.Name && Action !== 'none',
    )
    const isDue = !specsEqual(pathsIn(complete), pathsIn(spec)) && releaseSteps(spec.Labels).length === 0
    return isChanged || isDue || pathsIn(spec).some(isLeft) ? withStatedFirstStart(desired, complete) : spec
  })
  if (specsEqual(next.services, desired.services)) return desired
  return hasChanges(plan)
    ? next
    : { ...next, services: next.services.filter(({ Spec }) => !hasJobMode(Spec)), prune: false }
}

/** The deployed services with the mounts that their tasks have, although their specs do not list them. */
export function withUnlistedVolumes(
  stack: string,
  current: readonly ServiceSpec[],
  plan: StackPlan,
): readonly ServiceSpec[] {
  return current.map((spec) => {
    const paths = pathsOf(plan.UnlistedVolumes, spec)
    return paths ? withHabits(stack, spec, paths, true) : spec
  })
}

/** A running task's anonymous volume becomes a named one only when the task is replaced on the same node. */
export function adoptionWarnings(
  { services }: DesiredStack,
  plan: StackPlan,
  current: readonly ServiceSpec[],
): readonly string[] {
  return services.flatMap(({ Spec }) => {
    const before = current.find(({ Name }) => Name === Spec.Name)
    const isReplaced = plan.Actions.some(({ Kind, Name, Tasks }) => Kind === 'service' && Name === Spec.Name && Tasks)
    if (!before || isReplaced || SERVICE.imageVolumes.label in (before.Labels ?? {})) return []
    return pathsIn(Spec).map(
      (path) =>
        `service ${Spec.Name} keeps the data in ${printable(path)} from its next update on. Before you drain its node, run \`${PROGRAM} service update --force ${Spec.Name}\``,
    )
  })
}

function withStatedFirstStart({ statingFirstStart = [] }: DesiredStack, spec: ServiceSpec): ServiceSpec {
  const isStated = statingFirstStart.includes(spec.Name ?? '')
  return isStated ? { ...spec, Labels: { ...spec.Labels, ...STATED_FIRST_START } } : spec
}

function pathsIn({ TaskTemplate }: ServiceSpec): readonly string[] {
  return imageVolumePaths(TaskTemplate?.ContainerSpec)
}

function pathsOf(byService: StackPlan['ImageVolumes'] = {}, { Name = '' }: ServiceSpec): readonly string[] | undefined {
  return Object.hasOwn(byService, Name) ? byService[Name] : undefined
}

function volumeAt(stack: string, { Name = '' }: ServiceSpec, path: string): string {
  return firstVolumeName(imageVolumeMount(stack, Name, path).Source ?? '')
}

/** Until a node has the image, assume that it has the same `VOLUME`s as its previous version. */
function guessedPaths(spec: ServiceSpec, plan: StackPlan, known: Known): readonly string[] {
  const before = pathsIn(known.current.find(({ Name }) => Name === spec.Name) ?? {})
  const directory = databaseLabel(spec.Labels) ?? 'none'
  // The database label alone is no sign of a `VOLUME`, because it may be mistyped.
  const isOnlyLabelled = (path: string): boolean =>
    directory !== 'none' && path === resolve('/', directory) && !before.includes(path)
  const deployed = [
    ...pathsIn(spec).filter((path) => !isOnlyLabelled(path)),
    ...(pathsOf(plan.UnlistedVolumes, spec) ?? []),
  ]
  // The cluster may also have volumes that the service has left.
  if (deployed.length > 0) return deployed
  const { mounts = [] } = known.containers.find(({ service }) => service === spec.Name) ?? {}
  return [
    ...(known.copy?.isFilling ? sourceImageVolumes(known.copy, spec) : []),
    ...ownVolumes(spec, known).map(({ Labels }) => Labels[IMAGE_VOLUME_LABEL] ?? ''),
    ...mounts.flatMap(({ Name = '', Destination }) => (isAnonymousName(Name) ? Destination : [])),
  ]
}

/** After `up --detach` and `down`, no claim says which volumes the service has used. So its node must judge the image. */
function hasUnclaimedData(spec: ServiceSpec, { Actions }: StackPlan, known: Known): boolean {
  const isNew = Actions.some(
    ({ Kind, Name, Action }) => Kind === 'service' && Name === spec.Name && Action === 'create',
  )
  const own = ownVolumes(spec, known)
  return isNew && own.length > 0 && own.every(({ Slots }) => Slots.length === 0)
}

function ownVolumes(spec: ServiceSpec, { stack, volumes }: Known): readonly VolumeJson[] {
  return volumes.filter(
    ({ Name, Labels: { [IMAGE_VOLUME_LABEL]: path } }) => path && Name === volumeAt(stack, spec, path),
  )
}

function withHabits(stack: string, spec: ServiceSpec, declared: readonly string[], mayKeep: boolean): ServiceSpec {
  if (hasJobMode(spec)) return spec
  const { Name = '', TaskTemplate: { ContainerSpec: container = {} } = {} } = spec
  const labels = { ...FIRST_START, ...(mayKeep && KEEPS), ...spec.Labels }
  const keeps = labels[SERVICE.imageVolumes.label] === 'keep'
  const paths = keeps ? unmountedVolumes(container, labels, declared) : []
  const ContainerSpec = withImageVolumes(
    container,
    paths.map((path) => imageVolumeMount(stack, Name, path)),
  )
  const Labels = { ...(paths.length > 0 && { [VOLUME.volumes.label]: 'stay' }), ...labels }
  return { ...spec, Labels, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec } }
}

/**
 * With start-first, two tasks would write to the volume, but a database is updated stop-first anyway. A migration must not wait for a node
 * because of data that it does not need.
 */
function mayKeepData({ migrations = [] }: DesiredStack, spec: ServiceSpec): boolean {
  const { Name = '', Mode, UpdateConfig, TaskTemplate } = spec
  const isSoleServer =
    !!databaseRole(TaskTemplate?.ContainerSpec, spec.Labels) && !allowsAnyWriters(spec.Labels, undefined)
  const isMigration = migrations.includes(Name)
  return Mode?.Replicated !== undefined && (UpdateConfig?.Order !== 'start-first' || isSoleServer) && !isMigration
}
