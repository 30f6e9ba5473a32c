// Where the engine's disk has the tasks' copies of project files, and the volumes with their changes (worker/written/).

import { existsSync } from 'node:fs'
import { join } from 'node:path'
import type Docker from 'dockerode'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { taskFailed } from '../executor.ts'
import type { CopyPlaces } from '../written/task-copies.ts'
import { unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

/** @param nodeId keeps the nodes of one engine apart */
export function copyPlaces(engine: EngineClient, nodeId: string): CopyPlaces {
  const inspect = (name: string): Promise<Docker.VolumeInspectInfo> =>
    engine.docker().getVolume(encodeURIComponent(name)).inspect()
  return {
    async root() {
      const { DockerRootDir: root = '' }: { DockerRootDir?: string } = await engine.docker().info()
      return root && existsSync(join(root, 'volumes')) ? join(root, 'swarmd-task-files', nodeId) : undefined
    },
    async find(name) {
      const volume = await inspect(name).catch(unlessGone)
      return volume && directoryOf(volume)
    },
    async create(Name, Labels) {
      await engine.docker().createVolume({ Name, Labels })
      return directoryOf(await inspect(Name))
    },
  }
}

/** The name alone must not give a task another stack's data. A volume that was restored by hand has no stack. */
function directoryOf({ Name, Driver, Labels, Options, Mountpoint }: Docker.VolumeInspectInfo): string {
  const stack = Labels?.[STACK_LABEL]
  const isPlain = Driver === 'local' && Object.keys(Options ?? {}).length === 0
  if (isPlain && (stack === undefined || Name.startsWith(`${stack}_`))) return Mountpoint
  throw taskFailed(`the volume ${Name} belongs to another stack or has options: remove it on this node`)
}
