// Programs that depend on their peers, on Docker's Swarm and on ours: ours keeps them serving through updates, a rollback and a reboot of
// all hosts, and Docker's does the same or differs in a documented way.

import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import type { Target } from '../../../lab/lab-host.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { differingLines, explains, PEER_DIFFERENCES, unexplained } from '../../twin/differences.ts'
import type { Facts } from '../../twin/observe.ts'
import { observePeers } from '../../twin/peers.ts'

const name = 'e2etwinpeers'
const dir = defaultLabDir(name)
t.setTimeout(3_600_000)
t.teardown(() => Lab.down({ name, dir }))

/** Each side gets new hosts, because a host that has run `swarmd` starts it again at a reboot. */
async function observeOn(to: Target): Promise<Facts> {
  const lab = await Lab.up({ name, dir, managers: 1, workers: 1, swarmd: to === 'swarmd' && {} })
  const facts = await observePeers(await Cluster.form(lab, to))
  await lab.down()
  return facts
}

const ours = await observeOn('swarmd')
const lines = differingLines(await observeOn('engine'), ours)

t.test('each program serves after each step', async (t) => {
  for (const [fact, outcome] of Object.entries(ours)) t.equal(outcome, 'serves', fact)
})

t.test("each difference from Docker's Swarm is documented, and still exists", async (t) => {
  t.same(unexplained(lines, PEER_DIFFERENCES), [])
  for (const difference of PEER_DIFFERENCES)
    t.ok(
      lines.some((line) => explains(difference, line)),
      difference.title,
    )
})
