// The database servers of a simulated engine.

import { databaseRole } from '../../../src/api/database/role.ts'
import { programOf } from '../../../src/api/database/twin.ts'
import { taskName } from '../../../src/api/objects.ts'
import type { ContainerSpec, Labels } from '../../../src/api/spec.ts'
import type { Databases, DataDirectory, ServerContainer } from '../../../src/worker/executor.ts'
import { serverOn } from '../../../src/worker/server-on.ts'
import { engineDown, type SimulatedEngine } from './simulated-engine.ts'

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

    async disable(containerId) {
      if (!engine.runs(containerId)) engine.disabled.add(containerId)
    },
  }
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
