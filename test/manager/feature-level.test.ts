// No manager below the cluster's feature level is ever recorded, in whichever order its arrival and the rise of the level commit.

import t from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import type { Node } from '../../src/api/objects.ts'
import { admitLevel, FeatureLevel } from '../../src/manager/membership/feature-level.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Store } from '../../src/manager/store/store.ts'
import type { Transaction } from '../../src/manager/store/types.ts'
import { aCluster, aNode } from '../support/objects.ts'

const OLD = LEVELS.rbac - 1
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
