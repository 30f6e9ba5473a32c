// No manager below the cluster's feature level is ever recorded, in whichever order its arrival and the rise of the level commit.

import t from 'tap'
import { PIN_LABEL, ROLLOUT_LABEL } from '../../src/api/cluster/rollout.ts'
import { OLDEST_LEVEL, requireLevel } from '../../src/api/feature-levels.ts'
import type { Node } from '../../src/api/objects.ts'
import { settingsAndAccesses } from '../../src/api/settings/cluster-settings.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { admitLevel, FeatureLevel } from '../../src/manager/membership/feature-level.ts'
import { forcedChanges } from '../../src/manager/membership/forced-cluster.ts'
import { rolloutHints } from '../../src/manager/problems/rollout-hints.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Store } from '../../src/manager/store/store.ts'
import { type StoreEvent, type Transaction, updateTo } from '../../src/manager/store/types.ts'
import { aCluster, aNode } from '../support/objects.ts'

const OLD = OLDEST_LEVEL
const record = (id: string, featureLevel: number): Node['manager'] => ({ raftId: id, address: id, featureLevel })

for (const [how, manager] of [
  ['joins', undefined],
  ['returns after a downgrade', record('m2', OWN_FEATURE_LEVEL)],
] as const) {
  const race = () => {
    const store = new Store()
    const leader = aNode('m1', { role: 'manager', manager: record('m1', OWN_FEATURE_LEVEL) })
    const other = aNode('m2', { role: 'manager', manager })
    store.restore(1, [aCluster({ featureLevel: OLD }), leader, other])
    const [raise = []] = new FeatureLevel().reconcile(store).transactions
    const object = { ...other, manager: record('m2', OLD) }
    const arrive: Transaction = [{ kind: 'update', object, expectedVersion: 0 }, ...admitLevel(store, OLD)]
    return { store, raise, arrive }
  }

  t.test(`an older manager that ${how} just before the level rises keeps it down`, async (t) => {
    const { store, raise, arrive } = race()
    t.match(store.apply(2, 0, [arrive, raise]), [{ kind: 'applied' }, { code: 'OUT_OF_SEQUENCE' }])
    t.same(new FeatureLevel().reconcile(store).transactions, [])
  })

  t.test(`an older manager that ${how} just after the level has risen is refused`, async (t) => {
    const { store, raise, arrive } = race()
    t.match(store.apply(2, 0, [raise, arrive]), [{ kind: 'applied' }, { code: 'OUT_OF_SEQUENCE' }])
    t.throws(() => admitLevel(store, OLD), { code: 'FEATURE_LEVEL', message: /upgrade swarmd on this node/ })
  })
}

function upgraded(Labels: Readonly<Record<string, string>>, featureLevel = OLD): Store {
  const store = new Store()
  const manager = aNode('m1', { role: 'manager', manager: record('m1', OWN_FEATURE_LEVEL) })
  const cluster = aCluster({ featureLevel })
  store.restore(1, [{ ...cluster, spec: { ...cluster.spec, Labels } }, manager])
  return store
}

t.test('the level rises only when the pin ends', async (t) => {
  const store = upgraded({ [PIN_LABEL]: '1' })
  const controller = new FeatureLevel()
  t.same(controller.reconcile(store).transactions, [])
  t.doesNotThrow(() => admitLevel(store, OLD), 'the old version may return')
  const pinned = store.cluster()!
  const finished = { ...pinned, spec: { ...pinned.spec, Labels: {} } }
  store.apply(2, 0, [[updateTo(finished)]])
  t.same(controller.affected({ objectKind: 'cluster', old: pinned, new: finished } as StoreEvent), ['cluster'])
  store.apply(3, 0, controller.reconcile(store).transactions)
  t.equal(store.cluster()?.featureLevel, OWN_FEATURE_LEVEL)
})

t.test('a forced cluster keeps a pinned level at the oldest one, and raises any other', async (t) => {
  const levels = [{ [PIN_LABEL]: '1' }, {}].map((labels) => {
    const store = upgraded(labels, 11)
    store.apply(2, 0, [forcedChanges(store, 'm1', record('m1', OWN_FEATURE_LEVEL)!, {}, new SeededRandom(1))])
    return [store.cluster()?.featureLevel, store.get('node', 'm1')?.manager?.featureLevel]
  })
  t.same(levels, [
    [OLD, OWN_FEATURE_LEVEL],
    [OWN_FEATURE_LEVEL, OWN_FEATURE_LEVEL],
  ])
})

t.test('status names a rollback that has not ended, and offers --finish only without one', async (t) => {
  const turn = { nodeId: 'm1', bootId: '' }
  const rollback = JSON.stringify({ kind: 'rollback', runId: '', startedAt: '', tolerated: {}, doneNodeIds: [], turn })
  const hints = (labels: Record<string, string>): readonly string[] =>
    rolloutHints(upgraded({ [PIN_LABEL]: '1', ...labels })).map(({ Summary, Command }) => `${Summary}: ${Command}`)
  t.same(hints({}), [`an upgrade pins the feature level at ${OLD}: swarmctl cluster upgrade --finish`])
  t.same(hints({ [ROLLOUT_LABEL]: rollback }), [
    'the rollback of the nodes has not ended; it is at node m1: swarmctl cluster upgrade --rollback',
  ])
})

t.test('a spec without labels keeps the pin', async (t) => {
  t.same(settingsAndAccesses({ [PIN_LABEL]: '1', team: 'a' }), { [PIN_LABEL]: '1' })
})

t.test('the refusal of a newer feature names the command that ends the pin', async (t) => {
  const refuse = (labels: Record<string, string>) => () =>
    requireLevel(upgraded(labels).cluster(), OWN_FEATURE_LEVEL, 'a feature')
  t.throws(refuse({ [PIN_LABEL]: '1' }), { message: /swarmctl cluster upgrade --finish/ })
  t.throws(refuse({}), { message: /upgrade swarmd on every manager first, and start any manager that is down$/ })
})
