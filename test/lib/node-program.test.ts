import { spawnSync } from 'node:child_process'
import { copyFileSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'

const module = new URL('../../src/lib/process/node-program.js', import.meta.url).href

t.test('a program whose Node.js was removed can still start others', async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'node-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const node = join(folder, 'node')
  copyFileSync(process.execPath, node)
  const script = `
    import { spawnSync } from 'node:child_process'
    import { rmSync } from 'node:fs'
    import { nodeProgram } from '${module}'
    const before = nodeProgram()
    rmSync(process.execPath)
    const { stdout } = spawnSync('env', [nodeProgram(), '-p', '6 * 7'], { encoding: 'utf8' })
    console.log(before, stdout.trim())`
  const { stdout, stderr } = spawnSync(node, ['--input-type=module', '-e', script], { encoding: 'utf8' })
  t.equal(stdout, `${node} 42\n`, stderr)
})
