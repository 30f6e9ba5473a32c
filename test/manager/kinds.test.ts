// An object of every kind in the table goes through the log, a snapshot, a backup, a restore and a forced cluster.

import { createHash } from 'node:crypto'
import t from 'tap'
import { type Backup, packBackup, readBackup } from '../../src/api/kinds/backup-archive.ts'
import { allObjects, OBJECT_KINDS } from '../../src/api/kinds/kinds.ts'
import type { ObjectKind, ObjectsByKind, StoreObject } from '../../src/api/objects.ts'
import { createKey, createRequest } from '../../src/lib/crypto/x509.ts'
import { decode } from '../../src/lib/encoding/codec.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { createCluster } from '../../src/manager/ca/create-cluster.ts'
import { clusterEvent } from '../../src/manager/control/events/events.ts'
import { restoredCluster } from '../../src/manager/membership/restored-cluster.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Store } from '../../src/manager/store/store.ts'
import { StoreMachine } from '../../src/manager/store/store-machine.ts'
import { StoreProposer } from '../../src/manager/store/store-proposer.ts'
import { storedForm } from '../../src/manager/store/stored-forms.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { aConfig, aNetwork, aNode, aRelease, aSecret, aService, aTask, UNSTORED } from '../support/objects.ts'
import { storedBackup } from '../support/stored-file.ts'

const clock = new SystemClock()
const random = new SeededRandom(1)
const wallMs = Date.parse('2026-06-01T00:00:00Z')
const base = { id: 'one', meta: UNSTORED }
const certificate = { serial: '0A', root: 'r', until: '2027-01-01T00:00:00Z', addresses: ['tcp://m1:2376'] }

/** The format is written out, because older versions depend on it. */
const SAMPLES: { readonly [K in ObjectKind]: readonly [ObjectsByKind[K], format: number] } = {
  cluster: [createCluster({ wallMs, random, featureLevel: OWN_FEATURE_LEVEL }), 1],
  node: [aNode('one', { status: { state: 'down', message: '', address: '' } }), 1],
  service: [aService('one'), 1],
  task: [aTask('one', 'web'), 1],
  network: [aNetwork('one'), 1],
  secret: [aSecret('one'), 1],
  config: [aConfig('one'), 1],
  certificate: [{ ...base, kind: 'certificate', keyPem: 'k', certPem: '', issuer: '', expiresMs: 1, renewMs: 1 }, 2],
  volume: [newVolume('one', { spec: { Name: 'data', Labels: {} }, nodeId: 'n1', storage: 'plain' }), 2],
  user: [{ ...base, kind: 'user', name: 'ci', rights: { role: 'deployer', stacks: ['shop'] }, certificate }, 3],
  stack: [
    {
      ...base,
      kind: 'stack',
      name: 'shop',
      exceptions: { networks: [], hosts: [], ports: ['80/tcp'], folders: [], secrets: [], configs: [], volumes: [] },
    },
    3,
  ],
  audit: [{ ...base, kind: 'audit', user: 'ci', topic: 'deploy', json: '{}' }, 3],
  release: [aRelease('shop', 1, { id: 'one' }), 4],
  revision: [{ ...base, kind: 'revision', stack: 'shop', spec: { Name: 'shop_web' }, registryAuth: '' }, 4],
  channel: [
    {
      ...base,
      kind: 'channel',
      name: 'ops',
      type: 'slack',
      address: 'http://127.0.0.1/hook',
      clusterName: 'prod',
      stacks: [],
      severity: 'warning',
      periodMs: 0,
      alerts: [],
      paceMs: 1,
      remindedMs: 1,
      mutedUntilMs: 0,
    },
    5,
  ],
  repository: [
    {
      ...base,
      kind: 'repository',
      access: { address: '/srv/backups', id: 'ab', password: 'p', environment: {} },
      keys: { recipient: 'age1', sealedIdentity: 's' },
      servedUntilMs: 1,
      succeededAt: '',
    },
    6,
  ],
}

const plain = (value: unknown): unknown => JSON.parse(JSON.stringify(value))
const formatOf = (bytes: Uint8Array | undefined): unknown => (decode(bytes!) as readonly unknown[])[0]

function manager() {
  const store = new Store()
  const machine = new StoreMachine({ store, log: silentLog })
  const entries: Uint8Array[] = []
  const proposer = new StoreProposer({
    propose: async (data) => machine.apply({ index: entries.push(data), data }),
    takeCheckpoint: () => undefined,
    clock,
  })
  const create = (object: StoreObject) => proposer.propose([{ kind: 'create', object }])
  return { store, machine, entries, create }
}

