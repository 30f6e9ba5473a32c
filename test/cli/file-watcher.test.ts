// The watcher of `stack watch`, on real files. Each step ends with a mark, whose event the kernel queues after all others.

import { execFileSync } from 'node:child_process'
import { realpathSync } from 'node:fs'
import { basename, join, relative } from 'node:path'
import t, { type Test } from 'tap'
import { FileWatcher } from '../../src/cli/commands/stack/watch/file-watcher.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'

function watching(t: Test, files: Parameters<Test['testdir']>[0], maxFiles = 100_000) {
  const folder = realpathSync(t.testdir(files))
  const watcher = new FileWatcher({
    paths: [join(folder, 'src'), join(folder, 'mark')],
    concerns: (path) => !path.endsWith('.tmp'),
    looksInto: (path) => basename(path) !== 'ignored',
    maxFiles,
    clock: new SystemClock(),
    warn: (text) => t.fail(text),
  })
  t.teardown(() => watcher.close())
  const batches = watcher.changes(new AbortController().signal)
  const nameOf = ({ path, isFolder }: { path: string; isFolder: boolean }): string =>
    relative(folder, path) + (isFolder ? '/' : '')
  let marks = 0
  const after = async (script: string): Promise<readonly string[]> => {
    const mark = `mark${++marks}`
    execFileSync('sh', ['-ec', `${script}; touch ${mark}`], { cwd: folder })
    const names = new Set<string>()
    while (!names.has(mark)) for (const change of (await batches.next()).value) names.add(nameOf(change))
    return [...names].filter((name) => !name.startsWith('mark')).sort()
  }
  return { found: watcher.found.map(nameOf).sort(), after }
}

t.test('a write, an atomic rename, a link and a deletion are one change each', async (t) => {
  const { found, after } = watching(t, { src: { a: '1', b: '1', ignored: { c: '1' } } })
  t.same(found, ['src/', 'src/a', 'src/b'])
  t.same(await after('echo 2 > src/a; echo 2 > src/ignored/c; mkfifo src/pipe'), ['src/a'])
  t.same(await after('echo 3 > src/new; mv src/new src/a'), ['src/a'])
  t.same(await after('mv src/a src/a.tmp; echo 4 > src/a; rm src/a.tmp'), ['src/a'])
  t.same(await after('chmod +x src/a; rm src/b; ln -s /nowhere src/l; ln -s .. src/up'), [
    'src/a',
    'src/b',
    'src/l',
    'src/up',
  ])
})

t.test('folders that come, move and go are reported with all they have', async (t) => {
  const { after } = watching(t, {})
  t.same(await after('mkdir -p src/d/e; echo 1 > src/d/e/a'), ['src/', 'src/d/', 'src/d/e/', 'src/d/e/a'])
  t.same(await after('mv src/d/e src/f'), ['src/d/e/', 'src/d/e/a', 'src/f/', 'src/f/a'])
  t.same(await after('echo 2 > src/f/a'), ['src/f/a'])
  t.same(await after('rm -r src'), ['src/', 'src/d/', 'src/f/', 'src/f/a'])
})

t.test('a folder that replaces a folder or a file is watched', async (t) => {
  const { after } = watching(t, { src: { d: { a: '1' }, f: '1' } })
  t.same(await after('rm -r src; mkdir -p src/d src/f; touch src/f/a'), ['src/d/a', 'src/f/', 'src/f/a'])
  t.same(await after('touch src/d/b; echo 2 > src/f/a'), ['src/d/b', 'src/f/a'])
  t.same(await after('rm -r src/d; ln -s f src/d'), ['src/d', 'src/d/b'])
})

t.test('a change is found although the queue of the kernel has overflowed', async (t) => {
  const { after } = watching(t, { src: { a: '1' } })
  const flood = 'i=0; while [ $i -lt 9000 ]; do i=$((i+1)); echo >&3; echo >&4; done 3>src/1.tmp 4>src/2.tmp'
  t.same(await after(`${flood}; echo 22 > src/a`), ['src/a'])
})

t.test('too many files are refused, at the start and later', async (t) => {
  t.throws(() => watching(t, { src: { a: '', b: '', c: '' } }, 3), /more than 3 files to watch, at .*src\/c: leave/)
  await t.rejects(watching(t, { src: {} }, 3).after('touch src/a src/b src/c'), /more than 3 files/)
})
