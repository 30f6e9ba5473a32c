// What `swarmctl cluster upgrade --finish` says.

import t from 'tap'
import { PIN_LABEL } from '../../src/api/cluster/rollout.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { ask } from '../support/api-client.ts'
import { aNode } from '../support/objects.ts'
import { serveApi } from '../support/served-api.ts'
import { swarmctl } from './compose-run.ts'

t.test('--finish names a manager that is away, because its record may keep the level down', async (t) => {
  const { folder, socket, cluster } = await serveApi(t)
  await ask(socket, 'POST', '/swarm/init', { body: { ListenAddr: '127.0.0.1:2377' } })
  const manager = { raftId: 'm2', address: 'm2:2377', featureLevel: 11 }
  cluster.apply([{ kind: 'create', object: aNode('m2', { role: 'manager', manager }) }])
  const finish = async (reachability: 'reachable' | 'unreachable'): Promise<string> => {
    const stored = cluster.store.cluster()!
    cluster.apply([updateTo({ ...stored, spec: { ...stored.spec, Labels: { [PIN_LABEL]: '1' } } })])
    cluster.become({ reachability: () => reachability })
    return (await swarmctl(['cluster', 'upgrade', '--finish'], { HOME: folder, DOCKER_HOST: `unix://${socket}` }))
      .stdout
  }
  t.match(await finish('reachable'), /are on\.\n$/)
  t.match(await finish('unreachable'), /^The upgrade is finished\.\n.*stay off until these managers return: m2\.\n$/)
})
