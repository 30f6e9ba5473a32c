// The finished program dist/swarmctl.mjs, and its launcher.

import {
  chmodSync,
  chownSync,
  copyFileSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { swarmctlLauncher, swarmctlProgram } from '../../lab/lab-host.ts'
import { productNode } from '../../lab/product-node.ts'
import { must, run } from '../../lab/run.ts'
import { swarmctl } from './compose-run.ts'

const folder = mkdtempSync(join(tmpdir(), 'program-'))
t.teardown(() => rmSync(folder, { recursive: true }))

t.test('a copy of the program runs alone and through a link, with every command', async (t) => {
  const copy = join(folder, 'copy.mjs')
  const link = join(folder, 'swarmctl')
  copyFileSync(swarmctlProgram, copy)
  symlinkSync(copy, link)
  const { stdout } = await swarmctl(['__manual'], {})
  for (const file of [copy, link]) {
    t.same(await run([process.execPath, '--', file, '__manual']), { code: 0, stdout, stderr: '' })
  }
})

t.test('the program runs in a working directory that has been removed', async (t) => {
  const script = 'mkdir "$1" && cd "$1" && rmdir "$1" && shift && exec "$@"'
  const argv = ['sh', '-c', script, 'sh', join(folder, 'gone'), process.execPath, swarmctlProgram, 'node', 'ls', '-h']
  t.match(await run(argv), { code: 0, stdout: /^Usage: {2}swarmctl node ls/ })
})

t.test('`__cache`, which the scripts of released packages call, succeeds in silence', async (t) => {
  const argv = [process.execPath, swarmctlLauncher, '__cache']
  t.same(await run(argv, { env: { HOME: join(folder, 'missing') } }), { code: 0, stdout: '', stderr: '' })
})

const newHome = (): string => mkdtempSync(join(folder, 'home-'))
const filesIn = (home: string): readonly string[] => readdirSync(home, { recursive: true, encoding: 'utf8' })
const launch = (HOME: string, words = ['node', 'ls', '--help'], launcher = swarmctlLauncher): Promise<string> =>
  must([productNode, '--', launcher, ...words], { env: { HOME } })
const cacheIn = (home: string): string => join(home, '.cache/swarmctl/node.v8')
const isRoot = process.getuid?.() === 0

t.test('the cache lies only in a home that no other user can change', async (t) => {
  const filesAfterStart = async (prepare: (home: string) => void): Promise<readonly string[]> => {
    const home = newHome()
    prepare(home)
    t.match(await launch(home), /^Usage: {2}swarmctl node ls/)
    return filesIn(home)
  }
  t.same(await filesAfterStart(() => {}), ['.cache', '.cache/swarmctl', '.cache/swarmctl/node.v8'])
  t.same(await filesAfterStart((home) => chmodSync(home, 0o770)), [], 'the group may write')
  if (isRoot) t.same(await filesAfterStart((home) => chownSync(home, 65534, 0)), [], 'another owner')
  t.same(await filesAfterStart((home) => writeFileSync(join(home, '.cache'), '')), ['.cache'], 'no place for it')
})

t.test('NODE_COMPILE_CACHE gives a cache to an account without a private home', async (t) => {
  const NODE_COMPILE_CACHE = newHome()
  await must([productNode, swarmctlLauncher, 'node', '--help'], { env: { HOME: '/nonexistent', NODE_COMPILE_CACHE } })
  t.ok(filesIn(NODE_COMPILE_CACHE).includes(`swarmctl-${process.geteuid?.()}/node.v8`))
})

t.test('a cache is written once for the failures of each subcommand, and once for its successes', async (t) => {
  const home = newHome()
  const fail = async (): Promise<number> => {
    const argv = [productNode, swarmctlLauncher, `-Hunix://${home}/missing.sock`, 'node', 'ls']
    t.match(await run(argv, { env: { HOME: home } }), { code: 1 })
    return statSync(cacheIn(home)).ino
  }
  const failed = await fail()
  t.equal(await fail(), failed)
  await launch(home)
  const first = statSync(cacheIn(home))
  t.not(first.ino, failed)
  await launch(home, ['--context', 'default', '--debug', 'node', 'ls', '--help'])
  t.equal(statSync(cacheIn(home)).ino, first.ino)
  await launch(home, ['node', 'ps', '--help'])
  t.ok(statSync(cacheIn(home)).size > first.size)
  t.same(readdirSync(dirname(cacheIn(home))), ['node.v8'])
})

t.test('rare commands share a cache, and the draft of a killed command does not stay', async (t) => {
  const home = newHome()
  const caches = dirname(cacheIn(home))
  await launch(home, ['volume', '--help'])
  writeFileSync(join(caches, 'other.v8.draft'), 'unfinished')
  await launch(home, ['backup', '--help'])
  t.same(readdirSync(caches), ['other.v8'])
})

t.test('a copy of the launcher says that it needs a link', async (t) => {
  const copy = join(newHome(), 'copy.cjs')
  copyFileSync(swarmctlLauncher, copy)
  t.match(await run([productNode, copy]), { code: 1, stderr: /^swarmctl: cannot read .* make a link.*\n$/ })
})

t.test('a uid without a home folder gets as far as its daemon', { skip: !isRoot && 'needs root' }, async (t) => {
  const script = `process.setuid(54321); process.argv = ['node', 'swarmctl', '-H', 'unix:///missing.sock', 'node', 'ls']`
  const argv = [productNode, '--input-type=module']
  const input = `${script}\n${readFileSync(swarmctlProgram, 'utf8').replace(/^#!.*/, '')}`
  t.match(await run(argv, { input, env: {} }), { code: 1, stderr: /^Cannot connect .*missing\.sock/ })
})

t.test('a cache that is damaged or not private is replaced', async (t) => {
  const home = newHome()
  const help = await launch(home)
  const cache = cacheIn(home)
  const faults: Readonly<Record<string, () => void>> = {
    'changed bytes': () => writeFileSync(cache, readFileSync(cache).fill(7, 1_000, 50_000)),
    'no bytes': () => writeFileSync(cache, ''),
    'others may write': () => chmodSync(cache, 0o666),
    ...(isRoot && { 'another owner': () => chownSync(cache, 65534, 0) }),
  }
  for (const [name, cause] of Object.entries(faults)) {
    cause()
    const { ino } = statSync(cache)
    t.equal(await launch(home), help, name)
    t.not(statSync(cache).ino, ino, name)
  }
})

t.test('an upgrade to a program of the same length does not run the cached code', async (t) => {
  const home = newHome()
  const launcher = join(home, 'swarmctl-launcher.cjs')
  copyFileSync(swarmctlLauncher, launcher)
  for (const summary of ['List nodes in the swarm', 'Show nodes in the swarm']) {
    const text = readFileSync(swarmctlProgram, 'utf8').replace('List nodes in the swarm', summary)
    writeFileSync(join(home, 'swarmctl.mjs'), text)
    t.match(await launch(home, undefined, launcher), summary)
  }
})
