// The database servers of a simulated engine.

import { imageDirectory } from '../../../src/api/database/image-directory.ts'
import { databaseRole } from '../../../src/api/database/role.ts'
import { programOf } from '../../../src/api/database/twin.ts'
import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import { databaseVolumeMount, databaseVolumesOf } from '../../../src/api/mounts/database-volumes.ts'
import { unmountedVolumes, withImageVolumes } from '../../../src/api/mounts/image-volumes.ts'
import { isOneShotAssignment } from '../../../src/api/object-facts.ts'
import { type Task, taskName } from '../../../src/api/objects.ts'
import type { ContainerSpec, Labels } from '../../../src/api/spec.ts'
import { DATABASE_VOLUME_LABEL } from '../../../src/api/stacks/project-files.ts'
import type { AssignedTask } from '../../../src/api/worker-task.ts'
import type { Databases, DataDirectory, ServerContainer } from '../../../src/worker/executor.ts'
import { serverOn } from '../../../src/worker/server-on.ts'
import { engineDown, type SimulatedEngine } from './simulated-engine.ts'

const ANONYMOUS = 'anonymous-'

export function simulatedDatabases(engine: SimulatedEngine): Databases {
  return {
    async directoryOf(containerId, labels) {
      const task = engine.taskAt(containerId)
      return directoryOf(task?.spec.ContainerSpec, labels, task?.serviceName)
    },

    async serversOn(own, wanted, labelsOf) {
      await engine.thawed()
      if (!engine.up) throw engineDown()
      const ofTasks = engine.containers().map(({ containerId, taskId, state }) => {
        const task = engine.taskAt(containerId)!
        return { containerId, taskId, state, name: taskName(task), spec: task.spec.ContainerSpec, of: task.serviceName }
      })
      const plain = [...engine.runByHand].map(([name, spec]) => ({
        containerId: name,
        taskId: undefined,
        state: 'running',
        name,
        spec,
        of: undefined,
      }))
      const servers = [...ofTasks, ...plain]
        .filter(({ state }) => state === wanted)
        .map(async ({ containerId, taskId, name, spec, of }): Promise<readonly ServerContainer[]> => {
          const labels = labelsOf(taskId)
          const paths = (spec?.Mounts ?? []).flatMap(({ Source = '', ReadOnly }) => (ReadOnly ? [] : Source))
          const directory = await serverOn(own, {
            labels,
            directory: async () => directoryOf(spec, labels, of),
            writer: async () => ({ program: programOf(spec), paths }),
          })
          return directory ? [{ containerId, taskId, name, directory }] : []
        })
      return (await Promise.all(servers)).flat()
    },

    async plainWriter(_containerId, volumes) {
      const Volume = volumes.find((name) => engine.writtenByHand.has(name))
      return Volume === undefined ? undefined : { Container: 'by-hand', Volume }
    },

    async disable(containerId) {
      if (!engine.runs(containerId)) engine.disabled.add(containerId)
    },

    async keep(task, containerId) {
      if (takeData(engine, engine.taskAt(containerId), task)) engine.disabled.add(containerId)
    },
  }
}

/** The task as its container has it: with a named volume at each `VOLUME` of the image that is kept, and a new one at the others. */
export function withVolumesOfImage(engine: SimulatedEngine, task: AssignedTask): Task {
  const { imageVolumes } = engine
  const { id, serviceName, serviceLabels, spec, keepsDatabase } = task
  const { ContainerSpec: container } = spec
  if (!container || imageVolumes.size === 0) return task
  const image = { Volumes: Object.fromEntries([...imageVolumes].map((path) => [path, {}])) }
  const keeps = keepsDatabase || databaseVolumesOf(container).length > 0
  const kept = keeps ? imageDirectory(container, serviceLabels, image, isOneShotAssignment(task)).kept : []
  const mounts = unmountedVolumes(container, serviceLabels, [...imageVolumes]).map((Target) =>
    kept.includes(Target)
      ? databaseVolumeMount(serviceName, serviceLabels, Target)
      : ({ Type: 'volume', Source: `${ANONYMOUS}${id}`, Target } as const),
  )
  const mounted = { ...task, spec: { ...spec, ContainerSpec: withImageVolumes(container, mounts) } }
  const earlier = engine.containers().map(({ containerId }) => engine.taskAt(containerId)!)
  const last = earlier.findLast((one) => one.serviceId === task.serviceId && one.slot === task.slot && one.id !== id)
  takeData(engine, task.hasRunElsewhere ? undefined : last, mounted)
  return mounted
}

/** Gives the task's named volume the files of the container's anonymous one. Returns whether there are both. */
function takeData(engine: SimulatedEngine, container: Task | undefined, task: Task): boolean {
  const from = container && dataMounts(container).find(({ name }) => name.startsWith(ANONYMOUS))
  const to = dataMounts(task).find(({ labels }) => DATABASE_VOLUME_LABEL in labels)
  if (from && to) engine.moveFiles(from.name, to)
  return Boolean(from && to)
}

function directoryOf(
  spec: ContainerSpec | undefined,
  labels: Labels | undefined,
  serviceName: string | undefined,
): DataDirectory | undefined {
  const role = databaseRole(spec, labels)
  if (!role?.place) return undefined
  const { mount, path: subpath } = role.place
  const { Source: source = '', Target: target = '' } = mount
  const path = subpath ? `${source}/${subpath}` : source
  return { ...role, path, source, target, subpath, volumeLabels: {}, serviceName, program: programOf(spec) }
}
