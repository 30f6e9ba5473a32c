// What a node renews and deletes while its clock, or the leader's, is wrong, and after it was corrected. Time is virtual; certificates and
// files are real.

import { X509Certificate } from 'node:crypto'
import { readdirSync } from 'node:fs'
import { Readable } from 'node:stream'
import t, { type Test } from 'tap'
import { ScheduledBackups } from '../../src/daemon/backup/scheduled-backups.ts'
import { CurrentIdentity, certificateOf } from '../../src/daemon/identity/identity.ts'
import { CertificateRenewer } from '../../src/daemon/identity/renewal.ts'
import { newAgeKey } from '../../src/lib/crypto/age-file.ts'
import { createKey, createRequest, readRequest } from '../../src/lib/crypto/x509.ts'
import { silentLog } from '../../src/lib/log.ts'
import type { PeerResponse } from '../../src/lib/net/tls-request.ts'
import { createNodeCertificate, createRootCa, validityOf } from '../../src/lib/net/x509-node.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import type { Clock } from '../../src/lib/time/clock.ts'
import type { IssueReply } from '../../src/manager/ca/issue-request.ts'
import { newWebRoot } from '../../src/manager/http/web-certificates.ts'
import { Store } from '../../src/manager/store/store.ts'
import { LogKeeper } from '../../src/worker/logs/log-keeper.ts'
import { containerOf, logLine, memoryFolder, SimulatedLogs } from '../sim/machine/simulated-logs.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { aCluster, aTask } from '../support/objects.ts'

const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const YEAR_MS = 365 * DAY_MS
const TO_1970_MS = -new VirtualClock().wallMs()
const random = new SeededRandom(1)

/** A node whose certificate lasts 90 days. The leader's clock is `leader.aheadMs` ahead of the node's. */
function renewingNode(t: Test, role: 'manager' | 'worker') {
  const clock = new VirtualClock()
  const root = createRootCa({ wallMs: clock.wallMs(), random })
  const names = { nodeId: 'n1', clusterId: 'c1', role }
  const sign = (csr: string, wallMs: number): IssueReply => {
    const options = { root, identity: names, publicKey: readRequest(csr), wallMs, lifeMs: 90 * DAY_MS, random }
    return { ...names, certPem: createNodeCertificate(options), rootsPem: [root.certPem], managers: [] }
  }
  const keyPem = createKey()
  const first = sign(createRequest({ keyPem, subject: { commonName: 'n1' } }), clock.wallMs())
  const identity = new CurrentIdentity({ ...first, keyPem })
  const leader = { aheadMs: 0, requests: 0 }
  const stop = new AbortController()
  t.teardown(() => stop.abort())
  void new CertificateRenewer({
    identity,
    save: async () => {},
    managers: () => ['leader:2377'],
    request: async (_, { body }) => {
      if (++leader.requests > 100) stop.abort()
      const reply = sign((JSON.parse(String(body)) as { csr: string }).csr, clock.wallMs() + leader.aheadMs)
      return {
        kind: 'response',
        status: 200,
        message: Readable.from([Buffer.from(JSON.stringify(reply))]),
      } as PeerResponse
    },
    issueHere: (csr) => (role === 'manager' ? Promise.resolve(sign(csr, clock.wallMs())) : undefined),
    clock,
    random,
    log: silentLog,
  }).run({ signal: stop.signal })
  const isValid = (): boolean => {
    const { issuedMs, expiresMs } = certificateOf(identity.value)
    return issuedMs - HOUR_MS <= clock.wallMs() && clock.wallMs() < expiresMs
  }
  return { clock, leader, isValid }
}

t.test('a certificate that a wrong clock has dated is replaced within seconds of its correction', async (t) => {
  for (const role of ['manager', 'worker'] as const)
    for (const aheadMs of [YEAR_MS, 80 * DAY_MS, -DAY_MS, -YEAR_MS, TO_1970_MS]) {
      const { clock, isValid } = renewingNode(t, role)
      clock.setAhead(aheadMs)
      await clock.advance(HOUR_MS)
      clock.setAhead(-aheadMs)
      await clock.advance(5_000)
      t.ok(isValid(), `a ${role}, ${aheadMs / DAY_MS} days`)
    }
})

t.test('a node keeps its valid certificate while the leader’s clock is ahead', async (t) => {
  const { clock, leader, isValid } = renewingNode(t, 'worker')
  leader.aheadMs = DAY_MS
  clock.setAhead(75 * DAY_MS)
  await clock.advance(HOUR_MS + 60_000)
  t.ok(leader.requests > 0 && isValid())
})

t.test('a node whose clock finds every new certificate due asks only now and then', async (t) => {
  const { clock, leader } = renewingNode(t, 'worker')
  leader.aheadMs = -85 * DAY_MS
  clock.setAhead(85 * DAY_MS)
  await clock.advance(HOUR_MS + 60_000)
  t.ok(leader.requests > 0 && leader.requests < 40, `${leader.requests} requests`)
})

