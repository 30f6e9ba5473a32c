// A whole node in a user namespace, as in an unprivileged LXC container.
// Needs: namespaces, dockerd, ip, nft

import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../../../lab/layout.ts'
import { productNode } from '../../../lab/product-node.ts'
import { run } from '../../../lab/run.ts'

const WAIT_MS = 300_000
const UNSHARE = ['unshare', '--map-root-user', '--net', '--mount', '--pid', '--fork', '--kill-child', '--mount-proc']
t.setTimeout(2 * WAIT_MS)

t.test('status and network check say that its network cannot work', { timeout: 2 * WAIT_MS }, async (t) => {
  const folder = mkdtempSync(join(tmpdir(), 'userns-'))
  t.teardown(() => rmSync(folder, { recursive: true, force: true }))
  const argv = [...UNSHARE, 'test/soak/security/user-namespace-node.sh', productNode, folder]
  const { code, stdout, stderr } = await run(argv, { cwd: projectRoot, timeoutMs: WAIT_MS })
  const [status, check] = stdout.split('--- network check')
  t.match(status, /user namespace.*use a virtual machine/, 'status', { stderr })
  t.match(check, /user namespace.*use a virtual machine/, 'network check')
  t.equal(code, 1)
})
