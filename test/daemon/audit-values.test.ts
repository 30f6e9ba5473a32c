// The audit log says what a user, a stack or a service has become, and what a refusal was about.

import t from 'tap'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { adminProposer } from '../../src/manager/rbac/guarded-proposer.ts'
import type { Transaction } from '../../src/manager/store/types.ts'
import { aService } from '../support/objects.ts'
import { rbacApi } from '../support/rbac-api.ts'

const api = await rbacApi(t)
const { admin, cluster } = api
const table = async (...words: readonly string[]): Promise<string> => (await admin.swarmctl('audit', ...words)).stdout
const Labels = { 'com.docker.stack.namespace': 'shop' }

t.test('the table has the new values, and names the commands', async (t) => {
  await api.user('ann', { role: 'viewer', stacks: ['shop'] })
  for (const command of [
    'user update --role admin ann',
    'context revoke ann',
    'stack allow shop --port 8080',
    'stack disallow shop --port 8080',
    'service create -d --no-resolve-image --name web x:1',
    'service update -d --no-resolve-image --image x:2 --replicas 3 web',
  ])
    t.match(await admin.swarmctl(...command.split(' ')), { code: 0 }, command)
  const text = await table()
  for (const expected of [
    'create user ann (role=viewer, stacks=shop, logs=false)',
    'context export ann\n',
    'update user ann (role=admin, stacks=*',
    'context revoke ann\n',
    'stack allow shop --port 8080',
    'stack disallow shop --port 8080',
    'update service web (Image=x:2, Replicas=3',
  ])
    t.match(text, expected)
})

t.test('a refusal names its service', async (t) => {
  const dev = await api.user('dev', { role: 'deployer', stacks: ['shop'] })
  const eve = await api.user('eve', { role: 'viewer', stacks: ['shop'] })
  const Spec = { Name: 'shop_db', Labels, TaskTemplate: { ContainerSpec: { Image: 'x' } } }
  await admin.ask('POST', '/services/create', { body: Spec })
  const wanted = {
    ...Spec,
    Name: 'shop_web',
    TaskTemplate: { ContainerSpec: { Image: 'x', CapabilityAdd: ['CAP_NET_ADMIN'] } },
  }
  const plan = await dev.ask('POST', '/swarmd/stacks/shop/plan', { body: { Services: [{ Spec: wanted }] } })
  t.equal(plan.status, 403, plan.text)
  await eve.swarmctl('service', 'scale', '-d', 'shop_db=2')
  await eve.ask('POST', '/containers/shop_db.1/exec', { body: { Cmd: ['sh'] } })
  await admin.ask('POST', '/swarm/init', { body: { ForceNewCluster: true, ListenAddr: ':bad:' } })
  let text = ''
  while (!text.includes('/swarm/init')) text = await table()
  t.match(text, 'POST /swarm/init --force-new-cluster')
  t.match(text, /shop +POST \S+plan \(service shop_web\): privileges/)
  t.match(text, /shop +POST \S+update \(service shop_db\): role/)
  t.match(text, /shop +POST \S+exec/)
})

t.test('the write of an admin fails if his user changes while it is in flight', async (t) => {
  const boss = await api.user('boss', { role: 'admin' })
  const state = cluster.state()
  if (state.kind !== 'manager') throw new Error('no manager')
  const serial = cluster.store.byName('user', 'boss')?.certificate?.serial ?? ''
  const caller = { identity: { kind: 'user', name: 'boss', serial }, from: '', node: '' } as const
  const propose = async (transaction: Transaction): Promise<number> => {
    t.match(await boss.swarmctl('user', 'update', '--role', 'viewer', '--all-stacks', 'boss'), { code: 0 })
    return state.proposer.propose(transaction)
  }
  const proposer = adminProposer({ propose }, cluster.store, caller, new SystemClock())
  const creation: Transaction = [{ kind: 'create', object: aService('late') }]
  await t.rejects(proposer.propose(creation))
  await t.rejects(proposer.propose(creation), { code: 'FORBIDDEN' })
  t.equal(cluster.store.get('service', 'late'), undefined)
})
