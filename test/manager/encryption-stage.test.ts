// The leader takes the cluster through the stages of encryption only as fast as its nodes follow, and says which node it waits for.

import t from 'tap'
import type { EncryptionStage } from '../../src/api/networks/cluster-encryption.ts'
import type { DataPlaneReport } from '../../src/api/networks/data-plane.ts'
import { encryptionStatus } from '../../src/manager/membership/encryption-stage.ts'
import { encryptionHints } from '../../src/manager/problems/encryption.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { QUIET_REPORT } from '../sim/machine/simulated-data-plane.ts'
import { listed } from './support/problem-watch.ts'
import { replicatedSpec, type SmallCluster } from './support/small-cluster.ts'
import { start } from './support/volume-cluster.ts'

const NODES = ['n1', 'n2', 'n3']

async function report(
  c: SmallCluster,
  id: string,
  stage: EncryptionStage,
  more: Partial<DataPlaneReport> = {},
): Promise<void> {
  const encryption = stage === 'off' ? {} : { encryption: { stage, unreached: [] } }
  await c.changeNode(id, () => ({ dataPath: { ...QUIET_REPORT, encryptionKeys: ['key'], ...encryption, ...more } }))
  await c.clock.advance(100)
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

t.test('a cluster on public addresses gets a hint until its owner has decided', async (t) => {
  const c = await newCluster()
  t.same(encryptionHints(c.store), [])
  await c.changeNode('n2', () => ({ dataPathAddress: '198.51.100.2' }))
  t.match(encryptionHints(c.store), [{ Command: 'swarmctl swarm update --label-add io.swarmctl.encryption=on' }])
  await ask(c, 'off')
  t.equal(encryptionHints(c.store).length, 0)
})
