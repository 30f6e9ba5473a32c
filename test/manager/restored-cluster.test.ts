// The cluster that `swarm init --from-backup` creates from a backup.

import { X509Certificate } from 'node:crypto'
import { readFileSync } from 'node:fs'
import t from 'tap'
import { readBackup } from '../../src/api/kinds/backup-archive.ts'
import type { StoreObject } from '../../src/api/objects.ts'
import { openAgeFile } from '../../src/lib/crypto/age-file.ts'
import { createKey, createRequest } from '../../src/lib/crypto/x509.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { compareText } from '../../src/lib/text/compare-text.ts'
import { createCluster } from '../../src/manager/ca/create-cluster.ts'
import { type RestoreOptions, restoredCluster } from '../../src/manager/membership/restored-cluster.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Store } from '../../src/manager/store/store.ts'
import { nodesInDoubt } from '../../src/manager/volumes/records/history.ts'
import { aNode, aRelease, aService, aStepJob } from '../support/objects.ts'
import { storedFile } from '../support/stored-file.ts'

const random = new SeededRandom(1)
const wallMs = Date.parse('2026-06-01T00:00:00Z')
const cluster = createCluster({ wallMs, random, featureLevel: 1 })
const manager = (id: string, number: number) =>
  aNode(id, {
    role: 'manager',
    spec: { Role: 'manager', Labels: { rack: id } },
    number,
    manager: { raftId: `${id}-old`, address: `10.0.0.${number}:2377`, featureLevel: 1 },
  })
const down = aNode('w2', { number: 5, status: { state: 'down', message: '', address: '' } })
const objects: readonly StoreObject[] = [
  cluster,
  manager('m1', 1),
  manager('m2', 2),
  aNode('w1', { number: 3 }),
  down,
  aService('web'),
]

function restore(address: string, over: Partial<RestoreOptions> = {}) {
  const restored = restoredCluster({
    backup: { index: 70, objects },
    requestPem: createRequest({ keyPem: createKey(), subject: { commonName: 'x' } }),
    address,
    host: address.split(':')[0]!,
    availability: 'active',
    awaitNodesMs: 60_000,
    wallMs,
    random,
    ...over,
  })
  const nodes = restored.state.objects.flatMap((object) => (object.kind === 'node' ? [object] : []))
  return { ...restored, nodes }
}

t.test('a new machine becomes a new node and the only manager, and the other nodes get time to return', async (t) => {
  const { nodeId, raftId, certPem, nodes, state } = restore('10.0.0.9:2377')
  t.same(
    nodes.map(({ id, role, spec }) => [id, role, spec.Role]).filter(([, role]) => role === 'manager'),
    [[nodeId, 'manager', 'manager']],
  )
  const own = nodes.find(({ id }) => id === nodeId)
  t.match(own, { number: 6, manager: { raftId, address: '10.0.0.9:2377' }, awaitedUntil: undefined })
  const awaited = nodes.filter(
    ({ awaitedUntil, awaitedMs }) => awaitedUntil === '2026-06-01T00:01:00.000000000Z' && awaitedMs === 60_000,
  )
  t.same(
    awaited.map(({ id }) => id),
    ['m1', 'm2', 'w1'],
    'one that was down already is not',
  )
  t.ok(state.index > 1_000_000, 'no index of the lost managers comes again')
  t.ok(state.objects.every(({ meta }) => meta.version <= state.index))
  const kept = state.objects.find((object) => object.kind === 'cluster')
  t.same(kept?.rootCa, cluster.rootCa, 'root and tokens stay')
  t.ok(new X509Certificate(certPem).verify(new X509Certificate(cluster.rootCa.certPem).publicKey))
  t.match(new X509Certificate(certPem).subject, `O=${cluster.id}`)
})

t.test('a machine with the address of a lost manager takes its place', async (t) => {
  const { nodeId, nodes } = restore('10.0.0.2:2377')
  t.equal(nodeId, 'm2')
  t.equal(nodes.length, 4)
  t.match(
    nodes.find(({ id }) => id === 'm2'),
    { number: 2, role: 'manager', spec: { Labels: { rack: 'm2' } } },
  )
  t.match(
    nodes.find(({ id }) => id === 'm1'),
    { role: 'worker', manager: undefined, spec: { Role: 'worker' } },
  )
})

