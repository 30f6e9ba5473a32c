// What scripts/tap-files.mjs reports and records about a test file.

import { spawnSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../lab/layout.ts'

const printing = (tap: string): string => `console.log(${JSON.stringify(tap)})`

t.test('only a file that has run and passed is recorded as passed', async (t) => {
  const files = {
    'passes.js': printing('ok 1\n1..1'),
    'fails.js': printing('not ok 1\n1..1'),
    'skips.js': printing('1..0 # there is no engine'),
  }
  const cwd = t.testdir(files)
  const record = join(cwd, 'record')
  const { stdout } = spawnSync(process.execPath, [join(projectRoot, 'scripts/tap-files.mjs'), ...Object.keys(files)], {
    cwd,
    env: { SWARMCTL_TEST_PASSED: record },
    encoding: 'utf8',
  })
  t.equal(readFileSync(record, 'utf8'), 'passes.js\n')
  t.match(stdout, /^skip skips\.js: there is no engine$/m)
  t.match(stdout, /, 1 skipped\n1 passed, 1 failed\n$/)
})