t.test('a root that a wrong clock has dated is valid when the clock is right', async (t) => {
  const nowMs = new VirtualClock().wallMs()
  for (const wallMs of [0, nowMs + YEAR_MS])
    for (const { certPem } of [createRootCa({ wallMs, random }), newWebRoot('c1', { nowMs: wallMs, random })]) {
      const { fromMs, untilMs } = validityOf(new X509Certificate(certPem))
      t.ok(fromMs < nowMs && untilMs > nowMs + 19 * YEAR_MS)
    }
})

t.test('a backup from the future neither displaces new ones nor makes one due', async (t) => {
  const folder = t.testdir()
  const Labels = {
    'io.swarmctl.backup.every': '6h',
    'io.swarmctl.backup.to': folder,
    'io.swarmctl.backup.keep': '2',
    'io.swarmctl.backup.recipient': (await newAgeKey()).recipient,
  }
  const store = new Store()
  store.restore(1, [aCluster({ spec: { Labels } })])
  /** Runs one process that looks at each of these times, and returns the times of the backups. */
  const after = async (...times: readonly string[]): Promise<string> => {
    const stop = new AbortController()
    const left = [...times]
    const clock: Clock = {
      nowMs: () => 0,
      wallMs: () => Date.parse(`${left[0]}:00Z`),
      setTimer: (delayMs, fire) => {
        // A shorter timer is a time limit or a pause within a look.
        if (delayMs === HOUR_MS && left.shift() && left.length === 0) setImmediate(() => stop.abort())
        else if (delayMs === HOUR_MS || delayMs === 0) setImmediate(fire)
        return { cancel: () => {} }
      },
    }
    const parts = { subscribe: () => () => {}, readIndex: async () => {}, onProblem: () => {}, log: silentLog }
    await new ScheduledBackups({ nodeId: 'n1', view: store, clock, ...parts }).run(stop.signal)
    return readdirSync(folder)
      .sort()
      .map((name) => name.slice(6, 17))
      .join(' ')
  }
  t.equal(await after('2027-01-01T00', '2027-01-01T06'), '20270101T00 20270101T06')
  t.equal(await after('1970-01-01T01', '1970-01-01T02'), '19700101T01 20270101T00 20270101T06')
  t.equal(await after('2028-01-01T00', '2028-01-01T06'), '20280101T00 20280101T06')
  t.equal(await after('2027-01-02T00', '2027-01-02T01'), '20270102T00 20280101T00 20280101T06')
  t.equal(await after('2027-01-02T06', '2027-01-02T12'), '20270102T06 20270102T12')
})

t.test(
  'a deletion of logs that a clock ahead has dated holds for the tasks of its time, and no later ones',
  async (t) => {
    const clock = new VirtualClock()
    const files = new Map<string, Buffer>()
    const engine = new SimulatedLogs()
    const lifeWith = async (taskIds: readonly string[], action?: (keeper: LogKeeper) => Promise<unknown>) => {
      const life = new AbortController()
      const parts = { executor: engine, safeguards: engine, pressure: () => [], clock, log: silentLog }
      const keeper = new LogKeeper({ ...parts, folder: memoryFolder(files, async () => {}) })
      void keeper.run(life.signal)
      keeper.set({ sizeBytes: 2 ** 20, ageMs: 7 * DAY_MS })
      engine.lines.set(taskIds.at(-1)!, [logLine(clock.wallMs(), 'hello')])
      keeper.onList(
        taskIds.map((id) => containerOf(id, 'exited')),
        (id) => aTask(id, 'web'),
      )
      await clock.advance(HOUR_MS)
      if (action) await clock.wait(action(keeper), HOUR_MS)
      life.abort()
      return [...keeper.store.logs.keys()]
    }
    clock.setAhead(YEAR_MS)
    t.same(await lifeWith(['t1'], (keeper) => keeper.delete('web')), [])
    clock.setAhead(-YEAR_MS)
    t.same(await lifeWith(['t1', 't2']), ['t2'])
  },
)

t.test('a clock that is ahead deletes no kept log, also at a start; a right one does', async (t) => {
  const clock = new VirtualClock()
  const files = new Map<string, Buffer>()
  const engine = new SimulatedLogs()
  const start = () => {
    const life = new AbortController()
    const parts = { executor: engine, safeguards: engine, pressure: () => [], clock, log: silentLog }
    const keeper = new LogKeeper({ ...parts, folder: memoryFolder(files, async () => {}) })
    void keeper.run(life.signal)
    keeper.set({ sizeBytes: 2 ** 20, ageMs: 7 * DAY_MS })
    return { keeper, life }
  }
  const first = start()
  engine.lines.set('t1', [logLine(clock.wallMs(), 'hello')])
  first.keeper.onChange(containerOf('t1', 'exited'), aTask('t1', 'web'))
  await clock.advance(2 * DAY_MS)
  clock.setAhead(YEAR_MS)
  await clock.advance(HOUR_MS)
  t.equal(first.keeper.store.logs.size, 1)
  first.life.abort()
  const second = start()
  await clock.advance(HOUR_MS)
  clock.setAhead(-YEAR_MS)
  await clock.advance(4 * DAY_MS)
  t.equal(second.keeper.store.logs.size, 1)
  await clock.advance(DAY_MS)
  t.equal(second.keeper.store.logs.size, 0)
  second.life.abort()
})
