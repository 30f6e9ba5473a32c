// What the data plane says in a real user namespace.
// Needs: namespaces, nft

import { spawnSync } from 'node:child_process'
import t from 'tap'
import { USER_NAMESPACE_REFUSAL } from '../../src/api/nodes/user-namespace.ts'

const REWRITE = 'add table ip t; add chain ip t c; add rule ip t c ip saddr set 192.0.2.1'

const inNamespace = (...argv: readonly string[]) =>
  spawnSync('unshare', ['--map-root-user', '--net', ...argv], { encoding: 'utf8' })

t.test('a failed script blames the user namespace exactly if the kernel rewrites no headers there', async (t) => {
  const script = `
    import { Commands } from '${new URL('../../src/overlay/kernel/commands.js', import.meta.url).href}'
    const { stderr } = await new Commands({ dataPlane: '', host: '' }).hostScript('${REWRITE}; delete table ip absent\\n')
    console.log(stderr)`
  const { stdout } = inNamespace(process.execPath, '--input-type=module', '-e', script)
  t.match(stdout, inNamespace('nft', REWRITE).status === 0 ? 'No such file or directory' : USER_NAMESPACE_REFUSAL)
})
