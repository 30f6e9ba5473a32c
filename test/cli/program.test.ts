// The finished program dist/swarmctl.mjs. Its large commands are packed, see scripts/cli-plugins.mjs.

import { copyFileSync, mkdtempSync, readFileSync, rmSync, symlinkSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { swarmctlProgram } from '../../lab/lab-host.ts'
import { run } from '../../lab/run.ts'
import { swarmctl } from './compose-run.ts'

/** Node reads this much code in about 5 ms. */
const MAX_UNPACKED = 300_000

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

t.test('every command starts fast, because the code outside the packed parts is small', async (t) => {
  const unpacked = readFileSync(swarmctlProgram, 'utf8').replace(/^\/\/[\w+/=]+$/gm, '')
  t.ok(
    unpacked.length < MAX_UNPACKED,
    `${unpacked.length} bytes: shorten CORE or CLI_UNPACKED in scripts/cli-plugins.mjs`,
  )
})
