// What a follower does for a leader that may be older: it refuses newer settings, and it keeps the records.

import { existsSync, readFileSync } from 'node:fs'
import t from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import { SOCKET_ROLE_LABEL } from '../../src/api/rbac/socket-role.ts'
import { ask } from '../support/api-client.ts'
import { eventually, threeManagers } from '../support/three-managers.ts'

const {
  members: [leader, follower],
} = await threeManagers(t)
const featureLevel = LEVELS.rbac - 1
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
  const Mounts = [{ Type: 'bind', Source: '/var/run/docker.sock', Target: '/s' }]
  const plain = {
    Name: 'shop_web',
    Labels: { 'com.docker.stack.namespace': 'shop' },
    TaskTemplate: { ContainerSpec: { Image: 'x', Mounts } },
  }
  const Spec = { ...plain, Labels: { ...plain.Labels, [SOCKET_ROLE_LABEL]: 'viewer' } }
  t.equal((await post('/services/create', plain)).status, 201)
  const forwarded = t.capture(follower, 'requestLeader', follower.requestLeader.bind(follower))
  const refusal = /needs feature level 9/
  t.match((await post('/services/create', { ...Spec, Name: 'other' })).text, refusal)
  t.match((await post('/services/shop_web/update?version=1', Spec)).text, refusal)
  t.match((await post('/swarmd/stacks/shop/plan', { Services: [{ Spec }] })).text, refusal)
  t.equal(forwarded().length, 0)
})

t.test('a follower writes a forwarded change to its own file', { timeout: 10_000 }, async (t) => {
  t.equal((await post('/secrets/create', { Name: 'key', Data: 'YQ==' })).status, 201)
  const file = (): string => (existsSync(follower.auditFile) ? readFileSync(follower.auditFile, 'utf8') : '')
  await eventually(() => file().includes('POST /secrets/create'))
  t.match(file(), /POST \/secrets\/create.*"Outcome":"done"/)
})
