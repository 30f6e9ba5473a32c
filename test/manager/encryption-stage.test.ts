// The leader takes the cluster through the stages of encryption only as fast as its nodes follow, and says which node it waits for.

import t from 'tap'
import type { EncryptionStage, TrialReport } from '../../src/api/networks/cluster-encryption.ts'
import type { DataPlaneReport } from '../../src/api/networks/data-plane.ts'
import { restoredEncryption, withEncryptionWait } from '../../src/manager/dispatcher/hello-encryption.ts'
import { encryptionStatus } from '../../src/manager/membership/encryption-stage.ts'
import { newHistory } from '../../src/manager/membership/new-history.ts'
import { encryptionHints } from '../../src/manager/problems/encryption.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { QUIET_REPORT } from '../sim/machine/simulated-data-plane.ts'
import { listed } from './support/problem-watch.ts'
import { replicatedSpec, type SmallCluster } from './support/small-cluster.ts'
import { start } from './support/volume-cluster.ts'

const NODES = ['n1', 'n2', 'n3']
const PASSED = { silent: [], narrow: [] }
const LABEL = 'io.swarmctl.encryption'
const UNABLE = { encryptionKeys: [], encryptionProblem: 'no module' }

async function report(
  c: SmallCluster,
  id: string,
  stage: EncryptionStage,
  more: Partial<DataPlaneReport> = {},
): Promise<void> {
  const encryption = stage === 'off' ? {} : { encryption: { stage, unreached: [], trial: PASSED } }
  await c.changeNode(id, () => ({ dataPath: { ...QUIET_REPORT, encryptionKeys: ['key'], ...encryption, ...more } }))
  await c.clock.advance(100)
}

function fails(c: SmallCluster, id: string, stage: EncryptionStage, trial: Partial<TrialReport>): Promise<void> {
  return report(c, id, stage, { encryption: { stage, unreached: [], trial: { ...PASSED, ...trial } } })
}

async function allReport(c: SmallCluster, stage: EncryptionStage): Promise<EncryptionStage> {
  for (const id of NODES) await report(c, id, stage)
  return encryptionStatus(c.store).Stage
}

async function ask(c: SmallCluster, value: string): Promise<EncryptionStage> {
  const cluster = c.store.cluster()!
  await c.write([updateTo({ ...cluster, spec: { ...cluster.spec, Labels: { 'io.swarmctl.encryption': value } } })])
  await c.clock.advance(100)
  return encryptionStatus(c.store).Stage
}

async function newCluster(): Promise<SmallCluster> {
  const c = await start(replicatedSpec(1))
  for (const [at, id] of NODES.entries()) await c.changeNode(id, () => ({ dataPathAddress: `10.0.0.${at + 1}` }))
  await allReport(c, 'off')
  return c
}

t.test('each step waits for all nodes, in both directions', async (t) => {
  const c = await newCluster()
  t.equal(await ask(c, 'on'), 'handshakes')
  for (const id of ['n1', 'n2']) await report(c, id, 'handshakes')
  t.match(encryptionStatus(c.store), { Stage: 'handshakes', Obstacles: [/^node n3 has not taken/] })
  t.same(
    [await allReport(c, 'handshakes'), await allReport(c, 'sending'), await allReport(c, 'on')],
    ['sending', 'on', 'on'],
  )
  t.equal(await ask(c, 'off'), 'sending')
  t.same([await allReport(c, 'sending'), await allReport(c, 'handshakes')], ['handshakes', 'off'])
  t.equal(await ask(c, 'on'), 'off', 'the reports of the way back do not count for the next way up')
})

