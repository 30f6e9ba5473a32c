// The code cache beside the finished program (scripts/program-loader.mjs). A text in the cache is changed, so the help shows what ran.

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
import { join } from 'node:path'
import t from 'tap'
import { swarmctlProgram } from '../../lab/lab-host.ts'
import { must, run } from '../../lab/run.ts'

const folder = mkdtempSync(join(tmpdir(), 'cache-'))
t.teardown(() => rmSync(folder, { recursive: true }))
const [program, cache] = [join(folder, 'swarmctl.mjs'), join(folder, 'swarmctl.cache')]
const launcher = join(folder, 'swarmctl-launcher.cjs')
copyFileSync(swarmctlProgram.replace('.mjs', '-launcher.cjs'), launcher)
const source = readFileSync(swarmctlProgram, 'latin1')
writeFileSync(program, source)
const swarmctl = (word: string, ...flags: readonly string[]): readonly string[] => [
  process.execPath,
  ...flags,
  '--',
  program,
  word,
]

const manual = await must(swarmctl('__manual'))
await must(['sh', '-c', 'umask 077; exec "$@"', 'sh', ...swarmctl('__cache')])
const marked = readFileSync(cache, 'latin1').replaceAll('Manage Swarm nodes', 'Manage CACHE nodes')

function place(bytes: string, path = cache): void {
  rmSync(cache, { recursive: true })
  writeFileSync(path, bytes, { encoding: 'latin1', mode: 0o644 })
}

/** One word if the program and its launcher agree. */
async function whatRuns(...flags: readonly string[]): Promise<string> {
  const helps = await Promise.all(
    [program, launcher].map((file) => must([process.execPath, ...flags, '--', file, '--help'])),
  )
  return [...new Set(helps.map((help) => /Manage (\w+) nodes/.exec(help)?.[1]))].join()
}

t.test('every user can read the cache, and every command loads from it', async (t) => {
  t.equal(statSync(cache).mode & 0o777, 0o644)
  t.equal(await must(swarmctl('__manual')), manual)
})

t.test('the launcher writes a cache anew, and then runs every command without the program', async (t) => {
  place(marked)
  await must([process.execPath, launcher, '__cache'])
  t.teardown(() => writeFileSync(program, source))
  rmSync(program)
  t.equal(await must([process.execPath, launcher, '__manual']), manual)
})

t.test('V8 accepts its bytecode, and under other flags its source', async (t) => {
  place(marked.replace('summary:"Manage CACHE nodes', 'summary:"Manage TEXTS nodes'))
  t.equal(await whatRuns(), 'CACHE')
  t.equal(await whatRuns('--no-lazy'), 'TEXTS')
})

t.test('a cache is ignored if it is damaged, or of another program or Node.js', async (t) => {
  const others = {
    empty: '',
    truncated: marked.slice(0, -1),
    'of another program': marked.replace(/cache 1 \w{8}/, 'cache 1 xxxxxxxx'),
    'of another Node.js': marked.replace(process.version, process.version.replace(/^v../, 'v18')),
  }
  for (const [name, bytes] of Object.entries(others)) {
    place(bytes)
    t.equal(await whatRuns(), 'Swarm', name)
  }
})

t.test('a cache that another user could change never runs', async (t) => {
  place(marked)
  chmodSync(cache, 0o664)
  t.equal(await whatRuns(), 'Swarm', 'the group may write')
  if (process.getuid?.() === 0) {
    place(marked)
    chownSync(cache, 65534, 0)
    t.equal(await whatRuns(), 'Swarm', 'another owner')
  }
  place(marked, join(folder, 'elsewhere'))
  symlinkSync('elsewhere', cache)
  t.equal(await whatRuns(), 'Swarm', 'a link')
})

t.test('a cache that cannot be written is reported, and leaves no file', async (t) => {
  const before = readdirSync(folder)
  t.match(await run(['prlimit', '--fsize=1000', ...swarmctl('__cache')]), {
    code: 1,
    stderr: /cannot write .*swarmctl.cache \(EFBIG\)/,
  })
  t.same(readdirSync(folder), before)
})
