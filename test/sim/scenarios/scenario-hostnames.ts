// A project's replica with data has one host name in all its containers, and a project stays on a node whose host name changes.

import { SERVICE } from '../../../src/api/settings/services.ts'
import type { Labels } from '../../../src/api/spec.ts'
import { PROJECT_NODE_LABEL } from '../../../src/api/stacks/project-files.ts'
import { removeService } from '../../../src/manager/control/services/services.ts'
import { KEEPS_HOSTNAME } from '../checks/cluster-hostnames.ts'
import { resolverOf } from '../checks/cluster-names.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import type { Observer } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const STAYS = 'placement'
const OF_COMPOSE = '3f2a9c81d07e'
const OF_UP: Labels = { [SERVICE.firstStart.label]: '10m', [SERVICE.imageVolumes.label]: 'keep' }

export const HOSTNAME_SCENARIOS = {
  async 'kept host name'(stage: Stage): Promise<void> {
    const { cluster, client } = stage
    const Mounts = [{ Type: 'bind', Source: '/srv/mq', Target: '/data' }] as const
    const inOrder = { UpdateConfig: { Order: 'stop-first' }, RollbackConfig: { Order: 'stop-first' } } as const
    const spec = { ...stage.spec('mq', 'good', 1, { ContainerSpec: { Mounts } }), ...inOrder }
    const seen = new Set<string>()
    const expectName = async (when: string): Promise<void> => {
      const isNamed = (): boolean =>
        client.answering('mq').some(({ machine, task: { id, spec, attachments } }) => {
          const resolves = attachments.every(({ networkId, addresses }) =>
            addresses[0]?.startsWith(`${resolverOf(machine)(networkId, OF_COMPOSE).join()}/`),
          )
          return !seen.has(id) && spec.ContainerSpec?.Hostname === OF_COMPOSE && resolves
        })
      await stage.expect(KEEPS_HOSTNAME, `a new task has the name after ${when}`, TIMEOUT_MS, isNamed)
      for (const { task } of client.answering('mq')) seen.add(task.id)
    }
    const former = { [SERVICE.formerHostnames.label]: `${OF_COMPOSE}@1970-01-01T00:00:00Z` }
    await stage.establish({ ...spec, Labels: { ...OF_UP, ...former } })
    await expectName('the move')
    await stage.update('mq', { Labels: OF_UP })
    await stage.updateTo('mq', 'good')
    await stage.succeeds('mq')
    await expectName('an update')
    await stage.crash('mq')
    await expectName('a crash')
    const { id } = stage.service('mq')
    await stage.ask({ text: 'remove mq', perform: (context) => removeService(context, id) })
    await cluster.until(() => stage.view.tasksOfService(id).length === 0, TIMEOUT_MS, 'the tasks of mq are gone')
    await stage.establish({ ...spec, Labels: OF_UP })
    await expectName('down and up')
  },

  async 'swapped host names'(stage: Stage): Promise<void> {
    const { cluster, client } = stage
    const [home, other] = cluster.machines.filter(({ up, files }) => up && files).toReversed()
    if (!home || !other || stage.hasNodeWithout('renamedNodes')) return
    const rename = async (machine: SimMachine, Hostname: string): Promise<void> => {
      const perform = async (): Promise<void> => void Object.assign(machine.engine.description, { Hostname })
      await stage.ask({ text: `call ${machine.host} ${Hostname}`, scope: { kind: 'node' }, perform })
      const isKnown = () => stage.view.get('node', machine.files?.nodeId ?? '')?.description.Hostname === Hostname
      await cluster.until(isKnown, TIMEOUT_MS, `the leader knows the new name of ${machine.host}`)
      await cluster.advance(5_000)
    }
    const Placement = { Constraints: [`node.hostname==${home.host}`] }
    await stage.establish({
      ...stage.spec('db', 'good', 1, { Placement }),
      Labels: { [PROJECT_NODE_LABEL]: home.host },
    })
    const { id } = stage.service('db')
    let mayReplace = false
    const observer: Observer = ({ new: task }) => {
      if (task?.kind !== 'task' || task.serviceId !== id) return
      if (task.nodeId && task.nodeId !== home.files?.nodeId)
        throw new ClusterViolation(STAYS, `${task.id} is on another node`)
      if (!mayReplace && task.desiredState !== 'running') throw new ClusterViolation(STAYS, `${task.id} is stopped`)
    }
    cluster.observers.add(observer)
    await rename(home, other.host)
    await rename(other, home.host)
    await stage.expect(STAYS, 'db answers', TIMEOUT_MS, () => client.answering('db').length === 1)
    mayReplace = true
    await stage.updateTo('db', 'good')
    await stage.succeeds('db')
    await rename(other, other.host)
    await rename(home, home.host)
    cluster.observers.delete(observer)
  },
}