t.test('no node sends through WireGuard while another cannot receive there, and the way back stays open', async (t) => {
  const faults: readonly (readonly [RegExp, (c: SmallCluster) => Promise<unknown>])[] = [
    [/n3 is down/, (c) => c.takeDown('n3')],
    [
      /n3 cannot encrypt: no module/,
      (c) => report(c, 'n3', 'handshakes', { encryptionKeys: [], encryptionProblem: 'no module' }),
    ],
    [
      /n3 has had no .* with n1: let UDP 51833/,
      (c) => report(c, 'n3', 'off', { encryption: { stage: 'handshakes', unreached: ['n1'] } }),
    ],
    [/n3 gets no overlay packet .* to n1 .* UDP 4789/, (c) => fails(c, 'n3', 'handshakes', { silent: ['n1'] })],
    [/n3 gets only small packets .* to n1/, (c) => fails(c, 'n3', 'handshakes', { narrow: ['n1'] })],
    [/n1 has the same address as node n3/, (c) => c.changeNode('n3', () => ({ dataPathAddress: '10.0.0.1' }))],
  ]
  for (const [text, cause] of faults) {
    const c = await newCluster()
    await ask(c, 'on')
    await report(c, 'n3', 'handshakes')
    await cause(c)
    for (const id of ['n1', 'n2']) await report(c, id, 'handshakes')
    t.match(encryptionStatus(c.store), { Stage: 'handshakes', Obstacles: [text] })
    await c.clock.advance(20_000)
    t.match(listed(c).join('\n'), "the change of the cluster's encryption waits for node")
    t.equal(await ask(c, 'off'), 'off')
  }
})

async function goPublic(c: SmallCluster): Promise<EncryptionStage> {
  await c.changeNode('n2', () => ({ dataPathAddress: '198.51.100.2' }))
  await c.clock.advance(100)
  return encryptionStatus(c.store).Stage
}

/** n3 begins its first session. */
async function join(c: SmallCluster): Promise<() => boolean> {
  const node = { ...c.store.get('node', 'n3')!, description: {} }
  const { awaitsEncryptionSince } = withEncryptionWait(c.store, node, new Date(c.clock.wallMs()).toISOString())
  await c.changeNode('n3', () => ({
    dataPath: undefined as never,
    ...(awaitsEncryptionSince && { awaitsEncryptionSince }),
  }))
  await c.clock.advance(100)
  return () => c.store.get('node', 'n3')?.awaitsEncryptionSince !== undefined
}

t.test('below level 18, a cluster on public addresses only gets a hint, until its owner has decided', async (t) => {
  const c = await newCluster()
  const cluster = c.store.cluster()!
  await c.write([updateTo({ ...cluster, featureLevel: 17 })])
  t.same(encryptionHints(c.store), [])
  t.equal(await goPublic(c), 'off')
  t.match(encryptionHints(c.store), [{ Command: 'swarmctl swarm update --label-add io.swarmctl.encryption=on' }])
  await ask(c, 'off')
  t.equal(encryptionHints(c.store).length, 0)
})

t.test('a cluster on public addresses encrypts by itself, and then has the label', async (t) => {
  const c = await newCluster()
  const label = () => c.store.cluster()?.spec.Labels?.[LABEL]
  t.equal(encryptionStatus(c.store).IsWanted, false, 'not on private ones')
  t.equal(await goPublic(c), 'handshakes')
  t.match(listed(c).join('\n'), 'traffic crosses public networks in clear')
  t.equal(label(), undefined)
  t.same([await allReport(c, 'handshakes'), await allReport(c, 'sending'), label()], ['sending', 'on', 'on'])
  const cluster = c.store.cluster()!
  await c.write([updateTo({ ...cluster, spec: { ...cluster.spec, Labels: {} } })])
  await c.clock.advance(100)
  t.same([encryptionStatus(c.store).Stage, label()], ['on', 'on'], 'a client that drops the label changes nothing')
})

t.test('unasked, it changes nothing while a node is down, and `off` ends the problem', async (t) => {
  const c = await newCluster()
  await c.takeDown('n3')
  t.equal(await goPublic(c), 'off')
  t.match(listed(c).join('\n'), 'encryption waits for node n3')
  await ask(c, 'off')
  t.notMatch(listed(c).join('\n'), 'encryption')
})

