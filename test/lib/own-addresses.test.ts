// In a network namespace of its own, which needs no root.
// Needs: namespaces, ip

import { spawnSync } from 'node:child_process'
import t, { type Test } from 'tap'

const module = new URL('../../src/lib/net/own-addresses.js', import.meta.url).href
const LINKS = `ip link set lo up
  ip link add one type veth peer name two
  for link in one two; do ip link set $link addrgenmode none; ip link set $link up; done
  ip addr add 10.9.0.1/24 dev one`

/** The addresses after these lines of a shell, and whether the listing has asked the kernel for its interfaces. */
function listed(t: Test, lines: string): unknown {
  const script = `
    import { syncBuiltinESMExports } from 'node:module'
    import os from 'node:os'
    import { ownAddresses } from '${module}'
    const { networkInterfaces } = os
    let takesLock = false
    os.networkInterfaces = () => ((takesLock = true), networkInterfaces())
    syncBuiltinESMExports()
    console.log(JSON.stringify({ addresses: ownAddresses(), takesLock }))`
  const shell = ['sh', '-ec', `${LINKS}\n${lines}\nexec "$@"`, 'sh']
  const argv = ['--map-root-user', '--net', ...shell, process.execPath, '--input-type=module', '-e', script]
  const { stdout, stderr } = spawnSync('unshare', argv, { encoding: 'utf8' })
  t.equal(stderr, '')
  return JSON.parse(stdout)
}

t.test("all own addresses are listed without the kernel's network lock, and no others", async (t) => {
  const lines = `ip addr add 10.9.0.2/24 dev one
    ip addr add 10.9.0.2/32 dev two
    ip addr add 10.8.0.1 peer 10.8.0.2 dev two
    ip addr add 10.6.0.0/31 dev two
    ip addr add fd00:0:0:1::5/64 dev one nodad
    ip route add 10.7.0.7/32 via 10.9.0.9`
  const addresses = ['10.6.0.0', '10.8.0.1', '10.9.0.1', '10.9.0.2', '127.0.0.1', '::1', 'fd00:0:0:1::5']
  t.strictSame(listed(t, lines), { addresses, takesLock: false })
})

t.test('a router with 20,000 routes gets the same addresses from its interfaces', async (t) => {
  const lines = `for a in $(seq 100); do seq -f "route add 9.$a.%g.0/24 dev one" 200; done | ip -batch -`
  t.strictSame(listed(t, lines), { addresses: ['10.9.0.1', '127.0.0.1', '::1'], takesLock: true })
})
