// The database servers of a simulated engine.

import { databaseServer } from '../../../src/api/database-server.ts'
import { taskName } from '../../../src/api/objects.ts'
import type { ContainerSpec } from '../../../src/api/spec.ts'
import type { Databases, DataDirectory } from '../../../src/worker/executor.ts'
import { engineDown, type SimulatedEngine } from './simulated-engine.ts'

export function simulatedDatabases(engine: SimulatedEngine): Databases {
  return {
    directoryOf: async (containerId) => directoryOf(engine.taskAt(containerId)?.spec.ContainerSpec),

    async serversOn({ path }, wanted) {
      await engine.thawed()
      if (!engine.up) throw engineDown()
      const ofTasks = engine.containers().map(({ containerId, taskId, state }) => {
        const task = engine.taskAt(containerId)!
        return { containerId, taskId, state, name: taskName(task), spec: task.spec.ContainerSpec }
      })
      const plain = [...engine.runByHand].map(([name, spec]) => ({
        containerId: name,
        taskId: undefined,
        state: 'running',
        name,
        spec,
      }))
      return [...ofTasks, ...plain].filter(({ state, spec }) => state === wanted && directoryOf(spec)?.path === path)
    },

    async disable(containerId) {
      if (!engine.runs(containerId)) engine.disabled.add(containerId)
    },
  }
}

function directoryOf(spec: ContainerSpec | undefined): DataDirectory | undefined {
  const server = databaseServer(spec)
  if (!server) return undefined
  const { Source: source = '', Target: target = '' } = server.mount
  return { path: `${source}/${server.path}`, source, target, subpath: server.path, volumeLabels: {} }
}
