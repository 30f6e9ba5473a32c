// Two nodes try their tunnel through a wire that drops what a firewall would.

import t from 'tap'
import type { EncryptionStage } from '../../src/api/networks/cluster-encryption.ts'
import { TunnelTrial } from '../../src/overlay/probe/tunnel-trial.ts'
import { DesiredStore } from '../../src/overlay/records/desired-state.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { DATA_PATH_PORT, peer } from './support/records.ts'

const PASSED = { silent: [], narrow: [] }

function pair(stage: EncryptionStage) {
  const clock = new VirtualClock()
  const wire = { sent: 0, passes: (_to: number, _bytes: number): boolean => true }
  const trials = [1, 2].map((number): TunnelTrial => {
    const store = new DesiredStore()
    const self = { nodeId: `node${number}`, number, address: `192.0.2.${number}`, dataPathPort: DATA_PATH_PORT }
    const set = [1, 2].map(
      (one) => ({ kind: 'peer', peer: peer(one, `192.0.2.${one}`, { encryption: stage }) }) as const,
    )
    store.apply({ self, revision: 1, complete: true, set, removed: [] })
    const send = (to: number, datagram: Buffer): void => {
      wire.sent++
      if (wire.passes(to, datagram.length)) clock.setTimer(1, () => trials[to - 1]?.receive(datagram))
    }
    return new TunnelTrial({ state: () => store.state, send, onChange: () => {}, onUnanswered: () => {}, clock })
  })
  for (const trial of trials) trial.follow(stage)
  return { clock, wire, first: trials[0]! }
}

t.test('a tunnel counts only while full-sized packets pass in both directions', async (t) => {
  const { clock, wire, first } = pair('handshakes')
  t.same(first.report, { silent: ['node2'], narrow: [] })
  for (const [passes, report] of [
    [() => true, PASSED],
    [(to, bytes) => to === 2 || bytes < 1000, { silent: [], narrow: ['node2'] }],
    [(to) => to === 1, { silent: ['node2'], narrow: [] }],
  ] satisfies (readonly [typeof wire.passes, object])[]) {
    wire.passes = passes
    await clock.advance(5000)
    t.same(first.report, report)
  }
})

t.test('in a cluster that encrypts, the trial ends with its first success', async (t) => {
  const { clock, wire, first } = pair('on')
  await clock.advance(1000)
  wire.sent = 0
  await clock.advance(60_000)
  t.same([first.report, wire.sent], [PASSED, 0])
})
