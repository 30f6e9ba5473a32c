// The access labels of older versions become admin users.

import t from 'tap'
import { ADMIN } from '../../src/api/rbac/rights.ts'
import type { Labels } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { AccessConversion } from '../../src/manager/membership/access-conversion.ts'
import { forcedChanges } from '../../src/manager/membership/forced-cluster.ts'
import { rightsOf } from '../../src/manager/rbac/rights-of.ts'
import { newUser } from '../../src/manager/rbac/users.ts'
import { Store } from '../../src/manager/store/store.ts'
import type { Transaction } from '../../src/manager/store/types.ts'
import { rootDigest } from '../../src/manager/trust/join-token.ts'
import { aCluster } from '../support/objects.ts'

const random = new SeededRandom(1)
const nowMs = Date.parse('2026-01-01T00:00:00Z')
const certificate = {
  serial: '0A',
  root: rootDigest(aCluster().rootCa.certPem),
  until: '2026-02-01T00:00:00Z',
  addresses: ['tcp://a:1', 'tcp://b:1'],
}
const labelOf = (name: string, root = certificate.root): Labels => ({
  [`io.swarmctl-access.${name}`]: `serial=0A,root=${root},until=${certificate.until},address=tcp://a:1,others=tcp://b:1`,
})
const labelsFor = (names: readonly string[]): Labels =>
  Object.fromEntries([['site', 'a'], ...names.flatMap((name) => Object.entries(labelOf(name)))])

function apply(store: Store, transaction: Transaction): void {
  const [result] = store.apply(store.index + 1, nowMs, [transaction])
  if (result?.kind === 'refused') throw new Error(result.message)
}

/** The stored level is one from before users. */
function storeWith(Labels: Labels): Store {
  const store = new Store()
  apply(store, [{ kind: 'create', object: aCluster({ featureLevel: 5, spec: { Name: 'default', Labels } }) }])
  return store
}

const due = (store: Store) => new AccessConversion().reconcile(store, 'cluster', { nowMs, random }).transactions
const rights = (store: Store, name: string) =>
  rightsOf(store, { identity: { kind: 'user', name, serial: '0A' } }, nowMs)

t.test('nothing is proposed without access labels', async (t) => {
  t.same(due(storeWith(labelsFor([]))), [])
})

t.test('every access is an admin before, during and after the conversion', async (t) => {
  const names = ['alice', 'Alice', ...Array.from({ length: 250 }, (_, at) => `user${at}`)]
  const store = storeWith({ ...labelsFor(names), 'io.swarmctl-access.broken': 'x' })
  const admins = () => names.filter((name) => rights(store, name).role === 'admin').length
  const counts = [admins()]
  for (let [next] = due(store); next; [next] = due(store)) {
    apply(store, next)
    counts.push(admins())
  }
  t.same(counts, [252, 252, 252, 252])
  t.same(store.cluster()?.spec.Labels, { site: 'a' })
  t.equal(store.count('user'), 252)
  t.has(store.byName('user', 'Alice'), { rights: ADMIN, certificate })
})

t.test('a label never raises a stored user', async (t) => {
  const store = storeWith(labelsFor(['ci']))
  apply(store, [
    { kind: 'create', object: newUser({ name: 'ci', rights: { role: 'viewer' }, certificate }, 'id', nowMs) },
  ])
  t.same(rights(store, 'ci'), { role: 'viewer' })
  for (const transaction of due(store)) apply(store, transaction)
  t.same([rights(store, 'ci'), store.cluster()?.spec.Labels], [{ role: 'viewer' }, { site: 'a' }])
})

t.test('case 37: a forced cluster keeps its accesses and takes no new ones', async (t) => {
  const store = storeWith(labelsFor(['alice']))
  const manager = { raftId: 'r', address: 'a:2377', featureLevel: 9 }
  apply(store, forcedChanges(store, 'node', manager, { Labels: labelsFor(['revoked']) }, random))
  for (const transaction of due(store)) apply(store, transaction)
  t.same(
    store.list('user').map(({ name }) => name),
    ['alice'],
  )
})

t.test('a certificate gives nothing after its end, or after the root was replaced', async (t) => {
  const store = storeWith({ ...labelsFor(['alice']), ...labelOf('bob', 'other') })
  const identity = { kind: 'user', name: 'alice', serial: '0A' } as const
  t.throws(() => rightsOf(store, { identity }, Date.parse(certificate.until)), { message: /expired at/ })
  t.throws(() => rights(store, 'bob'), { message: /another root certificate/ })
})
