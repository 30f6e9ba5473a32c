// Decides which volumes `compose down -v` and `rm -v` delete. Compose deletes named and anonymous volumes. It never deletes an external
// one, nor a mounted folder, whose data is in a volume here.

import { isVolumeName } from '../../../api/mounts/data-mounts.ts'
import { validKey } from '../../../api/projects/compose-key.ts'
import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import type { MountSpec } from '../../../api/spec.ts'
import { COMPOSE_PROJECT_LABEL, STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { anonymousVolume, isVolumeInside } from '../../../api/volumes/project-names.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import { readMovedIn } from '../../docker/moved-in.ts'
import type { Flags } from '../../line/flags.ts'
import { clusterVolumes, deployedProject } from '../up/deployed-project.ts'
import { type FoundProject, nearProject } from '../up/find-project.ts'
import { loadProject } from '../up/load-project.ts'
import type { Deployed } from '../up/project-paths.ts'
import type { ProjectService, Selection } from './services.ts'

export type IsDoomed = (volume: VolumeJson) => boolean

/** What the files say about volumes, by their names in the cluster. */
interface FileVolumes {
  /** the named volumes that each active service mounts, by its key */
  readonly named: ReadonlyMap<string, readonly string[]>
  /** the external volumes, and those of mounted folders */
  readonly kept: readonly string[]
}

/** @param names the services that the user has named; a volume that another service shares with them stays */
export async function doomedVolumes(
  context: Context,
  flags: Flags,
  selection: Selection,
  names: readonly string[],
): Promise<IsDoomed> {
  const { stack, project } = selection
  const client = await context.client()
  const deployed = deployedProject(stack, [], await clusterVolumes(client), await readMovedIn(client, stack))
  if (!project) {
    // A file in this folder was not asked for, so it only protects. One that cannot be read may protect too, so it stops the command.
    const near = await nearProject(context, flags)
    return ofDeployedProject(selection, names.length > 0, near ? fileVolumes(near, [], deployed).kept : [])
  }
  const { named } = fileVolumes(project, names, deployed)
  const keys = names.length > 0 ? selection.keys : [...named.keys()]
  const mountedBy = (isChosen: boolean): readonly string[] =>
    [...named].flatMap(([key, own]) => (keys.includes(key) === isChosen ? own : []))
  const [own, shared] = [mountedBy(true), mountedBy(false)]
  const isAnonymous = anonymousOf(stack, keys, selection.services)
  return (volume) => (own.includes(volume.Name) && !shared.includes(volume.Name)) || isAnonymous(volume)
}

/** The name tells also after the service is removed, but only a mount tells if the name is shortened. */
export function anonymousOf(stack: string, keys: readonly string[], deployed: readonly ProjectService[]): IsDoomed {
  const starts = keys.map((key) => scopedName(stack, anonymousVolume(key, '').replace(/\{\{.*/, '')))
  const mounts = deployed
    .filter(({ key }) => keys.includes(key))
    .flatMap(({ key, service }) =>
      mountsOf(service).filter(({ Source, Target = '' }) => Source === scopedName(stack, anonymousVolume(key, Target))),
    )
  return (volume) => starts.some((start) => volume.Name.startsWith(start)) || mounts.some(isMountOf(volume))
}

export function mountsOf({ Spec }: ServiceJson): readonly MountSpec[] {
  return Spec.TaskTemplate?.ContainerSpec?.Mounts ?? []
}

export function isMountOf({ Name }: VolumeJson): (mount: MountSpec) => boolean {
  return ({ Source }) => Source === Name || Source === Name.replace(/\.\d+$/, '.{{.Task.Slot}}')
}

function fileVolumes(project: FoundProject, names: readonly string[], deployed: Deployed): FileVolumes {
  const { name: stack, settings } = project
  const { model, paths } = loadProject(
    { ...project, settings: { ...settings, services: names, skipsEnvFiles: true } },
    deployed,
  )
  const volumeNameOf = (key: string): string => model.volumes.get(key)?.name || scopedName(stack, key)
  const kept = [
    ...[...model.volumes].flatMap(([key, { external }]) => (external ? volumeNameOf(key) : [])),
    ...paths.flatMap(({ volume }) => (volume ? volumeNameOf(volume.name) : [])),
  ]
  const named = [...model.services].map(([key, { volumes: mounts = [] }]): [string, readonly string[]] => [
    validKey(stack, key),
    mounts.flatMap(({ source = '' }) =>
      model.volumes.has(source) && !kept.includes(volumeNameOf(source)) ? volumeNameOf(source) : [],
    ),
  ])
  return { named: new Map(named), kept }
}

/** As in Compose, the labels say which volumes a project has. One of Compose counts only if a task has used it. */
function ofDeployedProject(
  { stack, keys, services, all }: Selection,
  hasNames: boolean,
  kept: readonly string[],
): IsDoomed {
  const isAnonymous = anonymousOf(stack, keys, services)
  const external = all.flatMap(mountsOf).filter(({ VolumeOptions }) => VolumeOptions?.Labels?.[STACK_LABEL] !== stack)
  const selected = services.flatMap(({ service }) => mountsOf(service))
  return (volume) => {
    const { Name, Labels, UsedAt, Source } = volume
    if (isAnonymous(volume)) return true
    const isOwn = Labels[STACK_LABEL] === stack || (Labels[COMPOSE_PROJECT_LABEL] === stack && UsedAt !== '')
    const isFolder =
      isVolumeInside('', Name.slice(stack.length + 1)) || (Source !== undefined && !isVolumeName(Source.Path))
    const isKept = isFolder || kept.includes(Name) || external.some(isMountOf(volume))
    return isOwn && !isKept && (!hasNames || selected.some(isMountOf(volume)))
  }
}
