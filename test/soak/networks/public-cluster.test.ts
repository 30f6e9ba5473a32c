// A cluster on public addresses encrypts by itself: after an upgrade, for nodes that join, and again after a restore.

import { rmSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { type LabHost, swarmdProgram } from '../../../lab/lab-host.ts'
import { steadyLoad } from '../../../lab/steady-load.ts'
import type { EncryptionJson } from '../../../src/api/networks/cluster-encryption.ts'
import { captured } from '../../e2e/support/capture.ts'
import { addressesOf } from '../../e2e/support/inside.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { NetworkLab, shell } from '../../e2e/support/network-lab.ts'
import { FILE_TIMEOUT_MS, LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { LAST_RELEASE, releasedPrograms } from '../../support/released-build.ts'

t.setTimeout(FILE_TIMEOUT_MS)
const { program } = await releasedPrograms(LAST_RELEASE)
const lab = await namedLab(t, LAB_NAME, { managers: 1, workers: 1, swarmd: { program } })
const [n1, n2] = lab.hosts as [LabHost, LabHost]
/** Addresses for documentation, on the lab's own switch. */
const publicOf = ({ plan }: LabHost): string => `203.0.113.${10 + plan.number}`
for (const host of lab.hosts) await shell(host, `ip addr add ${publicOf(host)}/24 dev eth0`)
const net = await NetworkLab.form(lab, 'worker', publicOf)
const backup = [join(n1.paths.dir, 'clear.backup'), '--passphrase-file', '/etc/hostname']

async function must(host: LabHost, ...words: string[]): Promise<string> {
  const { code, stdout, stderr } = await host.swarmctl(words)
  if (code !== 0) throw new Error(`${words.join(' ')}: ${stderr}`)
  return `${stdout}${stderr}`
}

const stage = async (): Promise<string> =>
  (await net.cluster.api<EncryptionJson>(n1, 'GET', '/swarmd/encryption')).Stage
const isOn = async (): Promise<boolean> => (await stage()) === 'on'
const listed = (problem: RegExp): Promise<true> =>
  net.until(`status lists ${problem}`, async () => {
    const { stdout } = await n1.swarmctl(['status'])
    if (!problem.test(stdout)) throw new Error(stdout)
    return true as const
  })

async function leave(): Promise<void> {
  await must(n2, 'swarm', 'leave')
  await must(n1, 'node', 'rm', '--force', 'n2')
}

async function joinAgain(): Promise<string> {
  const token = (await net.swarmctl('swarm join-token -q worker')).trim()
  return must(n2, 'swarm', 'join', '--token', token, '--advertise-addr', publicOf(n2), publicOf(n1))
}

/** The overlay packets that n2 sends in clear while it joins, with clients at its published port all the time. */
async function clearWhileJoining(): Promise<string> {
  const load = steadyLoad(lab)
  try {
    const counts = () => load.aimAt([`http://${n2.address}:8080/`])
    return await captured(lab.name, `udp port 4789 and src ${publicOf(n2)}`, async () => {
      await counts()
      await joinAgain()
      await net.until('encryption is on', isOn)
      await net.tasks('plain')
      const { answered } = await counts()
      await net.until('the port answers', async () => (await counts()).answered > answered)
    })
  } finally {
    load.end()
  }
}

t.test('an upgrade waits for the last old node, and loses no request and no task', async (t) => {
  await net.swarmctl('network create -d overlay --opt com.docker.network.driver.mtu=1450 wide')
  await net.swarmctl(
    'service create -d --no-resolve-image -l io.swarmctl.pull-policy=never --name wide --mode global --network wide busybox nc -ll -p 9000 -e wc -c',
  )
  const [from, to] = await net.tasks('wide')
  const containers = await net.containerIds()
  const load = steadyLoad(lab)
  t.teardown(() => load.end())
  const counts = () => load.aimAt(lab.hosts.map(({ address }) => `http://${address}:8080/`))
  await net.whole()
  await counts()
  await n1.restartSwarmd({ program: swarmdProgram })
  await listed(/in clear.*n2\n.*older version/)
  await must(n1, 'swarm', 'backup', '-o', ...backup)
  await n2.restartSwarmd({ program: swarmdProgram })
  await net.until('encryption is on', isOn)
  t.same((await counts()).lost, [])
  t.same(await net.containerIds(), containers)
  const address = (await addressesOf(to!)).find((one) => one.startsWith('10.0.'))
  const sent = await from.exec('sh', '-c', `head -c 1000000 /dev/zero | timeout 60 nc ${address} 9000`)
  t.equal(sent.stdout.trim(), '1000000', 'a network with an MTU of its own carries full segments')
})

t.test('after the restore of an older backup, the worker sends nothing in clear', async (t) => {
  const wire = await captured(lab.name, `udp port 4789 and src ${publicOf(n2)}`, async () => {
    await n1.killSwarmd()
    rmSync(join(n1.paths.swarmdData, 'swarm/raft'), { recursive: true })
    await n1.startSwarmd()
    await must(n1, 'swarm', 'init', '--advertise-addr', publicOf(n1), '--from-backup', ...backup)
    await net.until('encryption is on', isOn)
    await net.whole()
  })
  t.ok(wire.length < 100, `the capture is empty but for its header: ${wire.length} bytes`)
})

t.test('a node that joins an encrypted cluster sends nothing in clear', async (t) => {
  await leave()
  const wire = await clearWhileJoining()
  t.ok(wire.length < 100, `the capture is empty but for its header: ${wire.length} bytes`)
})

t.test('the node that makes a cluster encrypt passes no request on in clear', async (t) => {
  await leave()
  await net.swarmctl('swarm update --label-rm io.swarmctl.encryption')
  await net.until('encryption is off', async () => (await stage()) === 'off')
  t.equal((await clearWhileJoining()).split('GET / HTTP').length - 1, 0)
})

t.test('a node that joins behind a closed firewall gets tasks when it opens', async (t) => {
  const rule = 'INPUT -p udp --dport 51833:51834 -j DROP'
  await shell(n2, `iptables -I ${rule}`)
  await leave()
  await joinAgain()
  await listed(/n2 gets no tasks.*\n.*UDP 51833/)
  t.equal((await n2.docker(['ps', '-q'])).stdout, '')
  await shell(n2, `iptables -D ${rule}`)
  await net.tasks('plain')
})

t.test('a node without WireGuard is told why it gets no tasks, and `off` ends that', async (t) => {
  const path = join(n2.paths.dir, 'without-wireguard')
  await shell(
    n2,
    `mkdir ${path} && ln -sf /usr/bin/* ${path} && ln -sf /usr/sbin/* ${path} && rm -f ${path}/wg ${path}/wireguard-go`,
  )
  await n2.restartSwarmd({ env: { PATH: path } })
  await leave()
  t.match(await joinAgain(), 'this node gets no tasks')
  await listed(/n2 gets no tasks.*\n.*cannot encrypt/)
  t.match(await net.swarmctl('service ps --no-trunc plain'), /encryption not ready on 1 node: .*wireguard-go/)
  t.equal((await n2.docker(['ps', '-q'])).stdout, '')
  await net.swarmctl('swarm update --label-add io.swarmctl.encryption=off')
  await net.tasks('plain')
})
