// The pure parts of the audit log: what a record names, how large it gets, and which records a full log gives up.

import t from 'tap'
import { type AuditRecord, MAX_RECORD_BYTES, storedRecord } from '../../src/api/cluster/audit.ts'
import type { Audit } from '../../src/api/objects.ts'
import type { ContainerSpec } from '../../src/api/spec.ts'
import { AuditTrimmer } from '../../src/manager/audit/audit-trimmer.ts'
import { changedFields } from '../../src/manager/audit/audited-objects.ts'
import {
  type AuditedRequest,
  auditedProposer,
  creationOf,
  doneRecord,
} from '../../src/manager/audit/audited-proposer.ts'
import { Shares } from '../../src/manager/audit/surplus.ts'
import { makesStoreGrow } from '../../src/manager/disk-guard.ts'
import { encodeTransaction } from '../../src/manager/store/entry.ts'
import { StoreProposer } from '../../src/manager/store/store-proposer.ts'
import type { Change, Transaction } from '../../src/manager/store/types.ts'
import { encodeEnvelope } from '../../src/raft/proposal-envelope.ts'
import { MAX_ENTRY_BYTES } from '../../src/raft/types.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { ApiCluster } from '../support/api-cluster.ts'
import { aService } from '../support/objects.ts'

const clock = new VirtualClock()
const request: AuditedRequest = {
  id: 'r'.repeat(25),
  caller: { identity: { kind: 'user', name: 'ci', serial: '1' }, from: '10.0.0.9', node: 'm1' },
  action: 'deploy',
  request: 'POST /services/create',
}
const creation = (name: string): Change => ({ kind: 'create', object: aService(name, { spec: { Name: name } }) })

function records(count: number, user: string, topic = 'deploy', bytes = 300): readonly Audit[] {
  return Array.from({ length: count }, (_, at) => {
    const meta = { version: at + 1, createdAt: '', updatedAt: '' }
    return { kind: 'audit', id: `${user}.${topic}.${at}`, meta, user, topic, json: 'x'.repeat(bytes) }
  })
}

t.test('changed fields have the names of variables and labels, and no value', async (t) => {
  const service = (ContainerSpec: ContainerSpec, registryAuth = '') =>
    aService('web', { spec: { TaskTemplate: { ContainerSpec } }, registryAuth })
  const before = service({
    Image: 'a',
    Env: ['SAME=1', 'A=canary', 'GONE=canary'],
    Labels: { constructor: '' },
    Groups: [],
  })
  const after = service(
    {
      Image: 'a',
      Env: ['SAME=1', 'A=canary2', 'db.pass=canary', 'canary', 'https://u:canary@h/?a=b'],
      Args: ['--password=canary'],
      Hosts: ['canary'],
      Labels: { 'a.b': 'canary' },
      Mounts: [{ Target: '/canary', VolumeOptions: { DriverConfig: { Options: { o: 'canary' } } } }],
    },
    'canary',
  )
  t.same(
    changedFields(before, after).map((path) => path.replace('TaskTemplate.ContainerSpec.', '')),
    [
      'Env[A]',
      'Env[GONE]',
      'Env[db.pass]',
      'Env',
      'Labels[constructor]',
      'Labels[a.b]',
      'Args',
      'Hosts',
      'Mounts',
      'RegistryAuth',
    ],
  )
})

t.test('a record of any size is cut to its limit, and says what it leaves out', async (t) => {
  const long = '😀\n\u001b'.repeat(300)
  const Fields = Array.from({ length: 1000 }, (_, at) => `Labels[key${at}]`)
  const many = storedRecord(doneRecord(request, [{ Kind: 'service', Name: 'web', Stack: 'shop', Fields }], 0))
  t.match(JSON.parse(many.json), {
    Objects: [{ Name: 'web', Stack: 'shop', Fields: { length: 128 }, MoreFields: 872 }],
  })
  const object = { Kind: 'service', ID: long, Name: long, Stack: long, Fields: [long, long] }
  const texts = { User: long, As: long, From: long, Node: long, Request: long, Program: long, Reason: long }
  const { json } = storedRecord({ ...doneRecord(request, Array(300).fill(object), 0), ...texts })
  t.ok(json.length <= MAX_RECORD_BYTES)
  t.match(json, /^[ -~]+$/)
  const { Objects, MoreObjects = 0 } = JSON.parse(json) as AuditRecord
  t.equal(Objects.length + MoreObjects, 300)
})

