// Reads the progress that rsync prints.

import t from 'tap'
import { lastProgress } from '../../src/worker/volumes/rsync.ts'

/** What `rsync --info=progress2 --no-human-readable` has printed for one file. */
const OUTPUTS: Readonly<Record<string, readonly [string, string]>> = {
  '3.2.7': [
    '\r          32768   1%    0.00kB/s    0:00:00  ',
    '\r        3000000 100%  707.44MB/s    0:00:00 (xfr#1, to-chk=0/2)\n',
  ],
  '3.5.3': [
    '\r          32768B   1%       0B/s   ??:??:??  ',
    '\r        3000000B 100% 423890285B/s    0:00:00 (xfr#1, to-chk=0/2)\n',
  ],
}

for (const [version, [first, last]] of Object.entries(OUTPUTS))
  t.test(`the last line of rsync ${version} gives the bytes and the percentage`, async (t) => {
    t.same(lastProgress(first), { bytes: 32_768, percent: 1, endsFile: false })
    t.same(lastProgress(first + last), { bytes: 3_000_000, percent: 100, endsFile: true })
    t.equal(lastProgress(first.slice(0, 14)), undefined, 'half a line')
  })
