// A secret or config that a deployment calls external outlives its stack, although it has the stack's label.

import t, { type Test } from 'tap'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { authorizeWanted } from '../../src/manager/rbac/authorize-change.ts'
import { ask } from '../support/api-client.ts'
import { quick, servedProject } from './served-project.ts'

const OK = { exitCode: 0 }
const BOTH = ['shop_key', 'shop_page']
const DEPLOY = 'stack deploy -q --resolve-image never -c FILE'

/** The stack has created both objects. */
async function shop(t: Test) {
  const project = await servedProject(t)
  const { compose, write, store, up } = project
  const declare = (how: 'file' | 'external', isMounted = true): void => {
    const object = (name: string): object => (how === 'file' ? { file: './file' } : { external: true, name })
    compose({
      services: { web: quick(isMounted ? { secrets: ['key'], configs: ['page'] } : {}) },
      secrets: { key: object('shop_key') },
      configs: { page: object('shop_page') },
    })
  }
  write('file', 'one')
  declare('file')
  await up()
  const names = () => [...store.list('secret'), ...store.list('config')].map(({ spec }) => spec.Name ?? '').sort()
  return { ...project, declare, names }
}

for (const [deploy, remove] of [
  [`${DEPLOY} shop`, 'stack rm shop'],
  ['--as ci up -q --resolve-image never -f FILE', '--as ci down -p shop'],
  ['up -q --resolve-image never -f FILE web', 'compose -f FILE down'],
] as const)
  t.test(`they outlive ${remove}, and serve the next deployment`, async (t) => {
    const { declare, run, names } = await shop(t)
    declare('external')
    t.match(await run(deploy), OK)
    t.match(await run(remove), OK)
    t.same(names(), BOTH)
    t.match(await run(deploy), OK)
  })

t.test('they outlive a down that leaves an orphan, and one of their service', async (t) => {
  const { declare, run, up, names } = await shop(t)
  await run(`service create -d --no-resolve-image --name shop_other -l ${STACK_LABEL}=shop ok`)
  declare('external')
  for (const services of ['', 'web']) {
    await up()
    t.match(await run(`compose -f FILE down ${services}`), OK)
    t.same(names(), BOTH)
  }
})

for (const deploy of [`${DEPLOY} --prune shop`, 'up -q --resolve-image never -f FILE --prune'])
  t.test(`they outlive ${deploy}, even if no service and no release uses them`, async (t) => {
    const { declare, run, names, served, store } = await shop(t)
    await run('service rm shop_web')
    await served.pass(120_000)
    declare('external', false)
    t.notMatch((await run('stack plan --prune --resolve-image never -c FILE shop')).said, /^- /m)
    for (const _ of [1, 2]) t.match([await run(deploy), names()], [OK, BOTH])
    const Services = [{ Spec: store.byName('service', 'shop_web')!.spec }]
    const body = { Services, CleanUp: [store.byName('secret', 'shop_key')!.id] }
    t.match(await ask(served.socket, 'POST', '/swarmd/stacks/shop/releases', { body }), { status: 200 })
    t.same(names(), BOTH, 'and the clean-up of another client')
  })

t.test('all versions stay, and go with the stack once its files have their contents again', async (t) => {
  const { declare, run, up, names, write } = await shop(t)
  write('file', 'two')
  await up()
  declare('external')
  await up()
  t.match(await run('stack plan --resolve-image never -c FILE shop'), { said: /^(?![\s\S]*^~ (secret|config))/m })
  await run('stack rm shop')
  t.same(names(), ['shop_key', 'shop_key.2', 'shop_page', 'shop_page.2'])
  declare('file')
  t.match(await up(), OK)
  await run('stack rm shop')
  t.same(names(), [])
})

t.test('a saved plan marks them too', async (t) => {
  const { declare, run, names, served } = await shop(t)
  declare('external')
  await run(`stack plan --resolve-image never -c FILE --out ${served.folder}/plan shop`)
  t.match(await run(`stack deploy -q --plan ${served.folder}/plan`), OK)
  await run('stack rm shop')
  t.same(names(), BOTH)
})

t.test('a deployer may call a secret with a driver external, but not change it otherwise', async (t) => {
  const { compose, run, upAsCi, store } = await servedProject(t)
  await run(`secret create -l ${STACK_LABEL}=shop --driver vault shop_vault`)
  compose({ services: { web: quick() }, secrets: { shop_vault: { external: true } } })
  t.match(await upAsCi(), OK)
  const stored = store.byName('secret', 'shop_vault')!
  const asker = {
    caller: { identity: { kind: 'machine', name: 'local' }, from: 'swarmd.sock', node: 'n1' },
    rights: { role: 'deployer', stacks: ['shop'] },
  } as const
  const spec = { ...stored.spec, Labels: { ...stored.spec.Labels, other: 'label' } }
  t.throws(() => authorizeWanted(store, asker, { kind: 'secret', spec }, stored), /rule secret-driver/)
  t.match(await run('--as ci down -p shop'), OK)
  t.ok(store.byName('secret', 'shop_vault'))
})
