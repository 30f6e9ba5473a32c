// The checks of `cluster create` on hosts that differ from a tidy Debian. The real script runs; small programs stand for what this machine
// cannot be, such as a 32-bit system.
// Needs: ip

import { execFileSync } from 'node:child_process'
import { mkdirSync, writeFileSync } from 'node:fs'
import { release } from 'node:os'
import { dirname, join } from 'node:path'
import t, { type Test } from 'tap'
import { type HostFacts, parseFacts, readFacts, readRestic } from '../../src/cli/commands/cluster/hosts/host-facts.ts'
import type { HostShell } from '../../src/cli/commands/cluster/hosts/host-shell.ts'
import { linkTrial, moduleSearch } from '../../src/cli/commands/cluster/hosts/kernel-modules.ts'
import { checkNewHost, hostWarnings } from '../../src/cli/commands/cluster/setup/check-hosts.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'

const sh = (script: string, PATH = process.env.PATH): string =>
  execFileSync('/bin/sh', ['-c', script], { env: { PATH, LC_ALL: 'C' }, encoding: 'utf8' })

/** A host that has these programs, with their texts, and no others but sed and grep. */
function shellWith(t: Test, programs: Readonly<Record<string, string>>): HostShell {
  const PATH = t.testdir()
  const all = { sed: 'exec /bin/sed "$@"', grep: 'exec /bin/grep "$@"', timeout: 'shift; exec "$@"', ...programs }
  for (const [name, text] of Object.entries(all))
    writeFileSync(join(PATH, name), `#!/bin/sh\n${text}\n`, { mode: 0o755 })
  return { login: 'n1', run: async (script: string) => sh(script, PATH) } as HostShell
}

const factsWith = (t: Test, programs: Readonly<Record<string, string>>): Promise<HostFacts> =>
  readFacts(shellWith(t, programs), new SystemClock())
const findings = (facts: HostFacts): string => checkNewHost(facts, [], 4789).join('\n')
const RASPBERRY = { uname: 'case $1 in -s) echo Linux ;; -m) echo aarch64 ;; -r) echo 5.15.0-1061-raspi ;; esac' }

t.test('a 32-bit system on a 64-bit kernel is refused, unless it has the 64-bit C library', async (t) => {
  const on = async (bits: number, libraries: string): Promise<string> =>
    findings(
      await factsWith(t, {
        ...RASPBERRY,
        getconf: `[ $1 != LONG_BIT ] || echo ${bits}`,
        'dpkg-query': `printf '%s installed\\n' ${libraries}`,
      }),
    )
  t.match(await on(32, 'armhf'), /n1: it runs a 32-bit system on a 64-bit kernel: install a 64-bit system/)
  t.notMatch(await on(32, 'armhf arm64'), /32-bit/)
  t.notMatch(await on(64, 'arm64'), /32-bit/)
})

t.test('an old restic is a warning with the way to a newer one', async (t) => {
  const restic = (version: string) => ({ restic: `echo restic ${version} compiled with go1.18.1 on linux/amd64` })
  t.match(hostWarnings(await factsWith(t, restic('0.12.1'))), [
    /^n1: backups will not work.*restic 0.12.1 is too old: install 0.14.0 or later from .*releases.* as \/usr\/local\/bin\/restic/,
  ])
  t.same(hostWarnings(await factsWith(t, restic('0.14.0'))), [])
  t.equal(await readRestic(shellWith(t, restic('0.9.6'))), '0.9.6')
  t.equal(await readRestic(shellWith(t, {})), undefined)
})

t.test('a kernel that refuses a kind of link is a finding, and a trial that cannot run is none', async (t) => {
  const on = async (error: string): Promise<string> =>
    findings(await factsWith(t, { ...RASPBERRY, unshare: `case "$*" in *vxlan*) echo "${error}" >&2; exit 2 ;; esac` }))
  t.match(await on('Error: Unknown device type.'), /lacks the module vxlan,.*install linux-modules-extra-raspi/)
  t.notMatch(await on('unshare: unshare failed: Operation not permitted'), /module/)
})

t.test('the trial asks the real kernel', { skip: process.getuid?.() !== 0 && 'needs root' }, async (t) => {
  t.equal(sh(linkTrial()), '')
  t.equal(sh(linkTrial({ veth: '', nosuchkind: '' })), 'refused-module nosuchkind\n')
})

t.test('a module that is neither loaded, built in nor installed is a warning', async (t) => {
  const root = t.testdir()
  const write = (path: string, text: string): void => {
    mkdirSync(dirname(join(root, path)), { recursive: true })
    writeFileSync(join(root, path), text)
  }
  const facts = (): HostFacts => parseFacts('n1', `kernel 6.8.0-1-aws\n${sh(moduleSearch(root))}`, 0, 0)
  t.same(hostWarnings(facts()), [], 'a container has no lists')
  const installed =
    'nf_tables nf_conntrack nf_conntrack_netlink nf_nat nft_ct nft_fib_inet nft_hash nft_masq nft_nat nft_reject_inet'
  const lines = installed.split(' ').map((name) => `kernel/net/${name}.ko.zst:\n`)
  write(`lib/modules/${release()}/modules.dep`, `${lines.join('')}kernel/net/vport-vxlan.ko.zst:\n`)
  write(`lib/modules/${release()}/modules.builtin`, 'kernel/drivers/net/veth.ko\n')
  write('sys/module/bridge/uevent', '')
  t.match(hostWarnings(facts()), [/lacks the modules vxlan, nft_numgen,.*linux-modules-extra-6.8.0-1-aws/])
})
