// A project's replica with data has one host name in all its containers.

import { SERVICE } from '../../../src/api/settings/services.ts'
import type { Labels } from '../../../src/api/spec.ts'
import { removeService } from '../../../src/manager/control/services/services.ts'
import { KEEPS_HOSTNAME } from '../checks/cluster-hostnames.ts'
import { resolverOf } from '../checks/cluster-names.ts'
import { type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const OF_COMPOSE = '3f2a9c81d07e'
const OF_UP: Labels = { [SERVICE.firstStart.label]: '10m', [SERVICE.imageVolumes.label]: 'keep' }

export const HOSTNAME_SCENARIOS = {
  async 'kept host name'(stage: Stage): Promise<void> {
    if (stage.hasNodeWithout('keptHostNames')) return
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
}
