// The database servers of a simulated engine.

import { databaseServer } from '../../../src/api/database-server.ts'
import { taskName } from '../../../src/api/objects.ts'
import type { ContainerSpec } from '../../../src/api/spec.ts'
import type { Databases, DataDirectory } from '../../../src/worker/executor.ts'
import { engineDown, type SimulatedEngine } from './simulated-engine.ts'

export function simulatedDatabases(engine: SimulatedEngine): Databases {
  return {
    async directoryOf(containerId) {
      const task = engine.taskAt(containerId)
      return directoryOf(task?.spec.ContainerSpec, task?.serviceName)
    },

    async serversOn({ path }, wanted) {
      await engine.thawed()
      if (!engine.up) throw engineDown()
      const ofTasks = engine.containers().map(({ containerId, taskId, state }) => {
        const task = engine.taskAt(containerId)!
        const directory = directoryOf(task.spec.ContainerSpec, task.serviceName)
        return { containerId, taskId, state, name: taskName(task), directory }
      })
      const plain = [...engine.runByHand].map(([name, spec]) => ({
        containerId: name,
        taskId: undefined,
        state: 'running',
        name,
        directory: directoryOf(spec, undefined),
      }))
      return [...ofTasks, ...plain].flatMap(({ state, directory, ...container }) =>
        state === wanted && directory?.path === path ? { ...container, directory } : [],
      )
    },

    async disable(containerId) {
      if (!engine.runs(containerId)) engine.disabled.add(containerId)
    },
  }
}

function directoryOf(spec: ContainerSpec | undefined, serviceName: string | undefined): DataDirectory | undefined {
  const server = databaseServer(spec)
  if (!server) return undefined
  const { mount, path: subpath, ...doubts } = server
  const { Source: source = '', Target: target = '' } = mount
  return { path: `${source}/${subpath}`, source, target, subpath, volumeLabels: {}, serviceName, ...doubts }
}
