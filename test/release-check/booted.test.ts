// The .deb on an emulated Debian 13 with its own kernel, systemd and cgroup v2. It is the only manager, and a lab host is its worker:
// encryption under udev with RHEL's strict reverse path filter, NFS, restarts of each unit, a reload of the firewall, a reboot and a power cut.

import { mkdtempSync, readdirSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { BootedMachine } from '../../lab/booted-machine.ts'
import { callApi } from '../../lab/engine-api.ts'
import { Lab } from '../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import type { EncryptionJson } from '../../src/api/networks/cluster-encryption.ts'
import { captured } from '../e2e/support/capture.ts'
import { waitFor } from '../e2e/support/wait-for.ts'

const WAIT_MS = 1_200_000
const PORT = 8080
const SERVER = 'trap exit TERM; mkdir /www; hostname >/www/index.html; httpd -f -p 80 -h /www & wait'
const OWN_IMAGE = '--no-resolve-image -l io.swarmctl.pull-policy=never busybox sh -c'.split(' ')

const name = 'e2ebooted'
const dir = defaultLabDir(name)
const folder = mkdtempSync(join(tmpdir(), 'booted-'))
t.setTimeout(12 * WAIT_MS)
t.teardown(async () => {
  await Lab.down({ name, dir })
  rmSync(folder, { recursive: true })
})
const lab = await Lab.up({ name, dir, managers: 1, workers: 0 })
const worker = lab.host('n1')
const machine = await BootedMachine.create(lab, folder)
await machine.boot()

async function swarmctl(line: string, ...more: readonly string[]): Promise<string> {
  const env = { DOCKER_HOST: `unix://${machine.swarmdSocket}` }
  const { code, stdout, stderr } = await worker.swarmctl([...line.split(' '), ...more], { env, timeoutMs: WAIT_MS })
  if (code !== 0) throw new Error(`${line}: ${stdout}${stderr}`)
  return stdout.trim()
}

const until = <T>(description: string, fact: () => Promise<T | false | ''>): Promise<T> =>
  waitFor(description, fact, WAIT_MS)
const containers = async (): Promise<string> => (await machine.shell('docker ps -q --no-trunc')).trim()
const workersContainers = async (): Promise<string> => (await worker.docker(['ps', '-q', '--no-trunc'])).stdout

/** Waits until the published port of each node leads to the tasks of both, and `status` has nothing to tell. */
async function works(port: number = PORT): Promise<true> {
  for (const { address } of [machine, worker]) {
    await until(`both tasks answer at ${address}:${port}`, async () => {
      const ask = () => must(lab.clientArgv(['curl', '-fsS', '-m', '20', `http://${address}:${port}/`]))
      return [await ask(), await ask()].toSorted().join('') === 'booted\nn1\n'
    })
  }
  await until('status has no problem', () => swarmctl('status'))
  return true
}

function createService(service: string, port: number): Promise<string> {
  const flags = `--mode global --network sealed -p ${port}:80 --limit-memory 64m --hostname {{.Node.Hostname}}`
  return swarmctl(`service create -d --name ${service} ${flags}`, ...OWN_IMAGE, SERVER)
}

/** Each step needs the machine as the one before has left it. */
function step(fact: string, body: (t: Test) => Promise<void>): void {
  t.test(fact, async (own) => {
    own.setTimeout(4 * WAIT_MS)
    if (!t.passing()) throw new Error('an earlier step has failed')
    await body(own).catch(async (error: unknown) => {
      const evidence =
        'journalctl -b -n 80 --no-pager; journalctl -b -n 80 --no-pager -u swarmd; swarmctl node ps --no-trunc'
      own.comment((await machine.shell(evidence).catch(() => machine.console)).replaceAll('\r', ''))
      throw error
    })
  })
}

step('the package forms a cluster with another host, with limits and encryption', async (t) => {
  t.match(await machine.shell('cat /etc/debian_version; stat -fc %T /sys/fs/cgroup'), /^13\..*\ncgroup2fs\n$/)
  const packages = join(projectRoot, 'dist/packages')
  const deb = readdirSync(packages).find((file) => file.endsWith('.deb')) ?? ''
  await machine.shell('cat >swarmctl.deb; dpkg --install swarmctl.deb', readFileSync(join(packages, deb)))
  await worker.docker(['save', '-o', join(folder, 'image.tar'), 'busybox'])
  await machine.shell('docker load', readFileSync(join(folder, 'image.tar')))
  await until('swarmd answers', () => swarmctl('info'))
  await swarmctl('swarm init --advertise-addr eth0 --dispatcher-heartbeat 60s')
  const token = await swarmctl('swarm join-token -q worker')
  const joined = await worker.swarmctl(['swarm', 'join', '--token', token, machine.address])
  if (joined.code !== 0) throw new Error(`swarm join: ${joined.stdout}${joined.stderr}`)
  await swarmctl('network create -d overlay --opt encrypted sealed')
  await createService('web', PORT)
  t.ok(await works())
  const inside = await machine.shell(`docker exec ${await containers()} cat /sys/fs/cgroup/memory.max`)
  t.equal(Number(inside), 64 * 2 ** 20)
  t.match(await machine.shell('ip -br link show type wireguard'), 'swc-wg0', "the kernel's WireGuard")
})

step('udev gives each new link a strict reverse path filter', async (t) => {
  const setting = 'net.ipv4.conf.trial.rp_filter'
  // As with our WireGuard links, udev comes after the link's creator.
  await machine.shell(`udevadm control --stop-exec-queue; ip link add trial type wireguard; sysctl -qw ${setting}=2
    udevadm control --start-exec-queue; udevadm settle --timeout 900`)
  t.equal(await machine.shell(`sysctl -n ${setting}; ip link delete trial`), '1\n')
})

step("the cluster encrypts all traffic, between the kernel's WireGuard and wireguard-go", async (t) => {
  await swarmctl(
    'service create -d --name open --mode global -p 8082:80 --hostname {{.Node.Hostname}}',
    ...OWN_IMAGE,
    SERVER,
  )
  await works(8082)
  const onTheWire = (): Promise<string> => captured(name, 'udp', () => works(8082))
  t.match(await onTheWire(), 'booted\n')
  await swarmctl('swarm update --label-add io.swarmctl.encryption=on')
  await until('it is on', async () => {
    const { body } = await callApi(machine.swarmdSocket, { path: '/swarmd/encryption' })
    return (JSON.parse(body) as EncryptionJson).Stage === 'on'
  })
  t.notMatch(await onTheWire(), 'booted\n')
})

step(
  'encrypted traffic returns after udev has set up a new link, and after the host has applied its settings again',
  async (t) => {
    const link = 'swc-wg0b'
    for (const change of [
      () => swarmctl('network rotate-keys'),
      () => machine.shell('/usr/lib/systemd/systemd-sysctl'),
    ]) {
      await change()
      await until(`${link} is in use`, () => machine.shell(`ip route | grep ${link}; udevadm settle --timeout 900`))
      t.ok(await works(8082))
      t.equal(await machine.shell(`sysctl -n net.ipv4.conf.eth0.rp_filter net.ipv4.conf.${link}.rp_filter`), '1\n2\n')
    }
    await swarmctl('service rm open')
  },
)

step('a service on an NFS volume is updated with one writer at a time, and keeps its data', async (t) => {
  await machine.shell(
    `mkdir /srv/data; echo '/srv/data 127.0.0.1(rw,no_root_squash,no_subtree_check)' >/etc/exports; exportfs -a`,
  )
  const mount =
    'src=data,dst=/data,volume-opt=type=nfs,volume-opt=device=:/srv/data,"volume-opt=o=addr=127.0.0.1,vers=4"'
  const writer = 'trap "echo stop $V >>/data/log; exit" TERM; echo start $V >>/data/log; sleep 9999 & wait'
  await swarmctl(
    `service create --name writer -e V=1 --constraint node.hostname==booted --mount ${mount}`,
    ...OWN_IMAGE,
    writer,
  )
  await swarmctl('service update --env-add V=2 writer')
  t.equal(await machine.shell('cat /srv/data/log'), 'start 1\nstop 1\nstart 2\n')
  t.match(await machine.shell('mount -t nfs4,nfs'), ':/srv/data on /var/lib/docker/volumes/data/_data')
  await swarmctl('service rm writer')
  await until('only web runs', async () => !(await containers()).includes('\n'))
})

step('restarts of our units restart no container, and leave swarmd-net to systemd', async (t) => {
  const before = await containers()
  for (const line of [
    'systemctl restart swarmd.service',
    'systemctl restart swarmd-net.service',
    'systemctl restart swarmd-net.socket',
    'systemctl restart swarmd-net-plugin.socket',
    // until swarmd has noticed it
    'systemctl stop swarmd-net; until pgrep -x swarmd-net; do sleep 1; done; systemctl start swarmd-net',
  ]) {
    await machine.shell(line)
    await until('swarmd-net answers', () => swarmctl('network check'))
    t.ok(await works(), line)
    t.equal(await containers(), before)
    const groups = await machine.shell('ps -C swarmd-net -o unit= | sort -u')
    t.equal(groups.trim(), 'swarmd-net.service')
  }
  await createService('later', PORT + 1)
  t.ok(await works(PORT + 1), 'new tasks start')
  await swarmctl('service rm later')
})

step("status tells of the engine's lost rules, and a restart of the engine brings them back", async (t) => {
  await machine.shell('nft flush ruleset')
  const told = await until('status tells it', async () => {
    const { body } = await callApi(machine.swarmdSocket, { path: '/swarmd/status' })
    return body.includes('node booted has lost the firewall rules') && body
  })
  t.match(told, 'systemctl restart docker')
  await machine.shell('systemctl restart docker')
  t.ok(await works())
  t.match(await machine.shell('iptables -t nat -S POSTROUTING'), '! -o docker0 -j MASQUERADE')
})

step('the node returns after a reboot, and no unit has waited for another', async (t) => {
  const before = await workersContainers()
  await machine.reboot()
  t.ok(await works())
  t.ok(await until('the tunnels of all networks work', () => swarmctl('network check')))
  t.equal(await workersContainers(), before, "the worker's task stays")
  const journal = await machine.shell('journalctl --no-pager -o cat')
  t.match(journal, 'Stopped swarmd-net.service')
  t.same(journal.match(/.*((swarmd|docker).*timed out\. Killing|ordering cycle|another swarmd-net runs).*/g), null)
})

step('a power cut loses the page cache, but no acknowledged write', async (t) => {
  const before = await workersContainers()
  await machine.shell('sync; sysctl -qw vm.dirty_writeback_centisecs=0')
  const names = ['one', 'two', 'three']
  for (const Name of names) {
    const body = { Name, Data: btoa(Name) }
    t.equal((await callApi(machine.swarmdSocket, { method: 'POST', path: '/configs/create', body })).status, 201)
  }
  await machine.shell('echo lost >unsynced')
  await machine.cutPower()
  await machine.boot()
  t.equal(await machine.shell('cat unsynced 2>/dev/null || :'), '')
  t.ok(await works())
  t.same((await swarmctl('config ls --format {{.Name}}')).split('\n').toSorted(), names.toSorted())
  t.equal(await workersContainers(), before, "the worker's task stays")
})
