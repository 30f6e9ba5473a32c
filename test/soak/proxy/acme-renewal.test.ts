// Runs test/e2e/acme.test.ts with the Pebble of Debian sid, which has renewal information (RFC 9773).

import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'

const TIMEOUT_MS = 600_000
t.setTimeout(2 * TIMEOUT_MS)

t.test('no test of ACME is skipped with a current server', async (t) => {
  const folder = join(projectRoot, '.build/tools/pebble-sid')
  const options = { timeoutMs: TIMEOUT_MS }
  await must(['bash', join(projectRoot, 'lab/unpack-release.sh'), 'sid', folder, 'usr/bin/pebble', 'pebble'], options)
  const file = join(import.meta.dirname, '../../e2e/acme.test.js')
  const output = await must(['env', 'SOAK=1', `PEBBLE=${folder}/usr/bin/pebble`, process.execPath, file], options)
  t.match(output, /^ok \d+ - the server moves a renewal/m)
  t.notMatch(output, '# SKIP')
})
