// A volume that a user removes by name is given up. One that disappears in another way is waited for.

import t from 'tap'
import { captured, firstLineage, granted } from '../../src/api/volumes/lineage.ts'
import { RemovedVolumes } from '../../src/worker/volumes/removed-volumes.ts'
import type { SmallCluster } from './support/small-cluster.ts'
import { COPIED, places, record, report, reportWithCopies, spec, start, waitText } from './support/volume-cluster.ts'

const AT = '2026-01-01T00:00:00Z'
const WRITTEN = granted(firstLineage('data', 's1'), { serviceName: 'db', slot: 1 }, AT)
const { copy, own: source } = captured(WRITTEN, { ...WRITTEN, stillAt: AT }, false)

/** `db` has run on n3, has a copy on n2, and is scaled to 0. */
async function idle(): Promise<SmallCluster> {
  const c = await start(spec([COPIED], 0))
  for (const id of ['n1', 'n2']) await c.setAvailability(id, 'pause')
  await c.scale('db', 1)
  await places(c)
  for (const id of ['n1', 'n2']) await c.setAvailability(id, 'active')
  await report(c, 'n3', { lineage: source })
  await reportCopy(c, record(c, 'n3').id)
  await c.scale('db', 0)
  await places(c)
  return c
}

function reportCopy(c: SmallCluster, id: string): ReturnType<typeof reportWithCopies> {
  return reportWithCopies(c, 'n2', [], [{ id, generations: [1], details: [{ takenAt: AT, lineage: copy }] }])
}

async function remove(c: SmallCluster, Stamp: string, succeeds = true): Promise<void> {
  const removed = new RemovedVolumes(
    async (Name) => ({ Name, Stamp, Line: Stamp === 's1' ? source.line : '' }),
    () => {},
  )
  await removed.during('data', async () => succeeds)
  await c.changeNode('n3', ({ description }) => ({ description: { ...description, ...removed.description() } }))
}

t.test('after a removal by name, the task starts on that node, and the copy is kept', async (t) => {
  for (const found of [[], [{ lineage: firstLineage('data', 's2') }]]) {
    const c = await idle()
    const { id } = record(c, 'n3')
    await report(c, 'n3')
    await remove(c, 's1')
    await report(c, 'n3', ...found)
    t.match((await reportCopy(c, id)).copiesToKeep, [{ id }])
    await c.scale('db', 1)
    t.equal(await places(c), 'n3', found.length > 0 ? 'restored' : 'not surveyed since the restore')
  }
})

t.test('the task waits if the removal was refused, or was that of earlier data', async (t) => {
  for (const [stamp, succeeds] of [
    ['s1', false],
    ['s0', true],
  ] as const) {
    const c = await idle()
    await remove(c, stamp, succeeds)
    await report(c, 'n3')
    await c.scale('db', 1)
    t.equal(await places(c), '')
    t.match(waitText(c), 'waiting for the volume data, which was removed from node n3')
  }
})
