// Refuses a task that would mount an existing volume with a driver or options that its user may not use. Checking the spec is not enough:
// the engine mounts a volume with the options that it was created with, whatever the mount says.

import { storageOf } from '../../api/mounts/data-mounts.ts'
import type { Task } from '../../api/objects.ts'
import type { ContainerSpec } from '../../api/spec.ts'
import { taskFailed } from '../executor.ts'
import { unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

/**
 * @param expanded the task's spec with its templates expanded
 * @throws {CodedError} TASK_FAILED if a user with the role `deployer` has named a volume that already exists with a driver or options
 */
export async function requirePlainVolumes(engine: EngineClient, task: Task, expanded: ContainerSpec): Promise<void> {
  for (const [at, { Source = '', VolumeOptions }] of (task.spec.ContainerSpec?.Mounts ?? []).entries()) {
    // A mount that has a driver or options itself is allowed, since only an admin can have set them.
    if (!task.plainVolumes?.includes(Source) || storageOf(VolumeOptions?.DriverConfig) !== 'plain') continue
    const name = expanded.Mounts?.[at]?.Source ?? ''
    if (await hasOptions(engine, name))
      throw taskFailed(
        `the volume ${name} has a driver or options on this node, and a deployer may mount no such volume (rule volume-driver): use another name, or ask an admin to remove it`,
      )
  }
}

async function hasOptions(engine: EngineClient, name: string): Promise<boolean> {
  const volume = await engine.docker().getVolume(encodeURIComponent(name)).inspect().catch(unlessGone)
  return volume !== undefined && storageOf({ Name: volume.Driver, Options: volume.Options ?? {} }) !== 'plain'
}
