// The changes to project files that a machine's tasks have made, and that its worker has not stored in a volume yet (worker/written/).

import { writtenVolumeLabels, writtenVolumeName } from '../../../src/api/mounts/written-volume.ts'
import type { Task } from '../../../src/api/objects.ts'
import type { Executor } from '../../../src/worker/executor.ts'
import type { SimulatedVolumes } from './simulated-volumes.ts'

type Copies = NonNullable<Executor['taskCopies']>

export class SimulatedTaskCopies implements Copies {
  readonly #volumes: Pick<SimulatedVolumes, 'append'>
  /** by task id; they lie on the disk, and so outlive swarmd */
  readonly #changes = new Map<string, { readonly task: Task; readonly ids: string[] }>()

  constructor(volumes: Pick<SimulatedVolumes, 'append'>) {
    this.#volumes = volumes
  }

  /** The task's program changes a file. */
  change(task: Task, id: string): void {
    this.#changes.set(task.id, { task, ids: [...(this.#changes.get(task.id)?.ids ?? []), id] })
  }

  async look(taskId: string): ReturnType<Copies['look']> {
    const own = this.#changes.get(taskId)
    if (own) {
      const { serviceName, serviceLabels } = own.task
      for (const id of own.ids.splice(0))
        this.#volumes.append(writtenVolumeName(own.task), writtenVolumeLabels(serviceName, serviceLabels), id)
    }
    return { hasWritten: own !== undefined, problem: undefined }
  }

  async flush(): Promise<void> {
    for (const taskId of this.#changes.keys()) await this.look(taskId)
  }

  /** Only `up` asks, and no simulated user runs that. */
  async list(): ReturnType<Copies['list']> {
    return []
  }
}