t.test('a worker that had the address of the new manager is not waited for', async (t) => {
  const { nodes } = restore('127.0.0.1:2377')
  t.strictSame(
    nodes.filter(({ awaitedUntil }) => awaitedUntil !== undefined),
    [],
    'in this backup all have it',
  )
})

t.test('a backup of a newer cluster, or one without the root’s key, is refused', async (t) => {
  const other = (over: object) => objects.map((object) => (object.kind === 'cluster' ? { ...object, ...over } : object))
  const newer = other({ featureLevel: OWN_FEATURE_LEVEL + 1 })
  t.throws(() => restore('10.0.0.9:2377', { backup: { index: 1, objects: newer } }), {
    code: 'FEATURE_LEVEL',
    message: /install a newer version/,
  })
  const external = other({ rootCa: { ...cluster.rootCa, keyPem: '' } })
  t.throws(() => restore('10.0.0.9:2377', { backup: { index: 1, objects: external } }), { code: 'NO_ROOT_KEY' })
})

t.test('a backup of the first format, made by the first version that had backups, can still be restored', async (t) => {
  const sealed = readFileSync(storedFile('3125a0f.backup'))
  const backup = await readBackup(await openAgeFile(sealed, 'correct horse battery staple'))
  t.match(backup.manifest, { format: 1, index: 7, featureLevel: 4 })
  const { nodeId, state } = restore('10.0.0.1:2377', { backup })
  t.equal(nodeId, 'm1')
  t.same(
    state.objects.map(({ kind }) => kind),
    ['cluster', 'node', 'node', 'service', 'task', 'network', 'secret', 'config'],
  )
  const secret = state.objects.find((object) => object.kind === 'secret')
  t.equal(Buffer.from(secret?.spec.Data ?? '', 'base64').toString(), 'opens it')
})

t.test('a backup of version 0.2.0 keeps its volume and its copy, and waits for the nodes that had them', async (t) => {
  const file = readFileSync(storedFile('57b85b2.backup'))
  const { manifest, objects } = await readBackup(await openAgeFile(file, 'kept'))
  const { state, nodes } = restore('10.77.122.11:2377', { backup: { index: manifest.index, objects } })
  const store = new Store()
  store.restore(state.index, state.objects)
  const [volume] = store.volumesNamed('keptdata')
  t.same([state.objects.length, volume], [objects.length, objects.find(({ kind }) => kind === 'volume')])
  t.match(volume, { slots: [{ service: 'db', slot: 1 }] })
  t.equal(volume?.copies?.length, 1)
  t.same(
    nodesInDoubt(store, volume!).toSorted(compareText),
    nodes.map(({ id }) => id),
  )
})

t.test('a restore keeps the history, and ends the releases that would go on', async (t) => {
  const steps = [{ service: 'web', action: 'update', state: 'waiting' }] as const
  const added = [
    aRelease('shop', 1, { state: 'failed', steps }),
    aRelease('shop', 2),
    aRelease('shop', 3, { state: 'running', steps }),
    aRelease('blog', 1, { state: 'failed', steps }),
    aRelease('wiki', 1, { state: 'failed' }),
    aService('hook', { preStartOf: aStepJob('web', 'shop3') }),
  ]
  const all = [{ ...cluster, featureLevel: OWN_FEATURE_LEVEL }, ...objects.slice(1), ...added]
  const { state } = restore('10.0.0.1:2377', { backup: { index: 70, objects: all } })
  const store = new Store()
  store.restore(state.index, state.objects)
  t.same(Object.fromEntries(store.list('release').map(({ id, state }) => [id, state])), {
    shop1: 'failed',
    shop2: 'live',
    shop3: 'overtaken',
    blog1: 'overtaken',
    wiki1: 'failed',
  })
  t.match(store.get('release', 'shop3')?.reason, 'restored from a backup')
  t.equal(store.get('service', 'hook'), undefined, 'its migration does not start again')
})
