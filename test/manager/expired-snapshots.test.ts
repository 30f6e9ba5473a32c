// Retention, on chosen histories and on seeded ones in which clocks are wrong and volumes fail, change their names and lose their data.

import t from 'tap'
import { type HistoryLength, parseHistoryLength } from '../../src/api/backups/history-length.ts'
import type { Snapshot, SnapshotSubject, VolumeSubject } from '../../src/api/backups/snapshot-tags.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { formatTime, parseTime } from '../../src/lib/time/clock.ts'
import { expiredSnapshots, type Retention } from '../../src/manager/backups/expired-snapshots.ts'
import { quickOrFull } from '../support/soak.ts'

t.setTimeout(600_000)
const HOUR_MS = 3_600_000
const DAY_MS = 24 * HOUR_MS
const YEAR_MS = 365 * DAY_MS
const START_MS = parseTime('2026-01-01T03:00:00Z')
const STATE: SnapshotSubject = { kind: 'state', uses: [] }

function volume(name: string, fields: Partial<VolumeSubject> = {}): VolumeSubject {
  const place = { stack: '', service: '', slot: 0, node: 'n1', labels: {} }
  return { kind: 'volume', name, line: name, ...place, sizeBytes: 1, isEmpty: false, ...fields }
}

class Repository {
  snapshots: readonly Snapshot[] = []
  number = 0
  readonly length: HistoryLength
  #made = 0

  constructor(length: string) {
    this.length = parseHistoryLength(length)!
  }

