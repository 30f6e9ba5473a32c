// What the view of a service makes of tasks, samples and audit records.

import t from 'tap'
import type { AuditRecord } from '../../src/api/cluster/audit.ts'
import type { OverviewTask } from '../../src/api/observe/overview.ts'
import { type UsageRowJson, type UsageSeries, usageValues } from '../../src/api/observe/usage.ts'
import type { ReleaseCause } from '../../src/api/releases/records.ts'
import type { TaskJson } from '../../src/api/responses/docker-json.ts'
import type { UpdateStatus } from '../../src/api/spec.ts'
import { axisOf, type Chart, captionOf, chartsOf, chartText } from '../../src/ui/model/charts.ts'
import { slotsOf, taskListPauseMs, updateSteps } from '../../src/ui/model/slots.ts'
import type { Snapshot } from '../../src/ui/model/snapshot.ts'
import { changeText, readable } from '../../src/ui/model/texts.ts'

const MIB = 2 ** 20
const at = (minute: number): string => `2030-01-01T00:0${minute}:00Z`
const task = (ID: string, Slot: number, minute: number): TaskJson => ({
  ID,
  Slot,
  CreatedAt: at(minute),
  DesiredState: 'running',
  Status: { State: 'running' },
})

function snapshotOf(live: Readonly<Record<string, Partial<OverviewTask>>>): Snapshot {
  const running = { ServiceID: 's', NodeID: 'n', Slot: 1, State: 'running', DesiredState: 'running' } as const
  const tasks = new Map(Object.entries(live).map(([ID, fields]) => [ID, { ...running, ID, ...fields }]))
  return { nodes: new Map(), services: new Map(), tasks }
}

function steps(tasks: readonly TaskJson[], update: UpdateStatus, snapshot: Snapshot): readonly string[] {
  return updateSteps(slotsOf(tasks, snapshot), { StartedAt: at(2), ...update }, snapshot).map(
    ({ slot, from, to, condition }) => `${slot}: ${from?.ID} > ${to?.ID}, ${condition.word}`,
  )
}

t.test('an update has a step for each slot, in the order of their numbers', async (t) => {
  const tasks = [task('c', 10, 0), task('a', 1, 0), task('a2', 1, 2), task('b', 2, 0), task('b2', 2, 3)]
  const snapshot = snapshotOf({ a2: {}, b2: { State: 'starting' }, c: { Outdated: true } })
  t.same(steps(tasks, { State: 'updating' }, snapshot), [
    '1: a > a2, done',
    '2: b > b2, starting',
    '10: c > undefined, to do',
  ])
})

t.test('a slot whose new task is only prepared is still to do', async (t) => {
  const tasks = [task('a', 1, 0), task('a2', 1, 2)]
  const snapshot = snapshotOf({ a: { Outdated: true }, a2: { State: 'ready', DesiredState: 'ready' } })
  t.same(steps(tasks, { State: 'updating' }, snapshot), ['1: a > a2, to do'])
})

t.test('restarts and new slots after an update are none of its steps', async (t) => {
  const tasks = [task('a', 1, 0), task('a2', 1, 2), task('a3', 1, 5), task('b', 2, 6)]
  t.same(steps(tasks, { State: 'completed', CompletedAt: at(3) }, snapshotOf({ a3: {}, b: {} })), ['1: a > a2, done'])
})

t.test('a rollback replaces the failed update’s tasks, and leaves the others', async (t) => {
  const tasks = [task('a', 1, 0), task('bad', 1, 2), task('back', 1, 3), task('b', 2, 0)]
  t.same(steps(tasks, { State: 'rollback_started' }, snapshotOf({ back: {}, b: {} })), ['1: bad > back, done'])
})

const none = { Cores: 0, MemoryBytes: 0 }
const row: UsageRowJson = {
  ...usageValues(() => 10 * MIB),
  Cores: 0.1,
  ID: 's',
  Name: 'web',
  Tasks: 1,
  Limits: { Cores: 0, MemoryBytes: 100 * MIB },
  TaskLimits: none,
  Reservations: { Cores: 0.25, MemoryBytes: 0 },
}

