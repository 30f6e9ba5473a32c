// The time of a volume's last write, from a real file system.

import { statSync, utimesSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { lastChangeSince } from '../../src/worker/volumes/directories.ts'

const { signal } = new AbortController()

t.test('the last write is the latest file, by the earlier of its two times', async (t) => {
  const directory = t.testdir({ older: '', newer: '' })
  utimesSync(join(directory, 'older'), 1_000, 1_000)
  utimesSync(join(directory, 'newer'), 2_000, 2_000)
  t.equal(await lastChangeSince(directory, 0, signal), 2_000_000, 'files from a snapshot keep their own time')

  const inFiftyYears = statSync(directory).ctimeMs / 1000 + 50 * 365 * 86_400
  utimesSync(join(directory, 'older'), inFiftyYears, inFiftyYears)
  const { ctimeMs } = statSync(join(directory, 'older'))
  t.ok(Math.abs((await lastChangeSince(directory, 0, signal))! - ctimeMs) < 1, 'no program can date a write ahead')
  t.equal(await lastChangeSince(directory, ctimeMs + 1_000, signal), undefined)
})

t.test('files that vanish before they are read are no error', async (t) => {
  t.equal(await lastChangeSince(join(t.testdir(), 'vanished'), 0, signal), undefined)
})
