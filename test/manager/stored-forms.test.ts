// The store shows stored objects in their current form, but hashes and writes them like a manager of 0.9.0.

import { createHash } from 'node:crypto'
import t from 'tap'
import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import { decodeLogin } from '../../src/api/images/registry-login.ts'
import type { StoreObject } from '../../src/api/objects.ts'
import { encode } from '../../src/lib/encoding/codec.ts'
import { silentLog } from '../../src/lib/log.ts'
import { AssignmentSet } from '../../src/manager/dispatcher/assignment-set.ts'
import { Store } from '../../src/manager/store/store.ts'
import { StoreMachine } from '../../src/manager/store/store-machine.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { aCluster, aService, aTask, statusOf, UNSTORED } from '../support/objects.ts'
import { storedBackup } from '../support/stored-file.ts'

const PROGRESS = { id: 'update', specVersion: 1, failedTaskIds: [], totalSlots: 1, lastSlotDoneAt: '' }
const EXCEPTIONS = { networks: [], hosts: [], ports: ['80/tcp'], folders: [], secrets: [], configs: [] }
const SINCE = '2026-01-01T00:00:00.000000000Z'

/** Objects as earlier versions have stored them, and what is added or changed in their current form. */
const CASES: readonly (readonly [string, object, object])[] = [
  ['a low feature level', aCluster({ featureLevel: 4 }), { featureLevel: OLDEST_LEVEL }],
  [
    'logins without padding',
    {
      ...aService('web', { registryAuth: 'e30', previousRegistryAuth: 'bnVsbA' }),
      schedule: { runTemplate: { spec: {}, registryAuth: 'e30' } },
    },
    {
      registryAuth: 'e30=',
      previousRegistryAuth: 'bnVsbA==',
      schedule: { runTemplate: { spec: {}, registryAuth: 'e30=' } },
    },
  ],
  [
    'an update without a failure',
    { ...aService('web'), updateProgress: PROGRESS },
    { updateProgress: { ...PROGRESS, failedSlots: [] } },
  ],
  [
    'a wait without a cause',
    { ...aService('web'), updateProgress: { ...PROGRESS, failedSlots: ['1'], waitsSince: SINCE } },
    { updateProgress: { ...PROGRESS, failedSlots: ['1'], waitsSince: SINCE, waitsFor: 'node' } },
  ],
  [
    'exceptions without volumes',
    { kind: 'stack', id: 'shop', meta: UNSTORED, name: 'shop', exceptions: EXCEPTIONS },
    { exceptions: { ...EXCEPTIONS, volumes: [] } },
  ],
]

/** The hash that a manager which converts nothing has for a state of one object. */
function hashOf(object: object): string {
  return createHash('sha1').update(encode(object)).digest().readBigUInt64LE(0).toString(16).padStart(16, '0')
}

for (const [name, old, changes] of CASES)
  t.test(`${name}: rules see the current form, and the hash is that of the stored one`, async (t) => {
    const object = old as StoreObject
    const store = new Store()
    const check = (loaded: Store, from: string): void => {
      const current = loaded.get(object.kind, object.id)!
      const stored = {
        ...object,
        meta: current.meta,
        ...(current.kind === 'service' && { specVersion: current.specVersion }),
      }
      t.same([current, loaded.stateHash()], [{ ...stored, ...changes }, hashOf(stored)], from)
    }
    store.apply(1, 0, [[{ kind: 'create', object }]])
    check(store, 'created by an entry')
    store.apply(2, 0, [[{ kind: 'update', object, expectedVersion: 1 }]])
    check(store, 'updated by an entry')
    const follower = new Store()
    const snapshot = new StoreMachine({ store, log: silentLog }).snapshot()
    await new StoreMachine({ store: follower, log: silentLog }).restore(snapshot)
    check(follower, 'from a snapshot')

    const stale = { kind: 'check', objectKind: object.kind, id: object.id, expectedVersion: 1 } as const
    store.apply(3, 0, [[updateTo({ ...store.get(object.kind, object.id)! }), stale]])
    check(store, 'after a refused transaction')
    store.apply(4, 0, [[updateTo({ ...store.get(object.kind, object.id)! })]])
    t.equal(store.stateHash(), hashOf(store.get(object.kind, object.id)!), 'the next change stores the current form')
  })

t.test('a node gets the logins that 0.2.0 has stored with the padding that an engine needs', async (t) => {
  const { index, objects } = await storedBackup('57b85b2-logins.backup')
  const services = objects.filter((object) => object.kind === 'service')
  for (const { registryAuth } of services) t.not(registryAuth.length % 4, 0, 'stored without padding')
  const store = new Store()
  const tasks = services.map(({ id }) => aTask(`of-${id}`, id, { nodeId: 'n1', status: statusOf('assigned') }))
  store.restore(index, [...objects, ...tasks])
  const { set } = new AssignmentSet('n1', { get: () => undefined }).complete(store)
  const logins = set.flatMap((one) => (one.kind === 'registry-auth' ? one.auth : []))
  for (const login of logins) t.match(login, /^([\w-]{4})*([\w-]{2}==|[\w-]{3}=)?$/)
  t.same(logins.map((login) => decodeLogin(login).password ?? '').toSorted(), ['a?', 'ab:ü', 'ab>'])
})
