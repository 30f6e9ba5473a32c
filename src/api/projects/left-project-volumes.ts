// Finds the volumes of `up` that another kind of deployment would replace. The same file means other mounts there: `./data` is the folder,
// which is out of date, and an anonymous volume starts empty. A stack that `up` has never deployed may change its mounts, as in Docker. Pure.

import { imageVolumeMount, isImageVolume, unmountedVolumes, withImageVolumes } from '../mounts/image-volumes.ts'
import { SERVICE } from '../settings/services.ts'
import { VOLUME } from '../settings/volumes.ts'
import type { ServiceSpec } from '../spec.ts'
import { FILLED_FROM_LABEL, IMAGE_VOLUME_LABEL } from '../stacks/project-files.ts'
import { STACK_LABEL } from '../stacks/stack-plan.ts'
import {
  type Place,
  placesOf,
  type Switch,
  switchesAfterDown,
  switchesOf,
  switchSentence,
} from '../volumes/data-places.ts'
import type { VolumeJson } from '../volumes/json.ts'
import { fileVolume, firstVolumeName, folderVolume } from '../volumes/project-names.ts'

type KnownVolume = Pick<VolumeJson, 'Name' | 'Labels'>

/** A user may well name a volume `file-store`, so the volume of a single file is known by its label instead. */
const NAME_FROM_UP = /^(?:dir-|anon-.*\.1$)/

/** For a service that exists. @param folders those that projects have kept from Compose, which count like the volumes of `up` */
export function leftByUpdate(
  before: ServiceSpec,
  spec: ServiceSpec,
  volumes: readonly KnownVolume[],
  folders: readonly string[],
): readonly Switch[] {
  return switchesOf(before, placesOf(withImageVolumesOf(before, spec)), folders).filter(
    ([{ source }]) =>
      folders.includes(source) ||
      hasFromUp(before, source, volumes) ||
      (followsUp(before, spec) && source.startsWith(`${stackOf(spec)}_`)),
  )
}

/** Whether the spec comes from the first deployment of another kind. `up` adds this label, and a change of single settings keeps it. */
export function followsUp(before: ServiceSpec, spec: ServiceSpec): boolean {
  const { label } = SERVICE.firstStart
  return before.Labels?.[label] !== undefined && spec.Labels?.[label] === undefined
}

/** The refusal of a deployment that would replace this data. */
export function leftVolumeText(spec: ServiceSpec, left: Switch): string {
  const [{ kind, source }] = left
  return [
    switchSentence(spec.Name ?? '', left, 'would now get'),
    `That ${kind === 'volume' ? 'volume' : 'mount'} is from \`swarmctl up\`. To keep the data, run in the project's folder: swarmctl up -p ${stackOf(spec)}`,
    `To continue without that data (it is not deleted), run \`swarmctl stack deploy\` once with --leave-volume ${source}`,
  ].join('\n')
}

/**
 * For a service that is new, renamed, or was removed by `down`.
 * @param current the services that the stack has
 * @param folders as for `leftByUpdate`
 */
export function leftByCreation(
  spec: ServiceSpec,
  current: readonly ServiceSpec[],
  volumes: readonly VolumeJson[],
  folders: readonly string[],
): readonly Switch[] {
  const places = placesOf(spec)
  // Whoever runs a service on a folder has chosen it, and whoever mounts the volume knows it.
  const chosen = new Set([...current.flatMap(placesOf).map(({ source }) => source), ...volumes.map(({ Name }) => Name)])
  const unmounted = volumes.filter(({ Name }) => !places.some(({ source }) => source === Name))
  const byName = places
    .filter(({ kind, source }) => kind === 'other' || !chosen.has(source))
    .flatMap((place) =>
      namesUnderUp(spec, place)
        .filter((name) => unmounted.some(({ Name }) => Name === name))
        .map((source): Switch => [{ kind: 'volume', source, isWhole: true }, place]),
    )
  // A task gets the volumes of its image without a mount.
  const mountable = volumes.filter(({ Labels }) => !(IMAGE_VOLUME_LABEL in Labels))
  const all = [...switchesAfterDown(mountable, spec.Name ?? '', places, folders), ...byName]
  const distinct = new Map(all.map((one) => [one[0].source, one]))
  const isWanted = (name: string): boolean => volumes.some(({ Name, IsDisowned }) => Name === name && !IsDisowned)
  return [...distinct.values()].filter(
    ([{ source }]) => folders.includes(source) || (mayBeOfUp(spec, source, volumes) && isWanted(source)),
  )
}

