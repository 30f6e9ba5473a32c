// Scheduled backups: when they are written, how many are kept, and how problems are reported.

import { mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { readBackup } from '../../src/api/kinds/backup-archive.ts'
import { clusterSettingProblem } from '../../src/api/label-checks.ts'
import { backupSettings } from '../../src/api/settings/cluster-settings.ts'
import { ScheduledBackups } from '../../src/daemon/backup/scheduled-backups.ts'
import { newAgeKey, openAgeFile } from '../../src/lib/crypto/age-file.ts'
import { CodedError } from '../../src/lib/errors.ts'
import { silentLog } from '../../src/lib/log.ts'
import { SystemClock, sleep } from '../../src/lib/time/clock.ts'
import { whyNode } from '../../src/manager/control/why/why-node.ts'
import { Store } from '../../src/manager/store/store.ts'
import { aCluster, aNode } from '../support/objects.ts'

const { identity, recipient } = await newAgeKey()
const folder = mkdtempSync(join(tmpdir(), 'backups-'))
t.teardown(() => rmSync(folder, { recursive: true }))
const to = join(folder, 'made', 'when needed')
const labels = {
  'io.swarmctl.backup.every': '6h',
  'io.swarmctl.backup.to': to,
  'io.swarmctl.backup.keep': '2',
  'io.swarmctl.backup.recipient': recipient,
}

/** Real timers, with a wall clock that the test can advance. */
class AdjustableClock extends SystemClock {
  aheadMs = 0
  override wallMs(): number {
    return super.wallMs() + this.aheadMs
  }
}

t.test('a manager writes a backup when one is due, and removes its oldest', async (t) => {
  const clock = new AdjustableClock()
  const store = new Store()
  store.restore(1, [aCluster(), aNode('n1')])
  let problems = 0
  let elections = 1
  const backups = new ScheduledBackups({
    nodeId: 'n1',
    view: store,
    subscribe: (listener) => store.subscribe(listener),
    readIndex: async () => {
      if (elections-- > 0) throw new CodedError('NO_LEADER', 'nobody leads now', { retryable: true })
    },
    onProblem: () => problems++,
    clock,
    log: silentLog,
  })
  const stop = new AbortController()
  const running = backups.run(stop.signal)
  const until = async (fact: () => boolean) => {
    while (!fact()) await sleep(clock, 5)
  }
  const set = (Labels: Readonly<Record<string, string>>) => {
    const cluster = store.cluster()!
    const object = { ...cluster, spec: { ...cluster.spec, Labels } }
    store.apply(store.index + 1, clock.wallMs(), [[{ kind: 'update', object, expectedVersion: cluster.meta.version }]])
  }
  const names = () => readdirSync(to).filter((name) => !name.endsWith('.new'))
  t.equal(backups.facts, undefined, 'nobody wants any')

  set(labels)
  await until(() => backups.facts?.lastMs !== undefined)
  const [first = ''] = names()
  t.match(first, /^swarm-\d{8}T\d{6}Z-n1\.age$/)
  const { objects, index } = await readBackup(await openAgeFile(readFileSync(join(to, first)), identity))
  t.same([index, objects.length], [store.index, 2])

  const foreign = first.replace('n1', 'n2')
  writeFileSync(join(to, foreign), 'of another manager')
  set({ ...labels, 'io.swarmctl.rebalance': 'off' })
  await sleep(clock, 50)
  t.equal(names().length, 2, 'nothing is due')
  for (let round = 1; round <= 2; round++) {
    clock.aheadMs += 6 * 3_600_000
    const before = backups.facts?.lastMs ?? 0
    set({ ...labels })
    await until(() => (backups.facts?.lastMs ?? 0) > before && names().length <= 3)
  }
  await until(() => names().length === 3)
  t.notOk(names().includes(first), 'the oldest of its own is gone')
  t.ok(names().includes(foreign), 'another manager’s stays')

  t.equal(problems, 0)
  set({ ...labels, 'io.swarmctl.backup.to': join(to, foreign) })
  await until(() => backups.problem !== '')
  t.match(backups.facts, { failures: 1, problem: /ENOTDIR/ })
  const node = aNode('n1', { description: { BackupProblem: backups.problem } })
  t.match(whyNode(store, node, { nowMs: 0, limit: 1 }).Because, [/should have written a backup.*ENOTDIR/])
  set({ ...labels, 'io.swarmctl.backup.every': 'off' })
  await until(() => backups.problem === '')
  t.equal(backups.facts, undefined)
  stop.abort()
  await running
})

t.test('incomplete and invalid settings are refused', async (t) => {
  t.equal(clusterSettingProblem(labels), undefined)
  t.match(backupSettings({ Labels: labels }), { everyMs: 6 * 3_600_000, folder: to, keep: 2, recipient })
  const { 'io.swarmctl.backup.recipient': _, ...unsealed } = labels
  t.match(clusterSettingProblem(unsealed), /io\.swarmctl\.backup\.recipient is necessary as well/)
  for (const wrong of [
    { 'io.swarmctl.backup.every': '5s' },
    { 'io.swarmctl.backup.to': 'backups' },
    { 'io.swarmctl.backup.keep': '0' },
    { 'io.swarmctl.backup.recipient': `${recipient.slice(0, -1)}1` },
  ])
    t.match(clusterSettingProblem({ ...labels, ...wrong }), /invalid value/)
})
