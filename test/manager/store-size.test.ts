// The limits of the store's size, on a real manager. They are scaled down where a test would have to fill them.

import t, { type Test } from 'tap'
import { MAX_BACKUP_BYTES } from '../../src/api/kinds/backup-archive.ts'
import { allObjects, OBJECT_KINDS } from '../../src/api/kinds/kinds.ts'
import { LIMITS } from '../../src/api/limits.ts'
import type { Config, StoreObject } from '../../src/api/objects.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { storeSizeProblems } from '../../src/manager/problems/store-size.ts'
import { scopedView } from '../../src/manager/rbac/scoped-view.ts'
import { SIZE_LIMITS, sizeLimited } from '../../src/manager/store/size-limits.ts'
import { Store } from '../../src/manager/store/store.ts'
import type { Change, StoreView } from '../../src/manager/store/types.ts'
import { aConfig, aService } from '../support/objects.ts'
import { listed } from './support/problem-watch.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const KIB = 1024
const SMALL = SIZE_LIMITS.map((limit) => ({ ...limit, maxBytes: limit.maxBytes / KIB }))
const REFUSED = { code: 'RESOURCE_EXHAUSTED' }

const create = (object: StoreObject): Change => ({ kind: 'create', object })
const total = (view: StoreView): number => OBJECT_KINDS.reduce((sum, kind) => sum + view.sizeBytes(kind), 0)

function config(Name: string, Data = 'A'.repeat(20 * KIB), stack = 'shop'): Config {
  return aConfig(Name, { spec: { Name, Data, Labels: { [STACK_LABEL]: stack } } })
}

async function started(t: Test) {
  const c = await SmallCluster.start()
  t.teardown(() => c.stop())
  const proposer = sizeLimited({ propose: (transaction) => c.write(transaction) }, c.store, SMALL)
  return { c, ask: (...changes: readonly Change[]) => proposer.propose(changes) }
}

t.test('the size follows every change, is the same after a snapshot, and is no less than a backup takes', async (t) => {
  const { c } = await started(t)
  await c.create('web', replicatedSpec(5, { Labels: { note: 'ü'.repeat(9_000) } }))
  await c.write([create(config('a'))])
  await c.untilRunning('web', 5)
  await c.setImage('web', 'ok:v2')
  await c.clock.advance(60_000)
  await t.rejects(c.write([create(config('b')), create(config('a'))]), { code: 'EXISTS' })
  const restored = new Store()
  restored.restore(1, structuredClone(allObjects(c.store)))
  t.equal(total(c.store), total(restored))
  const ratio = total(c.store) / Buffer.byteLength(JSON.stringify(allObjects(c.store)))
  t.ok(ratio >= 0.99 && ratio < 1.2, `${ratio}`)
  t.ok(LIMITS.storeBytes < MAX_BACKUP_BYTES)
})

t.test(
  'configs get a warning, then a refusal that simultaneous requests cannot pass, and a removal ends both',
  async (t) => {
    const { c, ask } = await started(t)
    const told = () => storeSizeProblems(c.store, SMALL).map(({ Severity, Summary }) => `${Severity}: ${Summary}`)
    for (let at = 0; at < 9; at++) await ask(create(config(`c${at}`)))
    t.same(told(), [])
    await ask(create(config('c9')))
    t.match(told(), [/^warning: the secrets and configs of the cluster take 20\d KiB of at most 256 KiB$/])
    const results = await Promise.allSettled([...'defgh'].map((name) => ask(create(config(name)))))
    t.equal(results.filter(({ status }) => status === 'fulfilled').length, 2)
    await t.rejects(ask(create(config('x'))), {
      ...REFUSED,
      message: /may take at most 256 KiB.*would add 20 KiB\. Look for/,
    })
    await t.resolves(
      ask(create(aService('web', { spec: { Name: 'web', ...replicatedSpec(2) } }))),
      'services have room',
    )
    for (const id of ['c0', 'c1', 'c2']) await ask({ kind: 'remove', objectKind: 'config', id })
    t.same(told(), [])
    await t.resolves(ask(create(config('x'))))
  },
)

t.test('a store past its limit can be operated and made smaller, and its tasks are restarted', async (t) => {
  const { c, ask } = await started(t)
  await c.create('web', replicatedSpec(3, { Labels: { note: 'x'.repeat(6 * KIB) } }))
  await c.write([create(config('huge', 'A'.repeat(600 * KIB), 'blog')), create(config('own'))])
  await c.untilRunning('web', 3)
  const change = (over: object): Promise<number> => {
    const old = c.service('web')
    const object = { ...old, spec: { ...old.spec, ...over }, previousSpec: old.spec, specVersion: 0 }
    return ask({ kind: 'update', object, expectedVersion: old.meta.version })
  }
  await t.rejects(ask(create(aService('new'))), REFUSED)
  await t.rejects(change({ Mode: { Replicated: { Replicas: 30 } } }), REFUSED)
  await change({ Mode: { Replicated: { Replicas: 2 } } })
  await change({ TaskTemplate: replicatedSpec(0, { image: 'ok:v2' }).TaskTemplate })
  await c.kill(c.running('web')[0]!)
  await c.untilRunning('web', 2, 'ok:v2')
  t.match(storeSizeProblems(c.store, SMALL)[0], { Severity: 'critical', Cause: /largest are config huge \(600 KiB\)/ })
  const seen = JSON.stringify(storeSizeProblems(scopedView(c.store, { role: 'deployer', stacks: ['shop'] }), SMALL))
  t.match(seen, /config own/)
  t.notMatch(seen, /huge/)
  await ask({ kind: 'remove', objectKind: 'config', id: 'huge' })
  await t.resolves(ask(create(aService('new'))))
})

t.test('a service counts with the copies of its spec that its tasks will hold', async (t) => {
  const { ask } = await started(t)
  const large = (replicas: number) =>
    create(aService('web', { spec: { Name: 'web', ...replicatedSpec(replicas, { image: 'x'.repeat(10 * KIB) }) } }))
  await t.rejects(ask(large(50)), REFUSED)
  await t.resolves(ask(large(0)))
})

t.test('a revision counts with the tasks that it will add to its service', async (t) => {
  const { ask } = await started(t)
  const large = (replicas: number) => {
    const spec = { Name: 'web', ...replicatedSpec(replicas, { image: 'x'.repeat(10 * KIB) }) }
    return create({ kind: 'revision', id: 'r', meta: aService('web').meta, stack: 'shop', spec, registryAuth: '' })
  }
  await t.rejects(ask(large(50)), REFUSED)
  await t.resolves(ask(large(0)))
})

t.test('with the real limits, status warns of 150 configs of 1 MB', async (t) => {
  const { c } = await started(t)
  const Data = 'A'.repeat(1_350_000)
  await c.write(Array.from({ length: 150 }, (_, at) => create(config(`c${at}`, Data))))
  t.same(listed(c), ['warning store-full: the secrets and configs of the cluster take 193 MiB of at most 256 MiB'])
})
