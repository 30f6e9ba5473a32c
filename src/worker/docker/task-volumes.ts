// Asks the engine which kinds of volumes a task's container gets. The spec alone does not show that.

import { posix } from 'node:path'
import { mayBeShared } from '../../api/mounts/data-mounts.ts'
import type { ContainerSpec } from '../../api/spec.ts'
import { usesVolumePlugin } from './container-body.ts'
import { declaredVolumes } from './declared-volumes.ts'
import { isEngineError } from './docker-over.ts'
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
  return others
    .flatMap((one) => one.Mounts ?? [])
    .some(
      ({ Name, Source, RW }) => RW && own.some((one) => one.Name === Name || `${Source}/`.startsWith(`${one.Source}/`)),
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
