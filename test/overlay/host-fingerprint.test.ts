// In a network namespace of its own, which needs no root.
// Needs: namespaces, ip, sysctl

import { spawnSync } from 'node:child_process'
import t from 'tap'

const SETTING = 'net.ipv4.ip_forward'
const module = new URL('../../src/overlay/kernel/host-fingerprint.js', import.meta.url).href

/** Whether the signs differ after each command. */
function changes(commands: readonly string[]): readonly boolean[] {
  const script = `
    import { execSync } from 'node:child_process'
    import { hostFingerprint } from '${module}'
    const differ = ${JSON.stringify(commands)}.map((command) => {
      const before = hostFingerprint(['${SETTING}'])
      execSync(command)
      return before !== hostFingerprint(['${SETTING}'])
    })
    console.log(JSON.stringify(differ))`
  const argv = ['--map-root-user', '--net', process.execPath, '--input-type=module', '-e', script]
  const { stdout, stderr } = spawnSync('unshare', argv, { encoding: 'utf8' })
  t.equal(stderr, '')
  return JSON.parse(stdout) as readonly boolean[]
}

t.test("changes of the host's links, addresses, routes and settings show, and containers' links do not", async (t) => {
  const cases: readonly (readonly [command: string, shows: boolean])[] = [
    ['true', false],
    ['ip link set lo up', true], // with its IPv6 address
    ['ip link add br1 type bridge', true],
    ['ip link add veth1 type veth peer name fc0123456789a', false],
    ['ip link set veth1 up; ip link set fc0123456789a up', false],
    ['ip link set br1 up mtu 1300; ip addr add 10.9.0.1/24 dev br1', true],
    ['ip addr add 10.9.0.2/24 dev br1', true],
    ['ip route del 10.9.0.0/24', true],
    ['sysctl -qw net.ipv4.ip_forward=1', true],
    ['sysctl -qw net.ipv4.conf.lo.forwarding=0', true],
    ['ip link del br1', true],
  ]
  const differ = changes(cases.map(([command]) => command))
  for (const [at, [command, shows]] of cases.entries()) t.equal(differ[at], shows, command)
})
