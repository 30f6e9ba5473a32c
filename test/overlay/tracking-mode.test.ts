// A node tracks its tunnels only if its firewall drops untracked packets and passes tracked ones.

import t from 'tap'
import { afterReading, isTracked, isUndecided, type TrackingMode } from '../../src/overlay/rules/tracking-mode.ts'

const STEP_MS = 500

/** Says for each packet of a step whether it passes. */
type Firewall = (tracked: boolean, atMs: number) => readonly boolean[]

const open: Firewall = () => [true]
const closed: Firewall = () => [false]
const onlyNew: Firewall = (tracked) => [tracked]
const onlyUntracked: Firewall = (tracked) => [!tracked]
const silent: Firewall = () => []

function changing(first: Firewall, changeMs: number, second: Firewall): Firewall {
  return (tracked, atMs) => (atMs < changeMs ? first : second)(tracked, atMs)
}

/** Runs for a minute, and returns the last mode and the times of the switches. */
function run(firewall: Firewall): { readonly mode: TrackingMode; readonly switches: readonly number[] } {
  let mode: TrackingMode = { phase: 'untracked' }
  let [offered, passed] = [0, 0]
  const switches: number[] = []
  for (let atMs = 0; atMs < 60_000; atMs += STEP_MS) {
    const tracked = isTracked(mode)
    const packets = firewall(tracked, atMs)
    offered += packets.length
    passed += packets.filter(Boolean).length
    mode = afterReading(mode, { offered, passed }, atMs)
    if (isTracked(mode) !== tracked) switches.push(atMs)
  }
  return { mode, switches }
}

t.test('nothing changes while untracked packets pass, or none arrive', async (t) => {
  for (const firewall of [open, onlyUntracked, silent]) t.same(run(firewall).switches, [])
})

t.test('a peer that is shut out does not change the mode for one that sends once a round', async (t) => {
  t.same(run((_, atMs) => (atMs % 2000 === 0 ? [true, false] : [false])).switches, [])
})

t.test('a firewall that demands the state new gets it within seconds, and for good', async (t) => {
  const { mode, switches } = run(changing(open, 10_000, onlyNew))
  t.equal(mode.phase, 'tracked')
  t.same(switches, [11_500, 12_500, 13_500])
})

t.test('the last firewall decides, whenever a closed port opens', async (t) => {
  for (let atMs = 0; atMs < 30_000; atMs += STEP_MS) {
    const phases = [open, onlyUntracked, onlyNew].map((last) => run(changing(closed, atMs, last)).mode.phase)
    t.same(phases, ['untracked', 'untracked', 'tracked'], `after ${atMs} ms`)
  }
})

t.test('tracking ends when the firewall drops tracked packets', async (t) => {
  t.equal(run(changing(onlyNew, 20_000, onlyUntracked)).mode.phase, 'untracked')
})

t.test('a closed port is tried about every ten seconds', async (t) => {
  t.equal(run(closed).switches.length, 12)
})

t.test('a trial ends if the packets cease', async (t) => {
  const { mode, switches } = run(changing(closed, 2500, silent))
  t.same([switches.length, isTracked(mode), isUndecided(mode)], [2, false, false])
})

t.test('counters that have restarted show nothing', async (t) => {
  const mode: TrackingMode = { phase: 'tracked', base: { offered: 9, passed: 9, atMs: 0 } }
  t.equal(afterReading(mode, { offered: 20, passed: 5 }, 60_000).phase, 'tracked')
})
