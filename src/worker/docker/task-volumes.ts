// Asks the engine which kinds of volumes a task's container gets. The spec alone does not show that.

import { posix } from 'node:path'
import type Docker from 'dockerode'
import { mayBeShared } from '../../api/mounts/data-mounts.ts'
import type { OtherServer } from '../../api/observe/task-cause.ts'
import type { ContainerSpec } from '../../api/spec.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { TASK_ID_LABEL, usesVolumePlugin } from './container-body.ts'
import { declaredVolumes } from './declared-volumes.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import type { InspectedContainer } from './observed.ts'

/** Whether a volume has another driver than `local`. An existing volume keeps its driver, also if the mount names none. */
export async function mountsPluginVolume(
  engine: EngineClient,
  spec: ContainerSpec,
  signal: AbortSignal,
): Promise<boolean> {
  if (usesVolumePlugin(spec)) return true
  for (const { Type, Source } of spec.Mounts ?? []) {
    if (Type !== 'volume' || !Source) continue
    try {
      if ((await engine.docker(signal).getVolume(encodeURIComponent(Source)).inspect()).Driver !== 'local') return true
    } catch (error) {
      if (!isEngineError(error)) throw error
      // A plugin that does not answer may have the volume.
      if (!isEngineError(error, 404)) return true
    }
  }
  return false
}

/** Whether other nodes may reach a volume that the container writes to. A volume that cannot be inspected counts as such. */
export async function writesSharedVolume(engine: EngineClient, { Mounts }: InspectedContainer): Promise<boolean> {
  for (const { Name, RW } of Mounts ?? []) {
    if (!Name || !RW) continue
    try {
      const { Driver, Options } = await engine.docker().getVolume(encodeURIComponent(Name)).inspect()
      if (mayBeShared({ Name: Driver, Options: Options ?? {} })) return true
    } catch (error) {
      if (!isEngineError(error)) throw error
      return true
    }
  }
  return false
}

/** Whether another container runs with one of these volumes writable, by its name or through a bind mount of its folder. */
export async function hasOtherWriter(
  engine: EngineClient,
  { Id, Mounts }: InspectedContainer,
  names: readonly string[],
): Promise<boolean> {
  const own = (Mounts ?? []).filter(({ Name = '' }) => names.includes(Name))
  if (own.length === 0) return false
  const others = (await engine.docker().listContainers()).filter((one) => one.Id !== Id)
  return others.some((other) => own.some((volume) => writesTo(other, volume)))
}

/**
 * See `Databases.plainWriter`. An older container has run beside a task already, as a backup sidecar does. A wait for it would keep the
 * service down for good.
 */
export async function plainWriter(
  docker: Docker,
  containerId: string,
  names: readonly string[],
): Promise<OtherServer | undefined> {
  const all = await docker.listContainers({ all: true })
  const isTask = ({ Labels }: Docker.ContainerInfo): boolean => Labels?.[TASK_ID_LABEL] !== undefined
  for (const volume of all.find(({ Id }) => Id === containerId)?.Mounts ?? []) {
    const { Name = '' } = volume
    const writers = names.includes(Name) ? all.filter((one) => writesTo(one, volume)) : []
    const [plain] = writers.filter((one) => !isTask(one) && ['running', 'paused'].includes(one.State)).sort(newestFirst)
    if (!plain) continue
    const [last] = writers.filter((one) => isTask(one) && one.State !== 'created').sort(newestFirst)
    const { State } = (last && (await docker.getContainer(last.Id).inspect().catch(unlessGone))) ?? {}
    const hasRunBeside = State && plain.Created < Math.floor(parseTime(State.FinishedAt) / 1000)
    if (!hasRunBeside) return { Container: plainName(plain), Volume: Name }
  }
  return undefined
}

/** The other names are links: /other/alias. */
export function plainName({ Id, Names }: Pick<Docker.ContainerInfo, 'Id' | 'Names'>): string {
  return Names?.find((one) => one.lastIndexOf('/') === 0)?.slice(1) ?? Id
}

function newestFirst(a: Docker.ContainerInfo, b: Docker.ContainerInfo): number {
  return b.Created - a.Created
}

function writesTo(
  { Mounts }: Docker.ContainerInfo,
  volume: { readonly Name?: string | undefined; readonly Source: string },
): boolean {
  return (Mounts ?? []).some(
    ({ Name, Source, RW }) =>
      RW && (Name === volume.Name || (volume.Source !== '' && `${Source}/`.startsWith(`${volume.Source}/`))),
  )
}

/** Whether the container gets a volume without a name, from its spec or from its image. Another container would get an empty one. */
export async function hasAnonymousVolume(
  engine: EngineClient,
  { Image = '', Mounts = [] }: ContainerSpec,
): Promise<boolean> {
  if (Mounts.some(({ Type, Source }) => Type === 'volume' && !Source)) return true
  const targets = new Set(Mounts.map(({ Target = '' }) => posix.resolve('/', Target)))
  return (await declaredVolumes(engine.docker(), Image)).some((path) => !targets.has(posix.resolve('/', path)))
}
