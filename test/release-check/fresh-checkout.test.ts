// On a bare Debian 12 with only make and Node.js, the install step provides everything that an end-to-end test needs.

import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../../lab/layout.ts'
import { run } from '../../lab/run.ts'
import { machineRoot } from '../e2e/support/package-machine.ts'
import { FILE_TIMEOUT_MS } from '../e2e/support/shared-lab.ts'

t.setTimeout(FILE_TIMEOUT_MS)

t.test('the packages of scripts/deps.sh are enough', async (t) => {
  const make = ['make', 'e2e', 'FILE=single', 'SWARMCTL_E2E_NAME=e2efresh']
  const argv = [join(projectRoot, 'lab/fresh-machine.sh'), await machineRoot(t), ...make]
  const { code, stdout, stderr } = await run(argv, { timeoutMs: FILE_TIMEOUT_MS })
  t.equal(code, 0, `${stdout}${stderr}`.slice(-5_000))
  t.match(stdout, /\n[1-9]\d* passed, 0 failed\n$/)
})
