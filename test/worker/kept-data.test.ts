// Which kept data a prune may delete, with the lineages that nodes store on a real file system.

import { utimesSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { KEPT_LABEL } from '../../src/api/volumes/labels.ts'
import { captured, confirmed, contains, firstLineage, granted, type Lineage } from '../../src/api/volumes/lineage.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { formatTime, SystemClock } from '../../src/lib/time/clock.ts'
import { isRedundant } from '../../src/manager/control/volumes/volume-maintenance.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import type { CatalogVolume } from '../../src/worker/volumes/volume-catalog.ts'
import { type MarkedVolume, VolumeMarks } from '../../src/worker/volumes/volume-marks.ts'
import { VolumeReport } from '../../src/worker/volumes/volume-report.ts'
import { inventory } from '../manager/support/volume-cluster.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'

const ORIGINAL = 'data.replaced-20260101-000000'
const COPY = 'data.lost-20260101-000003-copy'
const LONG_AGO = '2000-01-01T00:00:00.000000000Z'
const FAR_AHEAD = '2999-01-01T00:00:00.000000000Z'

const marks = new VolumeMarks(new SeededRandom(1), new SystemClock())
const used = granted(firstLineage('data', 's'), { serviceName: 'db', slot: 1 }, LONG_AGO)
const capture = (isWritten: boolean) =>
  captured(used, { name: 'data', holders: ['n2'], history: '', stillAt: FAR_AHEAD }, isWritten)

/** Stores both lineages beside kept volumes. A `stillAt` of LONG_AGO makes the files count as changed. */
async function keep(t: Test, original: Lineage, copy: Lineage): Promise<readonly [MarkedVolume, MarkedVolume]> {
  const root = t.testdir({ [ORIGINAL]: { _data: { file: '' } }, [COPY]: { _data: { file: '' } } })
  const store = async (name: string, lineage: Lineage): Promise<MarkedVolume> => {
    const directory = join(root, name, '_data')
    await marks.write(directory, { ...lineage, stamp: name })
    return { name: 'data', directory, isKept: true }
  }
  return [await store(ORIGINAL, original), await store(COPY, copy)]
}

/** The names of those that a prune may delete. */
function redundant(original: Lineage | undefined, copy: Lineage | undefined): readonly string[] {
  const labels = { [KEPT_LABEL]: 'data' }
  const answers = new Map([
    ['n1', inventory({ name: ORIGINAL, labels, lineage: original }, { name: COPY, labels, lineage: copy })],
  ])
  const record = (Name: string) =>
    newVolume(Name, { spec: { Name, Labels: labels }, nodeId: 'n1', storage: 'plain', presence: 'present' })
  return [ORIGINAL, COPY].filter((name) => isRedundant(record(name), answers))
}

async function surveyed([original, copy]: readonly [MarkedVolume, MarkedVolume]): Promise<readonly string[]> {
  return redundant(await marks.settle(original, FAR_AHEAD), await marks.settle(copy, FAR_AHEAD))
}

t.test('of kept data and its copy with the same writes, only the copy may go', async (t) => {
  const { own, copy } = capture(false)
  t.same(await surveyed(await keep(t, own, copy)), [COPY])
})

t.test('a write by hand after the last copy keeps the original, and frees the copy', async (t) => {
  const { own, copy } = capture(false)
  t.same(await surveyed(await keep(t, { ...own, stillAt: LONG_AGO }, copy)), [COPY])
})

t.test('both stay if a task has written to the original, and a user to the kept copy', async (t) => {
  const { own, copy } = capture(true)
  const both = await keep(t, own, { ...copy, stillAt: LONG_AGO })
  t.same(await surveyed(both), [])
  t.same(await surveyed(both), [], 'also at the next survey')
})

t.test('both stay if a container has had the kept copy', async (t) => {
  const { own, copy } = capture(true)
  const both = await keep(t, own, copy)
  await marks.update(both[1], (lineage) => confirmed(lineage, '', LONG_AGO))
  t.same(await surveyed(both), [])
})

t.test("the original stays if an older swarmd has raised the copy's state beyond it", async (t) => {
  const { own, copy } = capture(true)
  t.notOk(redundant(own, { ...copy, state: own.state + 1 }).includes(ORIGINAL))
})

t.test('data whose last copy has a date from the future counts as changed, once', async (t) => {
  const { own, copy } = capture(false)
  const [original] = await keep(t, own, copy)
  const now = '2998-01-01T00:00:00.000000000Z'
  const settled = await marks.settle(original, now)
  t.same([settled?.stillAt, contains(copy, settled!)], [now, false])
  t.same(await marks.settle(original, now), settled)
})

t.test("the files tell the last write, which changes neither the data's branch nor its state", async (t) => {
  const { own, copy } = capture(true)
  const [original] = await keep(t, { ...own, writtenAt: LONG_AGO }, copy)
  const writtenAt = '2001-01-01T00:00:00.000000000Z'
  utimesSync(join(original.directory, 'file'), new Date(writtenAt), new Date(writtenAt))
  const before = (await marks.read(original))!
  await marks.noteLastWrite(original, before)
  t.same(await marks.read(original), { ...before, writtenAt })
})

t.test('a last write in the future becomes the present, when the clock has run steadily', async (t) => {
  const { own, copy } = capture(true)
  const [{ directory }] = await keep(t, own, copy)
  const clock = new VirtualClock()
  const report = new VolumeReport({ containers: { written: async () => new Set() }, marks, clock })
  const writtenAt = async (): Promise<string | undefined> => {
    const lineage = await marks.read({ name: 'data', directory, isKept: false })
    const found: CatalogVolume = { ...inventory({ lineage }).volumes[0]!, directory }
    const [volume] = await report.withLineages([found], { kind: 'list', maxSizeAgeMs: 1 })
    return volume?.lineage?.writtenAt
  }
  t.equal(await writtenAt(), FAR_AHEAD)
  await clock.advance(600_000)
  const now = formatTime(clock.wallMs())
  t.equal(await writtenAt(), now)
  await clock.advance(600_000)
  t.equal(await writtenAt(), now)
})