function seriesOf(memory: readonly (number | null)[]): UsageSeries {
  const idle = memory.map((value) => value && 0)
  return {
    StartMs: 0,
    StepMs: 1,
    Cores: idle,
    MemoryBytes: memory,
    PeakMemoryBytes: memory.map((value) => value && 2 * value),
    ReceivedBytesPerSecond: idle,
    SentBytesPerSecond: idle,
    Mean: usageValues(() => 20 * MIB),
    TaskPeakMemoryBytes: 0,
  }
}

t.test('a plot reaches its bounds in round steps, and says its values', async (t) => {
  const [cpu, memory] = chartsOf(row, seriesOf([10 * MIB, null, 30 * MIB]))
  t.same(axisOf(memory!).map(memory!.text), ['0 B', '32 MiB', '64 MiB', '96 MiB', '128 MiB'])
  t.same(axisOf(cpu!).map(cpu!.text), ['0 %', '10 %', '20 %', '30 %'])
  t.equal(chartText(memory!), 'Memory: used 10 MiB now, 20 MiB on average, 60 MiB at most; limit 100 MiB')
})

t.test('plots begin near the first sample, and need one', async (t) => {
  const young = (steps: number) => Array.from({ length: 100 }, (_, step) => (step < 100 - steps ? null : MIB))
  const spans = [0, 1, 50].map((steps) => chartsOf(row, seriesOf(young(steps)))[0]?.timesMs.length)
  t.same(spans, [undefined, 20, 50])
})

t.test('a record names the fields of this service only', async (t) => {
  const image = 'TaskTemplate.ContainerSpec.Image'
  const record: AuditRecord = {
    Time: at(0),
    User: 'ci',
    From: '',
    Node: '',
    Action: 'deploy',
    Outcome: 'done',
    Request: 'POST /services/web/update?rollback=previous',
    Objects: [
      { Kind: 'service', Name: 'db', Change: 'update', Fields: ['Labels'] },
      {
        Kind: 'service',
        Name: 'web',
        Change: 'update',
        Fields: [image, 'TaskTemplate.Resources'],
        Values: { Image: 'web:1' },
      },
    ],
  }
  t.same(changeText(record, 'web'), { action: 'roll back', fields: ['Image=web:1', 'Resources'] })
  t.same(changeText({ ...record, Program: 'sh' }, 'web'), { action: 'exec sh in web', fields: [] })
  const inRelease = (Cause: ReleaseCause): string =>
    changeText({ ...record, Release: { Number: 2, Cause } }, 'web').action
  t.equal(inRelease('rollback'), 'roll back in release 2')
  t.equal(inRelease('take-back'), 'roll back in release 2')
  t.equal(inRelease('deploy'), 'update in release 2')
  t.equal(inRelease('restore'), 'update in release 2', 'a restore is no rollback')
})

t.test('texts get local times, and short ids of tasks only', async (t) => {
  const id = 'abcdefghijklmnopqrstuvwxy'
  const noon = new Date(2030, 0, 1, 12)
  const text = `task ${id} on node ${id} at ${noon.toISOString()}`
  t.equal(readable(text, noon.getTime()), `task abcdef on node ${id} at 12:00:00`)
  t.match(readable(text, 0), / at Jan 01, 12:00:00$/)
})

t.test('the more tasks a service has, the less often the page reads them', async (t) => {
  t.same([3, 1_000, 100_000].map(taskListPauseMs), [30, 10_000, 60_000])
})

t.test('a plot says how much time it covers, and that memory shows peaks', async (t) => {
  const chart: Chart = {
    title: 'CPU',
    timesMs: [0, 300_000],
    curves: [],
    bounds: [],
    leastTop: 1,
    isBinary: false,
    text: String,
  }
  t.same([chart, { ...chart, title: 'Memory' }].map(captionOf), ['last 5 min', 'peaks of the last 5 min'])
})