/** Whether the volume looks like one of `up`, but the service has left it or has it from another kind of deployment. */
export function isDisowned(spec: ServiceSpec, volume: KnownVolume): boolean {
  if (SERVICE.firstStart.label in (spec.Labels ?? {})) return false
  return mayBeOfUp(spec, volume.Name, [volume]) && !hasFromUp(spec, volume.Name, [volume])
}

/** Keeps the volumes that `up` has given the image's `VOLUME`s. Without these mounts, a task could start on a node that lacks the data. */
export function withImageVolumesOf(before: ServiceSpec | undefined, spec: ServiceSpec): ServiceSpec {
  const Labels = { [SERVICE.imageVolumes.label]: 'keep', ...spec.Labels }
  const container = spec.TaskTemplate?.ContainerSpec ?? {}
  const mounts = (before?.TaskTemplate?.ContainerSpec?.Mounts ?? [])
    .filter(isImageVolume)
    .filter(({ Target = '' }) => unmountedVolumes(container, Labels, [Target]).length > 0)
  if (mounts.length === 0 || Labels[SERVICE.imageVolumes.label] !== 'keep') return spec
  return { ...spec, Labels, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec: withImageVolumes(container, mounts) } }
}

function stackOf({ Labels }: ServiceSpec): string {
  return Labels?.[STACK_LABEL] ?? ''
}

/** A user may name a volume `dir-data`, so the service must show that `up` has deployed it. */
function hasFromUp(spec: ServiceSpec, name: string, volumes: readonly KnownVolume[]): boolean {
  const { Labels = {}, TaskTemplate } = spec
  const mount = TaskTemplate?.ContainerSpec?.Mounts?.find(({ Source = '' }) => firstVolumeName(Source) === name)
  if (!mount || !mayBeOfUp(spec, name, volumes)) return false
  // Jobs, and services that an earlier version has stored, lack the first label.
  const isOfUp =
    SERVICE.firstStart.label in Labels || (VOLUME.volumes.label in Labels && mount.VolumeOptions?.NoCopy === true)
  return isOfUp || isFilled(name, volumes) || name.startsWith(`${stackOf(spec)}_anon-`)
}

function mayBeOfUp(spec: ServiceSpec, name: string, volumes: readonly KnownVolume[]): boolean {
  const prefix = `${stackOf(spec)}_`
  return (name.startsWith(prefix) && NAME_FROM_UP.test(name.slice(prefix.length))) || isFilled(name, volumes)
}

function isFilled(name: string, volumes: readonly KnownVolume[]): boolean {
  return volumes.some(({ Name, Labels }) => Name === name && FILLED_FROM_LABEL in Labels)
}

/** The volumes that `up` may have made for this place. The project's folder is unknown, so every end of a path counts. */
function namesUnderUp(spec: ServiceSpec, { kind, source, target }: Place): readonly string[] {
  const stack = stackOf(spec)
  const words = kind === 'node' ? source.split('/').filter(Boolean) : []
  const ends = words.map((_, at) => words.slice(at).join('/'))
  return [
    firstVolumeName(imageVolumeMount(stack, spec.Name ?? '', target).Source ?? ''),
    ...ends.flatMap((end) => [`${stack}_${folderVolume(end)}`, `${stack}_${fileVolume(end)}`]),
  ]
}