async function chunksOf(machine: StoreMachine): Promise<readonly Uint8Array[]> {
  const chunks: Uint8Array[] = []
  for await (const chunk of machine.snapshot()) chunks.push(chunk)
  return chunks
}

for (const kind of OBJECT_KINDS) {
  const [sample, format] = SAMPLES[kind]

  t.test(`a ${kind} survives in format ${format}`, async (t) => {
    const { store, machine, entries, create } = manager()
    if (kind !== 'cluster') await create(SAMPLES.cluster[0])
    await create(sample)
    const stored = store.get(kind, sample.id)!
    t.match(plain(stored), plain({ ...sample, meta: undefined, specVersion: undefined }) as object)
    t.equal(formatOf(entries.at(-1)), format, 'the entry')

    const follower = manager()
    await follower.machine.restore(machine.snapshot())
    t.same([follower.store.get(kind, sample.id), follower.store.stateHash()], [stored, store.stateHash()])
    t.equal(formatOf((await chunksOf(machine))[0]), format, 'the snapshot')

    const backup = await readBackup(await packBackup({ index: store.index, objects: allObjects(store) }, clock))
    t.equal(backup.manifest.format, format, 'the backup')
    const { state } = restoredCluster({
      backup,
      requestPem: createRequest({ keyPem: createKey(), subject: { commonName: 'x' } }),
      address: '10.0.0.9:2377',
      host: '10.0.0.9',
      availability: 'active',
      awaitNodesMs: 0,
      wallMs,
      random,
    })
    const restored = state.objects.find((object) => object.kind === kind && object.id === sample.id)
    // A restore forces a new cluster, which begins a new history in the cluster's own object.
    if (kind === 'cluster') t.match(restored, { rootCa: { digest: SAMPLES.cluster[0].rootCa.digest } })
    else t.same(plain(restored), plain(stored), 'the restored cluster')
  })
}

t.test('users and stacks have unique names, in which case matters', async (t) => {
  const { store, create } = manager()
  for (const [sample] of [SAMPLES.user, SAMPLES.stack]) {
    await create(sample)
    await t.rejects(create({ ...sample, id: 'two' }), { code: 'NAME_CONFLICT' })
    t.equal(store.byName(sample.kind, sample.name)?.id, 'one')
    t.equal(store.byName(sample.kind, sample.name.toUpperCase()), undefined)
  }
})

t.test('docker events tell nothing of users, exceptions, audit records and revisions', async (t) => {
  const { store, create } = manager()
  const types: unknown[] = []
  store.subscribe((events) => types.push(...events.flatMap((event) => clusterEvent(store, event, 0)?.type ?? [])))
  for (const kind of OBJECT_KINDS) await create(SAMPLES[kind][0])
  t.same(types, ['node', 'service', 'network', 'secret', 'config', 'certificate', 'release'])
})

t.test('a backup that was stored for an old client opens with the kinds that are nested in it', async (t) => {
  const [nested, plain] = await Promise.all([storedBackup('6c5a123-old-client.backup'), storedBackup('6c5a123.backup')])
  const ids = ({ objects }: Backup) => objects.flatMap(({ kind, id }) => (kind === 'audit' ? [] : `${kind} ${id}`))
  t.same(ids(nested).toSorted(), ids(plain).toSorted())
  const files = ({ manifest }: Backup) => [manifest.format, manifest.parts.map(({ name }) => name).toSorted()]
  t.same(files(nested), files(plain))
})

t.test('stored data keeps the hash, snapshot and backup files that its managers have given it', async (t) => {
  const { manifest, index, objects } = await storedBackup('57b85b2.backup')
  const { store, machine } = manager()
  store.restore(index, objects)
  t.equal(store.stateHash(), '8443618399f311bf')
  t.equal(
    createHash('sha256')
      .update(Buffer.concat(await chunksOf(machine)))
      .digest('hex'),
    'ea05ba63860b4a599d1cf437f19c4a9e318ab8534b9859ef76595aae8a335ef1',
  )
  const again = await readBackup(await packBackup({ index, objects: allObjects(store).map(storedForm) }, clock))
  t.same([again.manifest.format, again.manifest.parts], [2, manifest.parts])
})
