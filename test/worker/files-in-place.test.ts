// Which of a machine's real files a recovery may replace.

import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { replacesFiles } from '../../src/worker/volumes/files-in-place.ts'

t.test('only files count, and no download', async (t) => {
  const root = t.testdir({ full: { rows: '' }, empty: { part: {}, '.swarmctl-x': { rows: '' } } })
  const found = ['full', 'full/rows', 'empty', 'absent'].map((name) => replacesFiles(join(root, name), 'mounts'))
  t.same(await Promise.all(found), [true, true, false, false])
})

t.test('without a label, a file of the system stays, also behind a link', async (t) => {
  const link = join(t.testdir(), 'link')
  symlinkSync('/etc/passwd', link)
  await t.rejects(replacesFiles(link, 'system'), { code: 'FOLDER_FIXED' })
  t.equal(await replacesFiles('/etc/an-application-that-is-not-there', 'system'), false)
})
