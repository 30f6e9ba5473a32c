// The kernel's settings, in a network namespace of its own, which needs no root.
// Needs: namespaces, ip, sysctl

import { spawnSync } from 'node:child_process'
import t from 'tap'

const source = (path: string): string => new URL(`../../src/${path}.js`, import.meta.url).href

t.test('IPv6 forwarding starts although a container’s link has gone since the links were listed', async (t) => {
  const script = `
    import { execSync } from 'node:child_process'
    import { silentLog } from '${source('lib/log')}'
    import { Commands } from '${source('overlay/kernel/commands')}'
    import { KernelSettings } from '${source('overlay/kernel/settings')}'
    execSync('ip link add stays type bridge; ip link add goes type bridge; sysctl -qw net.ipv6.conf.all.forwarding=0')
    class WithRemoval extends Commands {
      async host(program, args) {
        const result = await super.host(program, args)
        if (args.includes('-a') && result.stdout.includes('.goes.')) execSync('ip link del goes')
        return result
      }
    }
    const settings = new KernelSettings(new WithRemoval({ dataPlane: 'none', host: '' }), { hostLink: 'lo' }, silentLog)
    await settings.look({ hasIpv6: true })
    await settings.host(false)
    execSync('sysctl -n net.ipv6.conf.all.forwarding net.ipv6.conf.stays.accept_ra', { stdio: 'inherit' })`
  const argv = ['--map-root-user', '--net', process.execPath, '--input-type=module', '-e', script]
  t.match(spawnSync('unshare', argv, { encoding: 'utf8' }), { status: 0, stdout: '1\n2\n' })
})

/** Runs `steps` on a host whose link `up.7` has an advertised default route. Returns `accept_ra` and `forwarding` of each link. */
function linksAfter(steps: string): unknown {
  const script = `
    import { execSync } from 'node:child_process'
    import { silentLog } from '${source('lib/log')}'
    import { Commands } from '${source('overlay/kernel/commands')}'
    import { hostFingerprint } from '${source('overlay/kernel/host-fingerprint')}'
    import { KernelSettings } from '${source('overlay/kernel/settings')}'
    const sh = (line) => execSync(line, { encoding: 'utf8' }).trim().replaceAll('\\n', ' ')
    const set = (setting) => sh('sysctl -qw net.ipv6.conf.' + setting)
    set('all.forwarding=0')
    sh('for one in up.7 lan managed; do ip link add $one up type bridge; done')
    set('managed.accept_ra=0')
    sh('ip -6 route add default via fe80::1 dev up.7 proto ra; ip -6 route add default via fe80::1 dev managed proto ra metric 9')
    const audit = async (isOurs) => {
      const settings = new KernelSettings(new Commands({ dataPlane: 'none', host: '' }), { hostLink: 'lo' }, silentLog)
      await settings.look({ hasIpv6: true })
      return settings.host(isOurs)
    }
    const seen = {}
    ${steps}
    for (const link of ['all', 'up.7', 'lan', 'managed']) seen[link] = sh('cd /proc/sys/net/ipv6/conf/' + link + '; cat accept_ra forwarding')
    console.log(JSON.stringify(seen))`
  const argv = ['--map-root-user', '--net', process.execPath, '--input-type=module', '-e', script]
  const { stdout, stderr } = spawnSync('unshare', argv, { encoding: 'utf8' })
  return stdout === '' ? stderr : JSON.parse(stdout)
}

const LISTENING = { all: '2 1', 'up.7': '2 1', lan: '2 1', managed: '0 1' }

// A link whose own `forwarding` is 0 answers for no NDP proxy entry, which plain containers and VPN clients may need.
t.test('links still accept router advertisements once forwarding is on, and all of them forward', async (t) => {
  t.same(linksAfter('await audit(false); seen.again = await audit(true)'), { ...LISTENING, again: [] })
})

t.test('a setting that ifup has reset is noticed, and restored also by a later process', async (t) => {
  const steps = `await audit(false)
    const before = hostFingerprint([])
    set('up/7.accept_ra=1')
    seen.noticed = before === undefined || hostFingerprint([]) !== before
    await audit(true)`
  t.same(linksAfter(steps), { ...LISTENING, noticed: true })
})

t.test("a link's own forwarding stays as the administrator has set it", async (t) => {
  const steps = `await audit(false); set('up/7.forwarding=1'); set('lan.forwarding=0'); await audit(true)`
  t.same(linksAfter(steps), { ...LISTENING, lan: '2 0' })
})

t.test('a host that its administrator has made a router keeps its settings', async (t) => {
  t.same(linksAfter(`set('all.forwarding=1'); await audit(false)`), {
    all: '1 1',
    'up.7': '1 1',
    lan: '1 1',
    managed: '0 1',
  })
})
