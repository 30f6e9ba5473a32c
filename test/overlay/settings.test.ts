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
        if (args.includes('-a')) execSync('ip link del goes')
        return result
      }
    }
    const settings = new KernelSettings(new WithRemoval({ dataPlane: 'none', host: '' }), { hostLink: 'lo' }, silentLog)
    await settings.look({ hasIpv6: true })
    await settings.host()
    execSync('sysctl -n net.ipv6.conf.all.forwarding net.ipv6.conf.stays.accept_ra', { stdio: 'inherit' })`
  const argv = ['--map-root-user', '--net', process.execPath, '--input-type=module', '-e', script]
  t.match(spawnSync('unshare', argv, { encoding: 'utf8' }), { status: 0, stdout: '1\n2\n' })
})
