// Debian's own ufw, firewalld and docker-compose beside swarmd. COMPOSE names another Compose program.

import { copyFileSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import type { EncryptionJson } from '../../../src/api/networks/cluster-encryption.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { fetchFrom, insideOf, pings } from '../../e2e/support/inside.ts'
import { ask } from '../../e2e/support/outside.ts'

const WAIT_MS = 120_000
const PORT = 8090
const COMPOSE = process.env.COMPOSE ?? 'docker-compose'

const name = 'e2eprograms'
const dir = defaultLabDir(name)
const folder = mkdtempSync(join(tmpdir(), 'host-programs-'))
t.setTimeout(1_200_000)
t.teardown(async () => {
  await Lab.down({ name, dir })
  rmSync(folder, { recursive: true })
})
const lend = join(projectRoot, 'test/soak/support/lend-packages.sh')
await must([lend, 'unpack', folder, 'ufw', 'firewalld', 'docker-compose'])
const policy = join(folder, 'usr/share/polkit-1/actions/org.fedoraproject.FirewallD1')
copyFileSync(`${policy}.server.policy.choice`, `${policy}.policy`) // as the package's script does
const lab = await Lab.up({ name, dir, managers: 1, workers: 1, log: (line) => t.comment(line) })
const [n1, n2] = [lab.host('n1'), lab.host('n2')]
const shell = (host: LabHost, script: string): Promise<string> =>
  must(host.execArgv(['sh', '-ec', script]), { env: host.clientEnv('swarmd') })
for (const host of lab.hosts) await must(host.execArgv([lend, 'mount', folder]))

const cluster = await Cluster.form(lab)
await cluster.swarmctl(n1, 'network', 'create', '-d', 'overlay', 'front')
const web = ['--name', 'web', '--mode', 'global', '--network', 'front', '--publish', `${PORT}:8080`, 'hello:1']
await cluster.swarmctl(n1, 'service', 'create', '--no-resolve-image', ...web)

/** Waits until the host's published port and its task reach both tasks, and its task reaches the outside. */
function works(host: LabHost): Promise<boolean> {
  return cluster.waitFor(
    `traffic passes the firewall of ${host.name}`,
    async () => {
      const own = (await insideOf(cluster, 'web')).find((task) => task.host === host)
      if (!own) return false
      for (const request of [() => ask(lab, host.address, PORT), () => fetchFrom(own, 'web')]) {
        const [first, second] = [await request(), await request()]
        if (first.hostname === second.hostname) return false
      }
      return pings(own, lab.clientAddress)
    },
    WAIT_MS,
  )
}

t.test('docker-compose brings a project with an overlay network up, down and up again', async (t) => {
  const file = join(folder, 'compose.yml')
  const services = { server: { image: 'hello:1' }, client: { image: 'busybox' } }
  const networks = { default: { driver: 'overlay', attachable: true } }
  writeFileSync(file, JSON.stringify({ version: '3.8', services, networks }))
  const compose = (words: string) => shell(n1, `${COMPOSE} -p shop -f ${file} ${words}`)
  const answer = () =>
    cluster.waitFor(
      'the server answers by its name',
      () => compose('exec -T client busybox wget -qO- http://server:8080/'),
      WAIT_MS,
    )
  for (const round of [1, 2]) {
    await compose('up -d')
    t.match(await answer(), /^hello /, `round ${round}`)
    const containers = await compose('ps -q')
    await compose('stop')
    await compose('up -d')
    t.match(await answer(), /^hello /, 'after a stop')
    t.equal(await compose('ps -q'), containers, 'in the same containers')
    await compose('up -d --force-recreate')
    t.match(await answer(), /^hello /, 'in new containers')
    await compose('down')
    t.notMatch(await cluster.docker(n1, 'network', 'ls'), 'shop_default')
  }
})

t.test('ufw lets published ports pass until a rule closes them', async (t) => {
  await shell(n1, 'cp /usr/share/ufw/ufw.conf /usr/share/ufw/iptables/*.rules /etc/ufw') // as the package's script does
  await shell(n1, 'ufw allow 2377/tcp; ufw allow 4789/udp; ufw --force enable')
  t.ok(await works(n1))
  const rule = `deny proto tcp from any to any port ${PORT}`
  await shell(n1, `ufw route ${rule}`)
  const isClosed = () =>
    ask(lab, n1.address, PORT).then(
      () => false,
      () => true,
    )
  t.ok(await cluster.waitFor('the port is closed', isClosed, WAIT_MS))
  await shell(n1, 'ufw reload')
  t.ok(await cluster.waitFor('the port is closed after a reload', isClosed, WAIT_MS))
  t.ok(await works(n2), 'only on this node')
  await shell(n1, `ufw route delete ${rule}`)
  t.ok(await works(n1))
})

t.test('firewalld lets published ports and tasks pass, with the uplink in no zone or in one', async (t) => {
  await shell(
    n2,
    'firewall-offline-cmd --add-port=4789/udp; mkdir -p /run/dbus; dbus-daemon --system --fork; firewalld',
  )
  await cluster.waitFor('firewalld runs', () => shell(n2, 'firewall-cmd --state'), WAIT_MS)
  t.ok(await works(n2))
  await shell(n2, 'firewall-cmd --reload')
  t.ok(await works(n2), 'after a reload')
  await shell(n2, 'firewall-cmd --zone=public --add-interface=eth0')
  t.ok(await works(n2), 'with the uplink in the zone public')
})

t.test("an encrypted cluster works with firewalld if only WireGuard's ports are open", async (t) => {
  await shell(n2, 'firewall-cmd --add-port=51833-51834/udp')
  await cluster.swarmctl(n1, 'swarm', 'update', '--label-add', 'io.swarmctl.encryption=on')
  const isOn = async () => (await cluster.api<EncryptionJson>(n1, 'GET', '/swarmd/encryption')).Stage === 'on'
  await cluster.waitFor('encryption is on', isOn, WAIT_MS)
  await shell(n2, 'firewall-cmd --remove-port=4789/udp')
  t.ok(await works(n2))
  await cluster.swarmctl(n1, 'network', 'rotate-keys')
  await cluster.waitFor('the new key is in use', () => shell(n2, 'ip route | grep swc-wg0b'), WAIT_MS)
  t.ok(await works(n2), 'with new keys')
})

t.test("firewalld keeps the host's other ports closed on the WireGuard links", async (t) => {
  const address = /100\.97\.[\d.]+/.exec(await shell(n2, 'ip -4 address show swc-wg0b'))?.[0] ?? ''
  await shell(n2, 'busybox httpd -p 8099 -h /etc; busybox httpd -p 8098 -h /etc; firewall-cmd --add-port=8098/tcp')
  const answers = async (port: number) =>
    (await n1.exec(['curl', '-fsS', '-m', '20', `http://${address}:${port}/hosts`])).code === 0
  t.ok(await cluster.waitFor('a port that the owner has opened answers', () => answers(8098), WAIT_MS))
  t.notOk(await answers(8099))
})

t.test('encrypted traffic returns in another default zone of firewalld, and after a reload', async (t) => {
  await shell(n2, 'firewall-cmd --zone=work --add-port=51833-51834/udp; firewall-cmd --set-default-zone=work')
  t.ok(await works(n2))
  await shell(n2, 'firewall-cmd --reload; firewall-cmd --add-port=51833-51834/udp')
  await shell(n2, 'firewall-cmd --zone=public --add-port=51833-51834/udp')
  t.ok(await works(n2), 'after a reload')
})
