// What a leader decides while its clock is wrong, and after it was corrected.

import { X509Certificate } from 'node:crypto'
import t, { type Test } from 'tap'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { validityOf } from '../../src/lib/net/x509-node.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { AcmeOrders } from '../../src/manager/proxy/acme-orders.ts'
import { newest } from '../../src/manager/tasks/slots.ts'
import { takeoverOf } from '../../src/manager/volumes/moves/recovery.ts'
import { groupOf } from '../../src/manager/volumes/records/volume-users.ts'
import { listed, problemsOf } from './support/problem-watch.ts'
import { nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'
import { COPIED, keep, random, record, report, spec, start } from './support/volume-cluster.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const YEAR_MS = 365 * DAY_MS
const ROUTE = { 'io.swarmctl.http': 'https://shop.example.com:80' }

async function started(t: Test, nodes = 3): Promise<SmallCluster> {
  const c = await SmallCluster.start({ nodes })
  t.teardown(() => c.stop())
  return c
}

t.test('status names the node whose clock differs from most others, also the leader', async (t) => {
  const c = await started(t)
  const summaries = () => problemsOf(c).map(({ Severity, Summary }) => `${Severity}: ${Summary}`)
  await c.changeNode('n2', () => ({ clockAheadMs: -120_000 }))
  t.match(summaries(), [/^warning: the clock of node \S*n2 is 2 minutes behind that of node /])
  for (const id of ['n2', 'n3'])
    await c.changeNode(id, ({ status }) => ({ clockAheadMs: -YEAR_MS, status: { ...status, state: 'down' } }))
  t.match(summaries()[0], /^critical: the clock of node \S*n1 is 365 days ahead of that of node /)
  t.equal(problemsOf(c).filter(({ Kind }) => Kind === 'clock').length, 1)
})

t.test('a site has a valid certificate of the cluster half a minute after the clock is right', async (t) => {
  for (const aheadMs of [YEAR_MS, DAY_MS, -YEAR_MS]) {
    const c = await started(t, 1)
    c.clock.setAhead(aheadMs)
    await c.create('web', replicatedSpec(0, { Labels: ROUTE }), { httpRole: 'backend' })
    await c.clock.advance(1_000)
    c.clock.setAhead(-aheadMs)
    await c.clock.advance(31_000)
    for (const id of ['root', 'host:shop.example.com']) {
      const { fromMs, untilMs } = validityOf(new X509Certificate(c.store.get('certificate', id)!.certPem))
      t.ok(fromMs < c.clock.wallMs() && c.clock.wallMs() < untilMs, `${id}, ${aheadMs / DAY_MS} days`)
    }
  }
})

t.test('an ACME back-off that began while the clock was ahead ends with its correction', async (t) => {
  for (const aheadMs of [YEAR_MS, DAY_MS]) {
    const c = await started(t, 1)
    const cluster = c.store.cluster()!
    const Labels = { 'io.swarmctl.http.acme': 'https://acme.test/dir', 'io.swarmctl.http.acme.dns-hook': '/hook' }
    await c.write([{ kind: 'update', object: { ...cluster, spec: { Labels } }, expectedVersion: cluster.meta.version }])
    await c.create('web', replicatedSpec(0, { Labels: ROUTE }), { httpRole: 'backend' })
    let orders = 0
    const order = async (): Promise<string> => {
      orders++
      throw new CodedError('ACME_UNAVAILABLE', 'limited', { retryable: true, details: { retryAfterMs: 3 * HOUR_MS } })
    }
    const stop = new AbortController()
    c.clock.setAhead(aheadMs)
    void new AcmeOrders({
      view: c.store,
      subscribe: (listener) => c.store.subscribe(listener),
      proposer: { propose: (transaction) => c.write(transaction) },
      acme: { order, renewalInfo: async () => undefined },
      clock: c.clock,
      random,
      log: silentLog,
    }).run(stop)
    await c.clock.advance(5_000)
    c.clock.setAhead(-aheadMs)
    await c.clock.advance(2 * HOUR_MS)
    stop.abort()
    t.equal(orders, 2, 'and the next back-off holds')
  }
})

t.test('a wrong clock neither uses up the progress deadline nor cuts the monitor period short', async (t) => {
  for (const aheadMs of [YEAR_MS, -DAY_MS]) {
    const c = await started(t, 1)
    const Labels = { 'io.swarmctl.update.progress-deadline': '60s' }
    await c.create('web', replicatedSpec(1, { Labels, UpdateConfig: { Monitor: nanos(30_000) }, image: 'ok:v=1' }))
    await c.untilRunning('web', 1)
    const restartWith = async (byMs: number): Promise<string | undefined> => {
      await c.clock.advance(2_000)
      await c.stop()
      c.clock.setAhead(byMs)
      c.elect()
      await c.clock.advance(8_000)
      return c.service('web').updateStatus?.State
    }
    await c.setImage('web', 'ok:v=2:start=33000')
    t.equal(await restartWith(aheadMs), 'updating')
    await c.untilRunning('web', 1, 'ok:v=2:start=33000')
    t.equal(await restartWith(-aheadMs), 'updating')
    await c.untilUpdate('web', 'completed')
  }
})

t.test('a task from the future is older than its successor, and hides no problem', async (t) => {
  const c = await started(t, 1)
  c.clock.setAhead(YEAR_MS)
  await c.create('web', replicatedSpec(1))
  await c.create('far', replicatedSpec(1, { TaskTemplate: { Placement: { Constraints: ['node.id==none'] } } }))
  await c.untilRunning('web', 1)
  c.clock.setAhead(-YEAR_MS)
  await c.kill(c.running('web')[0]!)
  await c.clock.advance(60_000)
  t.equal(newest(c.tasks('web')), c.running('web')[0])
  t.same(listed(c), ['critical replicas-missing: far runs 0 of 1 replica'])
})

t.test('a copy does not take over at once from a node that a wrong clock has noted as down', async (t) => {
  const c = await start(spec([COPIED]))
  t.teardown(() => c.stop())
  await report(c, 'n1', {})
  await keep(c)
  const copies = [{ nodeId: 'n2', generation: 1, takenAt: formatTime(c.clock.wallMs()), pauseMs: 0 }]
  await c.write([{ kind: 'update', object: { ...record(c), copies }, expectedVersion: record(c).meta.version }])
  c.clock.setAhead(300_000)
  await c.takeDown('n1')
  c.clock.setAhead(-300_000)
  const nowMs = c.clock.wallMs()
  const takeover = takeoverOf(c.store, groupOf(c.store, record(c)), { nowMs, steadySinceMs: nowMs })
  t.ok(takeover.kind === 'due' && takeover.atMs > nowMs, JSON.stringify(takeover))
})
