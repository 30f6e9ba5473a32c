// Which snapshots a restore suspects of a half-done migration.

import t from 'tap'
import { formatTime } from '../../src/lib/time/clock.ts'
import { halfDoneNotes } from '../../src/manager/backups/half-done-migration.ts'
import type { VolumeSnapshot } from '../../src/manager/backups/match-snapshots.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { after, ReleasedStack, shopJob, shopService } from './support/released-stack.ts'
import { stepped } from './support/stepped-stack.ts'

const FORMS = {
  web: (step: string, web: string) => [stepped('web', web, {}, [{ image: step }])],
  migrate: (step: string, web: string) => [
    shopJob('migrate', step),
    shopService('web', web, after('migrate:completed')),
  ],
}

for (const [name, specs] of Object.entries(FORMS))
  t.test(`a snapshot between a failed and a successful migration of ${name} gets a warning`, async (t) => {
    const shop = await ReleasedStack.start(t)
    const { store, clock } = shop.cluster
    const takenAfter = async (step: string, web: string): Promise<number> => {
      await shop.deploy(specs(step, web))
      await clock.advance(60_000)
      return clock.wallMs()
    }
    const notes = (timeMs: number, volume?: Parameters<typeof halfDoneNotes>[2]): string =>
      halfDoneNotes(store, { stack: 'shop', timeMs } as VolumeSnapshot, volume).join('\n')
    const goodMs = await takenAfter('exit-500:1', 'ok:1')
    const badSiteMs = await takenAfter('exit-500:2', 'broken')
    const failedMs = await takenAfter('crash-500', 'ok:3')
    const failedAgainMs = await takenAfter('crash-600', 'ok:3')
    const mendedMs = await takenAfter('exit-500:4', 'ok:4')
    t.same([notes(goodMs), notes(badSiteMs), notes(mendedMs)], ['', '', ''])
    t.match(notes(failedMs), new RegExp(`^WARNING: the migration ${name} had failed in release 3, .*--at \\S+Z`))
    t.equal(notes(failedAgainMs), notes(failedMs))
    const restored = {
      id: 'r',
      snapshotId: 's',
      takenAt: formatTime(goodMs),
      at: formatTime(failedMs - 1_000),
      stamp: '',
      keptAs: '',
      generation: 1,
    }
    const fields = { spec: { Name: 'data', Labels: {} }, nodeId: 'n1', storage: 'plain', presence: 'present' } as const
    t.equal(notes(failedMs, newVolume('data', { ...fields, restored })), '', 'a restore had undone it')
  })
