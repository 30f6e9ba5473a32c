// What `make demo` tells a visitor who cannot start a lab.
// Needs: namespaces

import t from 'tap'
import { run } from '../lab/run.ts'

const VISITORS = [
  ['an ordinary user', '--user', /root, for network namespaces and engines: run it again with sudo/],
  ['root of a user namespace', '--map-root-user', /the machine's own root, .*: run it with sudo/],
] as const

for (const [who, flag, remedy] of VISITORS) {
  t.test(`${who} learns what is lacking before anything is installed`, async (t) => {
    const refusal = await run(['unshare', flag, 'scripts/deps.sh', '--lab'], { timeoutMs: 600_000 })
    t.match(refusal, { code: 1, stdout: /^$/, stderr: /^deps: nothing was installed/ })
    t.match(refusal.stderr, remedy)
  })
}
