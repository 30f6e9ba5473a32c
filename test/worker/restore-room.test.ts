// The room that a restore needs, for real files with holes and hard links.

import { linkSync, truncateSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { placeOf, requireWayBack } from '../../src/worker/backups/restore-room.ts'
import { measureTree, type TreeSize } from '../../src/worker/volumes/directories.ts'

const MIB = 1024 ** 2
const ROOM = { directory: '/disk', besideBytes: 100 * MIB, inPlaceBytes: 200 * MIB }

/** One file that is a hole of this length, under two names. */
function sparseTree(t: Test, lengthMib: number): Promise<TreeSize> {
  const root = t.testdir({ image: '' })
  truncateSync(join(root, 'image'), lengthMib * MIB)
  linkSync(join(root, 'image'), join(root, 'link'))
  return measureTree(root, new AbortController().signal)
}

t.test('a restic that fills holes is refused, with the need and the cause', async (t) => {
  const size = await sparseTree(t, 400)
  t.throws(() => placeOf(size, ROOM, false), /needs 400MiB, and there is room for 200MiB.* 0\.15 .* restores holes/)
  t.equal(placeOf(size, ROOM, true), 'beside')
  t.throws(() => placeOf({ ...size, diskBytes: 300 * MIB }, ROOM, true), /needs 300MiB, .*: free some space$/)
})

t.test('a hard link counts once, and a snapshot of 0.4.0 is tried if its holes may let it fit', async (t) => {
  t.equal(placeOf(await sparseTree(t, 150), ROOM, false), 'in place')
  t.equal(placeOf({ sizeBytes: 400 * MIB }, ROOM, true), 'beside')
  t.throws(() => placeOf({ sizeBytes: 400 * MIB }, ROOM, false), /needs 400MiB/)
})

t.test('data that this restic could not bring back is not replaced', async (t) => {
  const size = await sparseTree(t, 400)
  t.throws(
    () => requireWayBack(size, 200 * MIB, false),
    /could not be restored to this disk, .* 400MiB.* restores holes/,
  )
  t.doesNotThrow(() => requireWayBack(size, 200 * MIB, true))
})
