// `--folder` chooses the conditions that a run negates, and the test files that it runs.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { draw } from './draw.ts'
import { nearestTests } from './nearest-tests.ts'
import { readRequest } from './request.ts'

/** Its first line comes from the third of the source. */
const MAP = JSON.stringify({ version: 3, sources: ['source.ts'], names: [], mappings: 'AAEA' })
const FILES = {
  'src/a/one.ts': '',
  'src/a/deep/two.ts': '',
  'src/b/three.ts': '',
  'build/src/a/one.js': "import './deep/two.js'; if (one) f()",
  'build/src/a/one.js.map': MAP,
  'build/src/a/deep/two.js': 'if (two) f()',
  'build/src/a/deep/two.js.map': MAP,
  'build/src/a/moved.js': 'if (moved) f()',
  'build/src/b/three.js': '',
  'build/test/a/direct.js': "import { f } from '../../src/a/deep/two.js'",
  'build/test/a/indirect.js': "await import('../../src/a/one.js')",
  'build/test/b/other.js': "import '../../src/a/deep/two.js'",
  'build/test/b/unrelated.js': "import '../../src/b/three.js'",
  'build/test/sim/slow.js': "import '../../src/a/deep/two.js'",
}

const root = mkdtempSync(join(tmpdir(), 'mutations-'))
t.teardown(() => rmSync(root, { recursive: true }))
for (const [path, text] of Object.entries(FILES)) {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), text)
}
const request = (line: string) => readRequest(root, line.split(' '))
const drawn = (line: string) => draw(root, request(line))

t.test('the cases run by default only for the default folders', async (t) => {
  t.has(request('--seed 1'), { folders: ['src/manager/orchestrator', 'src/manager/tasks'], cases: 1000 })
  t.has(request('--folder ./src/a/ --folder src/b'), { folders: ['src/a', 'src/b'], cases: 0 })
  t.has(request('--folder src/a --cases 5'), { cases: 5 })
})

t.test('a path that is no folder of src/ is refused, as is a run without anything to try', async (t) => {
  for (const path of ['src/nowhere', 'src/a/one.ts', 'build', 'src/../build', '/', 'a'])
    t.throws(() => request(`--folder ${path}`), { message: `"${path}" is none` })
  t.throws(() => request('--folder src/a --no-unit'), /nothing to run/)
  t.throws(() => drawn('--folder src/b'), /no condition of src\/b/)
  t.throws(() => drawn('--folder src/a --count 1 --only 2'), /--only 2 is not among/)
})

t.test('a folder includes its subfolders once, and a seed repeats the numbers of its mutations', async (t) => {
  const all = drawn('--folder src/a --folder src/a/deep --seed 1')
  t.strictSame(all.map(({ text }) => text).sort(), ['src/a/deep/two.ts:3: !(two)', 'src/a/one.ts:3: !(one)'])
  t.strictSame(drawn('--folder src/a --seed 1 --only 2'), [all[1]])
  t.strictSame(drawn('--folder src/a --seed 1 --skip 1'), [all[1]])
})

t.test('only tests that import a mutated file run: the nearest first, the simulators last', async (t) => {
  const order = ['test/a/direct.js', 'test/a/indirect.js', 'test/b/other.js', 'test/sim/slow.js']
  const tests = ['test/b/unrelated.js', ...order.toReversed()]
  t.strictSame(
    nearestTests(join(root, 'build'), tests, ['src/a/deep/two.js']).map(({ file }) => file),
    order,
  )
})
