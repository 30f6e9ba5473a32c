// The finished program dist/swarmctl.mjs, and its launcher.

import { chmodSync, chownSync, copyFileSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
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

const hasCompileCache = (await must([productNode, '-p', '"enableCompileCache" in require("node:module")'])) === 'true\n'

t.test('the compile cache lies only in a home that no other user can change', { skip: !hasCompileCache }, async (t) => {
  const filesAfterStart = async (prepare: (home: string) => void): Promise<readonly string[]> => {
    const home = mkdtempSync(join(folder, 'home-'))
    prepare(home)
    t.match(await must([productNode, swarmctlLauncher, '--version'], { env: { HOME: home } }), /^swarmctl version/)
    return readdirSync(home, { recursive: true, encoding: 'utf8' })
  }
  t.match((await filesAfterStart(() => {})).join('\n'), /^\.cache\/swarmctl\/.+\/.+$/m)
  t.same(await filesAfterStart((home) => chmodSync(home, 0o770)), [], 'the group may write')
  if (process.getuid?.() === 0) t.same(await filesAfterStart((home) => chownSync(home, 65534, 0)), [], 'another owner')
})
