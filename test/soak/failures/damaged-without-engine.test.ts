// A power cut can damage a manager's Raft state and keep its engine from starting. The cluster still needs that manager's vote.

import { readFileSync, rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { freshCluster } from '../../e2e/support/fresh-cluster.ts'

const WAIT_MS = 120_000

const cluster = await freshCluster(t)
const [n1, n2, n3] = [cluster.lab.host('n1'), cluster.lab.host('n2'), cluster.lab.host('n3')]

t.test('a damaged manager becomes a voter again while its engine is down', async (t) => {
  const membership = join(n3.paths.swarmdData, 'swarm', 'membership.json')
  const stored = (): { raftId: string; joined: boolean } => JSON.parse(readFileSync(membership, 'utf8'))
  const { raftId } = stored()
  await n3.stopSwarmd()
  await n3.stopEngine()
  rmSync(join(n3.paths.swarmdData, 'swarm', 'raft', 'CURRENT'))
  await n3.startSwarmd()
  await cluster.waitFor('n3 has joined anew', async () => stored().joined && stored().raftId !== raftId, WAIT_MS, n1)

  await n2.killSwarmd()
  const isWritten = async (): Promise<boolean> =>
    (await n1.swarmctl(['node', 'update', '--label-add', 'a=b', 'n1'])).code === 0
  await t.resolves(cluster.waitFor('n1 and n3 are a quorum', isWritten, WAIT_MS, n1))
  await n3.startEngine()
  await n2.startSwarmd()
})
