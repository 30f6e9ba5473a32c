// Which errors of `restic restore` count on a node with SELinux. test/release-check/booted-selinux.test.ts has the real refusals.

import t from 'tap'
import { RefusedLabels } from '../../src/worker/backups/refused-labels.ts'

const removal = (path: string, attribute = 'security.selinux'): string =>
  `ignoring error for ${path}: xattr.LRemove /copy${path} ${attribute}: permission denied`

function read(...reports: readonly string[]): { passed: readonly string[]; areOnlyErrors: boolean } {
  const passed: string[] = []
  const labels = new RefusedLabels((line) => passed.push(line))
  for (const line of reports.join('\n').split('\n')) labels.take(line)
  labels.flush()
  return { passed, areOnlyErrors: labels.areOnlyErrors }
}

t.test('a restore is complete if SELinux has only kept its labels', async (t) => {
  const reports = ['/volume/a: b', '/volume/two\nlines', '/volume'].map((path) => removal(path))
  t.same(read(...reports, 'Fatal: There were 3 errors'), { passed: [], areOnlyErrors: true })
  t.same(read(...reports), { passed: [], areOnlyErrors: false }, 'restic has not come to its end')
})

t.test('every other error counts, and is passed on', async (t) => {
  const end = 'Fatal: There were 2 errors'
  for (const other of [
    'ignoring error for /volume/a: ciphertext verification failed',
    'ignoring error for /volume/two\nlines: no space left on device',
    removal('/volume/a', 'user.note'),
  ]) {
    const expected = { passed: [...other.split('\n'), end], areOnlyErrors: false }
    t.same(read(other, removal('/volume'), end), expected)
    t.same(read(removal('/volume'), other, end), expected)
  }
})
