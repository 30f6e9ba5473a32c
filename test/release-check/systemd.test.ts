// The .deb on a Debian 12 that boots with systemd: the commands of the README, restarts of the units, a reboot and the removal.

import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, symlinkSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { removeCgroups } from '../../lab/cgroups.ts'
import { debianMirror } from '../../lab/engine-releases.ts'
import { CLOSED_HOSTS, projectRoot } from '../../lab/layout.ts'
import { must, run } from '../../lab/run.ts'

const LIMIT_MS = 900_000
const PACKAGES = 'systemd,dbus,docker.io,busybox-static,curl,iproute2,nftables,conntrack,procps'
const UNITS: Readonly<Record<string, string>> = {
  'uplink.service': `[Unit]
    Before=network-online.target docker.service
    [Service]
    Type=oneshot
    RemainAfterExit=yes
    ExecStart=ip link add eth0 up type veth peer name outside
    ExecStart=ip link set outside up
    ExecStart=ip address add 10.77.250.1/24 dev eth0
    ExecStart=ip route add default dev eth0`,
  'trial.service': `[Unit]
    After=docker.service
    SuccessAction=exit
    FailureAction=exit
    [Service]
    ExecStart=/packages/try.sh
    StandardOutput=truncate:/packages/output`,
}

t.setTimeout(3 * LIMIT_MS)
const root = mkdtempSync(join(tmpdir(), 'systemd-'))
await must(['mount', '-t', 'tmpfs', '-o', 'mode=755', 'systemd', root])
t.teardown(async () => {
  await must(['umount', '--lazy', root])
  rmSync(root, { recursive: true })
})
await must(
  ['mmdebstrap', '--quiet', '--variant=minbase', `--include=${PACKAGES}`, 'bookworm', root, await debianMirror()],
  {
    timeoutMs: LIMIT_MS,
  },
)
cpSync(join(projectRoot, 'dist/packages'), join(root, 'packages'), { recursive: true })
cpSync(join(projectRoot, 'test/release-check/systemd-machine.sh'), join(root, 'packages/try.sh'))
mkdirSync(join(root, 'etc/docker'), { recursive: true })
writeFileSync(join(root, 'etc/docker/daemon.json'), '{"storage-driver": "vfs"}')
writeFileSync(join(root, 'etc/hosts'), CLOSED_HOSTS)
writeFileSync(join(root, 'etc/resolv.conf'), 'nameserver 127.0.0.1\n') // this machine's name server cannot be reached from there
for (const [name, text] of Object.entries(UNITS)) {
  writeFileSync(join(root, 'etc/systemd/system', name), text)
  symlinkSync(`../${name}`, join(root, 'etc/systemd/system/multi-user.target.wants', name))
}

const BOOTS: Readonly<Record<string, readonly string[]>> = {
  'the package runs a stack under systemd': [
    'the commands of the README work one right after the other',
    'an upgrade, a restart and SIGKILL of the units restart no container',
    'after a stop, only systemd starts swarmd-net',
    'the unit replaces a swarmd-net that was started by hand',
    'a masked unit stays off, and status says so',
    'new tasks start afterwards',
  ],
  'the stack survives a reboot, and the package can be removed': [
    'no unit waits for another at shutdown or boot',
    'the stack answers after a reboot',
    'the node can leave and begin again',
    'purging leaves no unit, process or namespace',
  ],
}
for (const [name, facts] of Object.entries(BOOTS)) {
  t.test(name, async (t) => {
    const cgroup = `swarmctl-${process.pid}`
    t.teardown(() => removeCgroups(`/${cgroup}`))
    const boot = [join(projectRoot, 'lab/contained.sh'), cgroup, join(projectRoot, 'lab/boot-root.sh'), root]
    const { code, stderr } = await run(boot, { timeoutMs: LIMIT_MS })
    t.equal(code, 0, stderr)
    const output = readFileSync(join(root, 'packages/output'), 'utf8')
    t.comment(output.replaceAll('\r', '\n')) // dpkg prints carriage returns, at which tap stops reading
    t.same(output.match(/(?<=^fact: ).*/gm), facts)
  })
}
