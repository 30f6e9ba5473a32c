// One fixed seed of each simulator of a subsystem. test/soak/sim-seeds.test.ts runs further ones.

import t from 'tap'
import { runUntraced } from '../../support/untraced.ts'
import { simulateCertificates } from './certificate-simulation.ts'
import { simulateImages } from './image-simulation.ts'
import { simulateLogs } from './log-simulation.ts'
import { simulateNotifications } from './notify-simulation.ts'
import { simulateProxyUpgrade } from './proxy-upgrade-simulation.ts'
import { simulateRoutes } from './route-simulation.ts'
import { simulateSchedules } from './schedule-simulation.ts'
import { simulateUsage } from './usage-simulation.ts'

const seed = 1

runUntraced(t)
t.setTimeout(900_000)

t.test('valid certificates stay, staging breaks no site, and orders slow down', async (t) => {
  const { failure } = await simulateCertificates({ seed })
  t.equal(failure?.message, undefined, `certificates:${seed}`)
})

t.test('a node gets the images of its tasks and no others, from nodes that may send them', async (t) => {
  const { failure, copies, marks } = await simulateImages({ seed })
  t.equal(failure?.message, undefined, `images:${seed}`)
  t.ok(copies > 0)
  t.ok(marks['links: direct'])
  t.ok(marks['images: from a container'])
})

t.test('kept logs stay bounded, fair, whole and deleted through crashes', async (t) => {
  const { failure, quietLogs } = await simulateLogs({ seed })
  t.equal(failure?.message, undefined, `logs:${seed}`)
  t.ok(quietLogs > 0)
})

t.test('each lasting problem and its end are told once, at a bounded rate', async (t) => {
  t.setTimeout(900_000)
  const { failure, marks } = await simulateNotifications({ seed, durationMs: 3 * 3_600_000 })
  t.equal(failure?.message, undefined, `notify:${seed}`)
  t.ok(marks['a message with news']! > 5)
})

t.test('no worker gets a route without its guard, and none loses an open one', async (t) => {
  const { failure } = await simulateRoutes({ seed })
  t.equal(failure?.message, undefined, `routes:${seed}`)
})

t.test('HAProxy replaces Caddy without a gap or a loop, beside old nodes', async (t) => {
  const { failure } = await simulateProxyUpgrade({ seed })
  t.equal(failure?.message, undefined, `proxy:${seed}`)
})

t.test('for a year, each due time runs once or is recorded as missed or skipped, and no runs overlap', async (t) => {
  t.setTimeout(900_000)
  const { failure, marks } = await simulateSchedules({ seed })
  t.equal(failure?.message, undefined, `schedules:${seed}`)
  t.ok(marks['run succeeded']! > 50 && marks['run missed']! > 0, 'jobs have run, and outages have cost runs')
})

t.test('usage is what the tasks use, and its sums agree', async (t) => {
  const { failure, comparisons } = await simulateUsage({ seed })
  t.equal(failure?.message, undefined, `usage:${seed}`)
  t.ok(comparisons > 0)
})
