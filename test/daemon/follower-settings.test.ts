// A follower refuses settings that a leader of 0.9.0 would store and ignore.

import t from 'tap'
import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import { ask } from '../support/api-client.ts'
import { threeManagers } from '../support/three-managers.ts'

const {
  members: [leader, follower],
} = await threeManagers(t)
const featureLevel = OLDEST_LEVEL
const [cluster, node] = [leader.store.cluster()!, leader.store.get('node', 'm3')!]
await leader.manager.proposer.propose([
  {
    kind: 'update',
    object: { ...node, manager: { ...node.manager!, featureLevel } },
    expectedVersion: node.meta.version,
  },
  { kind: 'update', object: { ...cluster, featureLevel }, expectedVersion: cluster.meta.version },
])
await follower.readIndex()
const post = (path: string, body: object) => ask(follower.socket, 'POST', path, { body })

t.test('a follower refuses a newer setting without asking the leader', async (t) => {
  const plain = {
    Name: 'shop_web',
    Labels: { 'com.docker.stack.namespace': 'shop' },
    TaskTemplate: { ContainerSpec: { Image: 'x' } },
  }
  const Spec = { ...plain, Labels: { ...plain.Labels, [SERVICE.optionalDependencies.label]: 'shop_db' } }
  t.equal((await post('/services/create', plain)).status, 201)
  const forwarded = t.capture(follower, 'requestLeader', follower.requestLeader.bind(follower))
  const refusal = /needs feature level 18/
  t.match((await post('/services/create', { ...Spec, Name: 'other' })).text, refusal)
  t.match((await post('/services/shop_web/update?version=1', Spec)).text, refusal)
  t.match((await post('/swarmd/stacks/shop/plan', { Services: [{ Spec }] })).text, refusal)
  // The records of the refusals go to the leader.
  t.notOk(forwarded().some(({ args: [, { path }] }) => path !== '/forwarded/swarmd/audit'))
})
