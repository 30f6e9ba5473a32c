// `cluster create` on one Debian machine that is made to look like other hosts: Hetzner's without public IPv4, Ubuntu 22.04 with its restic,
// and RHEL with its sudo.

import t from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import { must } from '../../lab/run.ts'

const LONG = { timeoutMs: 900_000 }

t.setTimeout(3_600_000)
const lab = await DebianLab.up({ name: 'otherhosts', count: 1 })
t.teardown(() => lab.down())
const machine = lab.machine('n1')
const on = async (script: string): Promise<string> => (await must(machine.execArgv(['sh', '-ec', script]), LONG)).trim()
const create = (...args: readonly string[]) => lab.swarmctl(['cluster', 'create', ...args, 'root@n1'], LONG)
const advertised = (): Promise<string> => on(`swarmctl info --format '{{.Swarm.NodeAddr}}'`)

/** The lab's own network becomes the private one. */
const WITHOUT_IPV4 = `ip route flush exact 0/0
ip link add public0 up type veth peer name public1
ip link set public1 up
ip address add 100.65.9.93/32 dev public0
ip address add 2001:db8::1/64 dev public0 nodad
ip route add 172.31.1.1 dev public0
ip -6 route replace default via fe80::1 dev public0`

const OFFER_OLD_RESTIC = `cd /srv/apt
mkdir -p old/DEBIAN old/usr/bin
printf 'Package: restic\\nVersion: 0.12.1\\nArchitecture: all\\nMaintainer: lab\\nDescription: prints its version\\n' >old/DEBIAN/control
printf '#!/bin/sh\\necho restic 0.12.1 compiled with go1.18.1 on linux/amd64\\n' >old/usr/bin/restic
chmod 755 old/usr/bin/restic
dpkg-deb --build old restic.deb
{ cat old/DEBIAN/control; echo "Filename: ./restic.deb"; echo "Size: $(stat -c %s restic.deb)"; echo "SHA256: $(sha256sum <restic.deb | cut -c-64)"; } >>Packages`

t.test('sudo finds the programs on a host without apt, and a package still replaces them', async (t) => {
  await on(`mv /usr/bin/apt-get /usr/bin/apt-get.away
    echo 'Defaults secure_path = /sbin:/bin:/usr/sbin:/usr/bin' >/etc/sudoers.d/rhel`)
  t.match(await create('rhel'), { code: 0 })
  t.match(await on(`su deploy -c 'sudo swarmctl node ls' 2>&1 || :`), /n1 +Ready/)
  await on('swarmctl swarm leave --force; mv /usr/bin/apt-get.away /usr/bin/apt-get')
})

t.test('a server without public IPv4 advertises its private address, and an old restic is named', async (t) => {
  // Only a host without a running swarmd gets the package.
  await on(`systemctl stop swarmd\n${WITHOUT_IPV4}\n${OFFER_OLD_RESTIC}`)
  t.match(await create('prod'), { code: 0, stderr: /root@n1: backups will not work.*restic 0.12.1 is too old/ })
  t.equal(await advertised(), machine.address)
  t.equal(await on(`find /usr/sbin -name 'swarm*'; su deploy -c 'sudo sh -c "command -v swarmctl"'`), '/bin/swarmctl')
  t.match(await on('swarmctl swarm leave --force; swarmctl swarm init 2>&1 || :'), /Swarm initialized/)
  t.equal(await advertised(), machine.address)
  await on('swarmctl swarm leave --force || :')
})

t.test('networks get their subnets from the pool of cluster create', async (t) => {
  const pool = ['--default-addr-pool', '10.200.0.0/16', '--default-addr-pool-mask-length', '26']
  t.match(await create(...pool, 'pool'), { code: 0 })
  await on('swarmctl network create --driver overlay blog')
  t.match(await on('swarmctl network inspect blog'), /"Subnet": "10\.200\.\d+\.\d+\/26"/)
  t.match(await create(...pool, 'pool'), { code: 0 })
  t.match(await create('--default-addr-pool', '10.201.0.0/16', 'pool'), { code: 1, stderr: /cannot change/ })
})
