// A bare Debian 12 without Node.js or an engine installs the .deb of a release and runs a stack. The other packages:
// release-check/packages.test.ts. A checkout on such a machine: release-check/fresh-checkout.test.ts.

import { join } from 'node:path'
import t from 'tap'
import { debianMirror } from '../../lab/engine-releases.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { ARCHITECTURE, machineRoot, tryPackages } from '../e2e/support/package-machine.ts'
import { FILE_TIMEOUT_MS } from '../e2e/support/shared-lab.ts'
import { builtVersion } from '../support/built-version.ts'

t.setTimeout(FILE_TIMEOUT_MS)

t.test('the package of a release runs without Node.js', async (t) => {
  const root = await machineRoot(t)
  const limit = { timeoutMs: FILE_TIMEOUT_MS }
  await must(['mmdebstrap', '--quiet', '--variant=minbase', 'bookworm', root, await debianMirror()], limit)
  const deb = join(projectRoot, `dist/packages/swarmctl_${builtVersion().packageVersion}_${ARCHITECTURE}.deb`)
  const { facts, output } = await tryPackages(root, deb, ['--bare', 'deb'], FILE_TIMEOUT_MS)
  t.same(
    facts,
    [
      'apt installs the package and what it needs',
      'an upgrade restarts no container and loses no request',
      'a node that is in a swarm keeps its package',
      'removing keeps the configuration, purging leaves nothing',
    ],
    output,
  )
})
