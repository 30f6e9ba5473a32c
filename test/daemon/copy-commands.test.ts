// `stack promote`, `down --volumes` and the change of a copy, as users of the API.

import { join } from 'node:path'
import t, { type Test } from 'tap'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { storingCopy } from '../../src/manager/store/stack-record.ts'
import { copyOf } from '../../src/manager/tasks/stack-copies.ts'
import { aCopy } from '../support/a-copy.ts'
import { rbacApi } from '../support/rbac-api.ts'

/** "staging" is a copy of "shop", and both have a scheduled job. Ann deploys both, and Bob only the copy. */
async function start(t: Test) {
  const api = await rbacApi(t)
  const { store } = api.cluster
  const state = api.cluster.state()
  if (state.kind === 'manager') await state.proposer.propose(storingCopy(store, 'staging', aCopy(), 'mark', 0))
  for (const stack of ['shop', 'staging']) {
    const Labels = { [STACK_LABEL]: stack, 'io.swarmctl.schedule': '0 3 * * *' }
    const network = { Name: `${stack}_default`, Driver: 'overlay', Labels: { [STACK_LABEL]: stack } }
    await api.admin.ask('POST', '/networks/create', { body: network })
    const body = {
      Name: `${stack}_mail`,
      Labels,
      Mode: { ReplicatedJob: {} },
      TaskTemplate: { ContainerSpec: { Image: 'x' }, Networks: [{ Target: network.Name }] },
    }
    await api.admin.ask('POST', '/services/create', { body })
  }
  const ann = await api.user('ann', { role: 'deployer', stacks: ['shop', 'staging'] })
  const bob = await api.user('bob', { role: 'deployer', stacks: ['staging'] })
  return { store, admin: api.admin, ann, bob }
}

t.test('only a deployer of both stacks opens, closes and promotes a copy, and the audit log has it', async (t) => {
  const { store, admin, ann, bob } = await start(t)
  const update = (AllowsOutside: boolean) =>
    ['POST', '/swarmd/stacks/staging/copy/update', { body: { AllowsOutside } }] as const
  t.equal((await bob.ask(...update(true))).status, 403)
  for (const allows of [true, false]) {
    t.equal((await ann.ask(...update(allows))).status, 204)
    t.equal(copyOf(store, 'staging')?.AllowsOutside, allows)
  }
  for (const group of ['job', 'service'])
    t.match((await bob.swarmctl(group, 'ls')).stdout, /staging_mail.*paused: copy of shop/)
  t.match(await bob.swarmctl('status'), { code: 0, stdout: /staging is a copy of shop/ })
  t.match(await bob.swarmctl('stack', 'promote', 'staging'), { code: 1, stderr: /shop, which is not one of yours/ })
  t.match(await ann.swarmctl('stack', 'promote', 'staging'), { code: 0, stdout: /staging is an ordinary stack now/ })
  t.equal(copyOf(store, 'staging'), undefined)
  t.match((await admin.swarmctl('audit')).stdout, /ann.*done.*stack promote staging \(a copy of shop\)/)
})

t.test('down --volumes refuses a stack that is no copy, and plain down keeps the mark', async (t) => {
  const { store, ann } = await start(t)
  t.match(await ann.swarmctl('down', '-p', 'shop', '-v'), {
    code: 1,
    stderr: /no copy named shop, so nothing is removed(?!.*compose)/,
  })
  t.match(await ann.swarmctl('down', '-p', 'staging'), { code: 0 })
  t.same([store.list('service').map(({ spec }) => spec.Name), copyOf(store, 'staging')], [['shop_mail'], aCopy()])
})

t.test('up says that a copy may reach the outside only when it may', async (t) => {
  const { ann, bob } = await start(t)
  const file = join(t.testdir({ 'compose.yaml': 'services: {web: {image: x}}' }), 'compose.yaml')
  const up = ['up', '-d', '--resolve-image', 'never', '-f', file, '-p', 'staging', '--allow-outside']
  const refused = await bob.swarmctl(...up)
  t.match(refused, { code: 1, stderr: /shop, which is not one of yours/ })
  t.notMatch(refused.stdout, 'reach')
  t.match(await ann.swarmctl(...up, '--dry-run'), { code: 0, stdout: 'The copy staging would reach' })
  t.match(await ann.swarmctl(...up), { code: 0, stdout: 'The copy staging may reach' })
})

t.test('compose down -v says what it leaves of a copy', async (t) => {
  const { admin } = await start(t)
  const down = (stack: string) => admin.swarmctl('compose', '-p', stack, 'down', '-v')
  t.match(await down('staging'), { code: 0, stderr: /still a copy of shop.*`swarmctl down -p staging --volumes`/ })
  t.notMatch((await down('shop')).stderr, 'copy')
})

t.test("the copy's deployer frees its name with down --volumes or stack rm --volumes", async (t) => {
  for (const words of [
    ['down', '-p', 'staging', '--volumes'],
    ['stack', 'rm', '--volumes', 'staging'],
  ]) {
    const { store, bob } = await start(t)
    t.match(await bob.swarmctl(...words), { code: 0 })
    t.same([store.servicesOfStack('staging'), store.list('stack')], [[], []])
  }
})