t.test('the largest transaction still fits into an entry with the largest record', async (t) => {
  let sent: Uint8Array = new Uint8Array()
  const proposer = new StoreProposer({
    propose: async (data) => {
      sent = data
      return [{ kind: 'applied', index: 1 }]
    },
    takeCheckpoint: () => ({ index: 2 ** 40, hash: 'f'.repeat(16) }),
    clock,
  })
  const small = Array.from({ length: 199 }, (_, at) => creation(`s${at}`))
  const filled = (bytes: number): Transaction => [
    ...small,
    { kind: 'remove', objectKind: 'task', id: 'x'.repeat(bytes) },
  ]
  const room = 1024 * 1024 - 4096 - encodeTransaction(filled(100_000)).byteLength + 100_000
  await t.rejects(proposer.propose(filled(room + 1)), { code: 'TRANSACTION_TOO_LARGE' })
  const record = creationOf({
    id: `${request.id}.100`,
    user: '€'.repeat(128),
    topic: 'administer',
    json: 'x'.repeat(MAX_RECORD_BYTES),
  })
  await proposer.propose([...filled(room), record])
  t.ok(encodeEnvelope({ session: 1, requestId: 1, data: sent }).byteLength <= MAX_ENTRY_BYTES)
  await t.rejects(proposer.propose([...small, creation('a'), creation('b'), record]), { code: 'TRANSACTION_TOO_LARGE' })
})

t.test('each applied transaction of a request has one record, and a refused one has none', async (t) => {
  const cluster = await ApiCluster.inSwarm()
  const attempt = () =>
    auditedProposer({ propose: async (each) => cluster.apply(each) }, { request, view: cluster.store, clock })
  const ids = (): readonly string[] => cluster.store.list('audit').map(({ id }) => id.replace(request.id, 'r'))
  const first = attempt()
  await t.rejects(first.propose([{ kind: 'remove', objectKind: 'service', id: 'none' }]), { code: 'NOT_FOUND' })
  t.same(ids(), [])
  await Promise.all([first.propose([creation('a')]), first.propose([creation('b')])])
  t.same(ids(), ['r', 'r.2'], 'the first has the id of the request, by which a repetition finds it')
  await attempt().propose([creation('c')])
  t.same(ids(), ['r', 'r.2', 'r.3'])
})

t.test('a record does not stop a removal on a full disk', async (t) => {
  const record = creationOf(records(1, 'ci')[0]!)
  const { store } = new ApiCluster()
  t.notOk(makesStoreGrow(store, [{ kind: 'remove', objectKind: 'service', id: 'a' }, record]))
  t.ok(makesStoreGrow(store, [creation('a'), record]))
})

t.test('a full log gives up the oldest records of the largest shares', async (t) => {
  const quiet = [...records(10, 'ann'), ...records(10, 'ci', 'exec')]
  const services = Array.from({ length: 500 }, (_, at) => records(1, `service:s${at}`)).flat()
  const all = [
    ...quiet,
    ...records(1000, 'ci'),
    ...records(1000, 'ci', 'refusal'),
    ...services,
    ...records(100, 'big', 'deploy', 2000),
  ]
  const gone = new Set(new Shares(all).surplus(all, 100))
  const kept = all.filter((record) => !gone.has(record))
  const versions = (prefix: string): readonly number[] =>
    kept.filter(({ id }) => id.startsWith(prefix)).map(({ meta }) => meta.version)
  t.same(kept.slice(0, 20), quiet)
  t.same(
    ['ci.deploy', 'ci.refusal', 'service:', 'big'].map((prefix) => versions(prefix).length),
    [20, 20, 20, 5],
  )
  t.equal(Math.min(...versions('ci.deploy')), 981)
  t.same(new Shares(kept).surplus(kept, 100), [])
})

t.test('the trimmer has no work until the log is over its limit', async (t) => {
  const cluster = await ApiCluster.inSwarm()
  const { store } = cluster
  const stored = store.cluster()!
  const spec = { Labels: { 'io.swarmctl.audit.records': '100' } }
  const trimmer = new AuditTrimmer()
  const keys = [...trimmer.start(store)]
  store.subscribe((events) => keys.push(...events.flatMap((event) => trimmer.affected(event, store))))
  cluster.apply(records(150, 'ci').map(creationOf))
  t.same(keys, [])
  cluster.apply([{ kind: 'update', object: { ...stored, spec }, expectedVersion: stored.meta.version }])
  t.same(keys, ['log'])
  for (const transaction of trimmer.reconcile(store).transactions) cluster.apply(transaction)
  t.equal(store.count('audit'), 90)
  t.same(trimmer.reconcile(store).transactions, [])
})