t.test('unasked, it waits for a node of 0.9.0; `on` trusts the handshakes with that node', async (t) => {
  const c = await newCluster()
  await goPublic(c)
  await report(c, 'n3', 'handshakes', { encryption: { stage: 'handshakes', unreached: [] } })
  for (const id of ['n1', 'n2']) await fails(c, id, 'handshakes', { silent: ['n3'] })
  t.match(encryptionStatus(c.store), { Stage: 'handshakes', Obstacles: [/n3 runs an older version/] })
  t.equal(await ask(c, 'on'), 'sending')
})

t.test('a joining node waits for the encryption to begin, but not for one that is stuck', async (t) => {
  t.notOk((await join(await newCluster()))(), 'a private cluster holds nobody')
  for (const isStuck of [false, true]) {
    const c = await newCluster()
    await goPublic(c)
    const waits = await join(c)
    for (const id of ['n1', 'n2']) await report(c, id, 'handshakes')
    t.match(encryptionStatus(c.store).Obstacles, [/n3 has not reported/])
    await fails(c, 'n3', 'handshakes', { silent: ['n1'] })
    t.ok(waits())
    if (isStuck) await c.clock.advance(20_000)
    else for (const stage of ['handshakes', 'sending'] as const) await allReport(c, stage)
    t.same([waits(), encryptionStatus(c.store).Stage], [false, isStuck ? 'handshakes' : 'on'])
  }
})

t.test('a joining node that cannot encrypt gets no tasks, until it can or encryption is off', async (t) => {
  const faults = [
    (c: SmallCluster) => report(c, 'n3', 'on', UNABLE),
    (c: SmallCluster) => fails(c, 'n3', 'on', { silent: ['n1', 'n2'] }),
  ]
  for (const [at, fault] of faults.entries()) {
    const c = await newCluster()
    await goPublic(c)
    for (const stage of ['handshakes', 'sending', 'on'] as const) await allReport(c, stage)
    const waits = await join(c)
    await fault(c)
    await c.clock.advance(60_000)
    t.ok(waits())
    t.match(listed(c).join('\n'), 'node n3 gets no tasks')
    await (at === 0 ? ask(c, 'off') : report(c, 'n3', 'on'))
    t.notOk(waits())
  }
})

t.test('in a cluster that still sends in clear, such a node waits only if no member blocks too', async (t) => {
  const c = await newCluster()
  await goPublic(c)
  const waits = await join(c)
  await report(c, 'n3', 'handshakes', UNABLE)
  await c.clock.advance(60_000)
  t.ok(waits())
  await report(c, 'n1', 'handshakes', UNABLE)
  t.notOk(waits())
  t.notMatch(listed(c).join('\n'), 'gets no tasks')
})

t.test(
  'a restored cluster follows a node that has encrypted since the backup, unless the user has decided',
  async (t) => {
    const encrypting = { ...QUIET_REPORT, encryption: { stage: 'on', unreached: [] } } as const
    const restored = async (before: (c: SmallCluster) => Promise<unknown>): Promise<SmallCluster> => {
      const c = await newCluster()
      await before(c)
      for (const transaction of newHistory(c.store, 'second')) await c.write(transaction)
      return c
    }
    const follows = (c: SmallCluster) => restoredEncryption(c.store, 'n3', encrypting)
    t.notOk(follows(await newCluster()), 'not without a restore')
    t.notOk(follows(await restored((c) => report(c, 'n3', 'on'))), 'not a node that has missed `off` before the backup')
    const decided = await restored(async () => {})
    await ask(decided, 'off')
    t.notOk(follows(decided), 'not after `off`')
    const c = await restored((one) => ask(one, 'off'))
    await c.write(follows(c)!)
    t.match(encryptionStatus(c.store), { Stage: 'on', IsWanted: true }, "the backup's `off` is older than the report")
  },
)