  add(timeMs: number, subject: SnapshotSubject, number = this.number): Snapshot {
    const id = String(++this.#made)
      .padStart(8, '0')
      .padEnd(64, 'f')
    const snapshot = { ...subject, id, timeMs, clusterId: 'c', writer: 'c', runId: `r${number}`, number }
    this.snapshots = [...this.snapshots, snapshot]
    return snapshot
  }

  /** Returns what it has removed. */
  prune(given: Partial<Retention> = {}): readonly Snapshot[] {
    const { number: runNumber, length } = this
    const retention = { runNumber, length, lengthOf: () => length, needed: new Set<string>(), ...given }
    const expired = expiredSnapshots(this.snapshots, retention)
    this.snapshots = this.snapshots.filter((one) => !expired.includes(one))
    return expired
  }

  run(timeMs: number, subjects: readonly SnapshotSubject[], given?: Partial<Retention>): void {
    this.number++
    for (const subject of subjects) this.add(timeMs, subject)
    this.prune(given)
  }

  /** One run on each of the next days. */
  daily(days: number, subjects: readonly SnapshotSubject[], given?: Partial<Retention>): void {
    for (let left = days; left > 0; left--) this.run(START_MS + this.number * DAY_MS, subjects, given)
  }

  runsOf(name: string): readonly number[] {
    return this.snapshots.filter((one) => (one.kind === 'state' ? 'state' : one.name) === name).map((one) => one.number)
  }
}

t.test('the length of a history is a list of periods that keeps something', async (t) => {
  t.strictSame(parseHistoryLength(' months=999, hours=1 days=0'), { hours: 1, days: 0, weeks: 0, months: 999 })
  for (const text of ['', '7', 'days=0', 'days=-1', 'days=1.5', 'days=1000', 'days=1,days=2', 'years=1', 'days=1,'])
    t.equal(parseHistoryLength(text), undefined, text)
})

t.test('the last snapshot of each hour, day, week and month stays', async (t) => {
  const repository = new Repository('hours=60,days=4,weeks=3,months=4')
  for (let hour = 0; hour <= 24 * 120; hour++) repository.run(START_MS + hour * HOUR_MS, [volume('a'), STATE])
  const times = repository.snapshots.filter(({ kind }) => kind === 'volume').map(({ timeMs }) => formatTime(timeMs))
  const older = ['02-28T23', '03-31T23', '04-19T23', '04-26T23', '04-28T16']
  t.strictSame(
    times.slice(0, 5).map((time) => time.slice(5, 13)),
    older,
  )
  t.equal(times.length, 4 + 60)
  t.strictSame(repository.runsOf('state'), repository.runsOf('a'))
})

t.test('nothing goes after a run that has stored no state, nor of a volume that is failing', async (t) => {
  const repository = new Repository('days=1')
  repository.daily(10, [volume('a'), volume('b')])
  t.equal(repository.snapshots.length, 20)
  repository.daily(1, [volume('a'), STATE], { lengthOf: ({ name }) => (name === 'b' ? 'all' : repository.length) })
  t.strictSame(repository.runsOf('a'), [8, 9, 10, 11])
  t.equal(repository.runsOf('b').length, 10)
})

t.test('a history continues under a new name, and the last snapshot of the old name stays', async (t) => {
  const repository = new Repository('days=7')
  repository.daily(10, [volume('a'), STATE])
  repository.daily(5, [volume('b', { line: 'a' }), STATE])
  t.strictSame(repository.runsOf('a'), [9, 10])
  repository.daily(10, [volume('b', { line: 'a' }), STATE])
  t.strictSame(repository.runsOf('a'), [10])
})

t.test('the history of a removed, replaced or emptied volume stays as it was', async (t) => {
  for (const successors of [[], [volume('a', { line: 'new' })], [volume('a', { isEmpty: true })]]) {
    const repository = new Repository('days=7')
    repository.daily(10, [volume('a'), STATE])
    repository.daily(100, [...successors, STATE])
    t.strictSame(repository.runsOf('a').slice(0, 7), [4, 5, 6, 7, 8, 9, 10])
    t.equal(repository.runsOf('a').length, 7 + 7 * successors.length)
  }
})

t.test("a volume may have a longer history than the cluster, and a kept state keeps its run's volumes", async (t) => {
  const repository = new Repository('days=7')
  const lengthOf: Retention['lengthOf'] = ({ name }) => parseHistoryLength(name === 'long' ? 'days=20' : 'days=1')!
  repository.daily(30, [volume('long'), volume('short'), STATE], { lengthOf })
  t.equal(repository.runsOf('long').length, 20)
  t.strictSame(repository.runsOf('short'), repository.runsOf('state'))
})

t.test('an image stays while a kept state names it', async (t) => {
  const repository = new Repository('days=7')
  const { id } = repository.add(START_MS, { kind: 'image', name: 'shop', imageId: 'x' }, 1)
  repository.daily(20, [{ kind: 'state', uses: [id.slice(0, 8)] }])
  repository.daily(6, [STATE])
  t.strictSame(repository.runsOf('shop'), [1])
  repository.daily(1, [STATE])
  t.strictSame(repository.runsOf('shop'), [])
})

t.test('snapshots with numbers that no run has had push nothing out', async (t) => {
  const repository = new Repository('days=7')
  for (let day = 0; day < 30; day++) repository.add(START_MS + YEAR_MS + day * DAY_MS, volume('a'), 1_000 + day)
  repository.daily(10, [volume('a'), STATE])
  t.equal(repository.runsOf('a').length, 30 + 7)
})

t.test('a run with a wrong clock costs one period at most, and goes like any other', async (t) => {
  for (const offsetMs of [10 * YEAR_MS, -10 * YEAR_MS]) {
    const repository = new Repository('days=14')
    repository.daily(20, [volume('a'), STATE])
    repository.run(START_MS + offsetMs, [volume('a'), STATE])
    t.strictSame([repository.runsOf('a')[0], repository.runsOf('a').length], [8, 14])
    repository.daily(14, [volume('a'), STATE])
    t.equal(repository.runsOf('a')[0], 22)
  }
})

/** The error of the leader's clock in each run: years, as often as it likes, or any other amount for one stretch. */
function drawClock(random: SeededRandom): (run: number) => number {
  const [from, count] = [random.below(200), [1, 5, 1_000][random.below(3)]!]
  const sign = random.below(2) * 2 - 1
  const onceMs = sign * [0, 2 * HOUR_MS, 3 * DAY_MS, 40 * DAY_MS, 10 * YEAR_MS][random.below(5)]!
  if (random.below(3) > 0) return (run) => (run >= from && run < from + count ? onceMs : 0)
  return () => (random.below(3) - 1) * 7 * YEAR_MS
}

/** Returns the first broken promise, and how many snapshots are left. */
function playHistory(seed: number): { readonly broken?: string; readonly left: number } {
  const random = new SeededRandom(seed)
  const repository = new Repository(`hours=${random.below(4)},days=${1 + random.below(4)},months=${random.below(3)}`)
  const everyMs = [HOUR_MS, 5 * HOUR_MS, DAY_MS, 7 * DAY_MS][random.below(4)]!
  const errorMs = drawClock(random)
  const trueMs = new Map<Snapshot, number>()
  const partners = new Map<Snapshot, readonly Snapshot[]>()
  const last = new Map<string, Snapshot>()
  let subjects = [volume('a'), volume('b')]
  let nowMs = START_MS
  for (let run = 0; run < 250; run++) {
    nowMs += Math.round(2 * everyMs * random.float())
    const timeMs = nowMs + errorMs(repository.number++)
    const add = (subject: SnapshotSubject): Snapshot => {
      const snapshot = repository.add(timeMs, subject)
      trueMs.set(snapshot, nowMs)
      return snapshot
    }
    const changes = (one: VolumeSubject) => [{ name: `n${run}` }, { line: `l${run}` }, { isEmpty: !one.isEmpty }]
    subjects = subjects.map((one) => ({ ...one, ...changes(one)[random.below(200)] }))
    const stored = subjects.filter(() => random.below(10) > 0)
    for (const one of stored) last.set(`${one.line} ${one.name} ${one.isEmpty}`, add(one))
    const own = subjects.flatMap((one) => last.get(`${one.line} ${one.name} ${one.isEmpty}`) ?? [])
    const hasState = random.below(10) > 0
    if (hasState) partners.set(add(STATE), own)
    const needed = repository.snapshots[random.below(repository.snapshots.length)]
    const expired = repository.prune({ needed: new Set([needed?.id ?? '']) })
    const promises = {
      'pruning follows a success': hasState || expired.length === 0,
      'the last 48 hours stay': expired.every((one) => nowMs - trueMs.get(one)! > 48 * HOUR_MS),
      'the last snapshot stays': ![...last.values()].some((one) => expired.includes(one)),
      'a snapshot in use stays': !expired.some((one) => one === needed),
      'a state keeps its volumes': !repository.snapshots.some((state) =>
        partners.get(state)?.some((one) => expired.includes(one) && one.number === state.number),
      ),
    }
    const broken = Object.entries(promises).find(([, holds]) => !holds)?.[0]
    if (broken) return { broken: `seed ${seed}, run ${run}: ${broken}`, left: 0 }
  }
  return { left: repository.snapshots.length }
}

t.test('pruning keeps its promises in seeded histories, and still prunes', async (t) => {
  const results = Array.from({ length: quickOrFull(15, 300) }, (_, seed) => playHistory(seed))
  t.strictSame(
    results.flatMap(({ broken }) => broken ?? []),
    [],
  )
  t.ok(results.filter(({ left }) => left < 250).length >= 0.8 * results.length, 'of about 670 snapshots')
})

t.test(
  'marked snapshots displace no other; inconsistent ones go once there is a good one, replaced data stays',
  async (t) => {
    const repository = new Repository('days=3')
    const runsOf = (mark: VolumeSubject['mark']): readonly number[] =>
      repository.snapshots.flatMap((one) => (one.kind === 'volume' && one.mark === mark ? one.number : []))
    repository.daily(1, [volume('data', { mark: 'replaced' })])
    repository.daily(3, [volume('data'), STATE])
    repository.daily(10, [volume('data', { mark: 'inconsistent' }), STATE])
    t.same(
      [runsOf(undefined), runsOf('inconsistent')],
      [
        [2, 3, 4],
        [11, 12, 13, 14],
      ],
    )
    repository.daily(4, [volume('data'), STATE])
    t.same([runsOf('inconsistent'), runsOf('replaced')], [[], [1]])
  },
)
