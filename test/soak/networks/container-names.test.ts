// Names inside containers on an old and a new engine, in the situations that the twin test leaves out: the first instruction of a
// program, a VPN client, a stopped engine, shared networks, and peers that wait for each other. ENGINES as in twin.test.ts.

import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { must } from '../../../lab/run.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { type Inside, insideOf } from '../../e2e/support/inside.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'

const WAIT_MS = 180_000

t.setTimeout(1_800_000)
const releases = (process.env.ENGINES ?? 'machine,sid').split(',')
const engines = Object.fromEntries(
  releases.flatMap((one, at) => (one === 'machine' ? [] : [[`n${at + 1}`, one] as const])),
)
const lab = await namedLab(t, 'e2enames', { managers: 1, workers: 1, engines, liveRestore: true })
const cluster = await Cluster.form(lab)
const n1 = cluster.manager()

const docker = async (host: LabHost, line: string, ...more: string[]): Promise<string> =>
  (await cluster.docker(host, ...line.split(' '), ...more)).trim()

function running(service: string, count: number): Promise<readonly Inside[]> {
  const found = async () => {
    const tasks = await insideOf(cluster, service)
    return tasks.length === count && tasks
  }
  return cluster.waitFor(`${count} tasks of ${service} run`, found, WAIT_MS)
}

const create = (line: string, ...more: string[]): Promise<string> =>
  docker(n1, `service create -d --no-resolve-image --name ${line}`, ...more)

const addressesIn = (printed: string): readonly string[] =>
  [...printed.matchAll(/^Name:.*\nAddress: (\S+)/gm)].map(([, address = '']) => address).toSorted()

/** @param server empty: the one in resolv.conf */
async function resolved(host: LabHost, container: string, wanted: string, server = ''): Promise<readonly string[]> {
  return addressesIn(
    (await host.docker(['exec', container, 'sh', '-c', `nslookup -type=a ${wanted}. ${server}`])).stdout,
  )
}

await docker(n1, 'network create -d overlay --attachable --subnet 10.62.1.0/24 front')
await docker(n1, 'network create -d overlay --attachable --subnet 10.62.2.0/24 --ipv6 --subnet fd00:62::/64 back')
await docker(n1, 'network create -d overlay --internal closed')
await create('web --mode global --network front busybox')
await create('inner --mode global --network closed busybox')
const [web, inner] = [await running('web', 2), await running('inner', 2)]
function untilResolved({ host, containerId }: Inside, wanted: string): Promise<string> {
  return cluster.waitFor(`${wanted} resolves`, async () => (await resolved(host, containerId, wanted))[0], WAIT_MS)
}
const virtual = [await untilResolved(web[0]!, 'web')]
for (const task of inner) await untilResolved(task, 'inner')

t.test("a program's first instruction finds names, its files and eth0", async (t) => {
  t.setTimeout(600_000)
  const ask = 'nslookup -type=a web. 127.0.0.11; nslookup -type=a store.'
  const look = `${ask}; echo own $(hostname -i) $(ip -o -4 addr show eth0); echo >>/etc/hosts && echo >>/etc/resolv.conf && echo written`
  const check = (printed: string, count: number) => {
    t.equal(addressesIn(printed).length, count, printed)
    t.match(printed, /^written$/m)
  }
  const ownIsEth0 = /^own (10\.62\.1\.\d+) .*eth0 inet \1\//m
  await create('first --replicas 4 --network front busybox sh -c', `(${look}) >/tmp/seen; exec pause`)
  for (const task of await running('first', 4)) {
    const { stdout } = await task.exec('cat', '/tmp/seen')
    check(stdout, 1)
    t.match(stdout, ownIsEth0)
  }
  await docker(n1, 'service rm first')
  for (const host of lab.hosts) {
    for (const flags of ['', ' -p 80'])
      t.match(await docker(host, `run --rm --network front${flags} busybox sh -c`, look), ownIsEth0)
    await docker(host, 'network create project')
    await docker(host, 'run -d --name store --network project busybox')
    await docker(host, 'create --name front --network project busybox sh -c', look)
    await docker(host, 'network connect front front')
    for (let start = 0; start < 2; start++) check(await docker(host, 'start -a front'), 2)
  }
})

t.test('a container loses the names and the own address of a network that it leaves', async (t) => {
  t.setTimeout(600_000)
  for (const host of lab.hosts) {
    await docker(host, 'run -d --name guest --network project busybox')
    await docker(host, 'network connect front guest')
    await docker(host, 'network connect --driver-opt com.docker.network.endpoint.ifname=lan back guest')
    t.match(await docker(host, 'exec guest ip address show lan'), /,UP.*inet 10\.62\.2\..*inet6 fd00:62::/s)
    t.same(await resolved(host, 'guest', 'web'), virtual)
    for (const network of ['front', 'back']) {
      await docker(host, `network disconnect ${network} guest`)
      t.same([await resolved(host, 'guest', 'web'), (await resolved(host, 'guest', 'store')).length], [[], 1])
    }
    t.notMatch(await docker(host, 'exec guest cat /etc/hosts'), /10\.62\.|fd00:62/)
    await docker(host, 'rm -f guest')
  }
})

t.test('names resolve behind the route and the firewall of a VPN client, and without the engine', async (t) => {
  t.setTimeout(600_000)
  const closed = `table ip vpn {
    chain out { type filter hook output priority 0; policy drop; oif lo accept; ct state established accept; }
    chain in { type filter hook input priority 0; policy drop; iif lo accept; ct state established accept; }
  }`
  const tunnel = 'ip link add tun0 up type veth peer name far; ip link set far up; ip route replace default dev tun0'
  const ask = `const { Resolver } = require('dns').promises, r = new Resolver(); r.setServers(['127.0.0.11'])
    r.resolve4(process.argv[1]).then((all) => console.log(all.join()))`
  for (const host of lab.hosts) {
    await docker(host, 'run -d --name vpn --network front busybox')
    await docker(host, 'network connect project vpn')
    const inside = ['nsenter', `--net=${await docker(host, 'inspect -f {{.NetworkSettings.SandboxKey}} vpn')}`]
    const run = async (...argv: string[]) => (await must(host.execArgv([...inside, ...argv]))).trim()
    await run('sh', '-ec', tunnel)
    await run('nft', closed)
    const store = await run(process.execPath, '-e', ask, 'store')
    await host.stopEngine()
    t.same(
      [await run(process.execPath, '-e', ask, 'web'), await run(process.execPath, '-e', ask, 'store')],
      [virtual[0], store],
    )
    await host.startEngine()
    await docker(host, 'run -d --name later --network project busybox')
    t.equal((await resolved(host, 'vpn', 'later')).length, 1, 'a container of the next run of the engine')
    await docker(host, 'rm -f vpn later')
  }
})

t.test('each stack on a shared network finds its own service by the short name', async (t) => {
  t.setTimeout(600_000)
  const input = `services:
  db: {image: busybox, networks: [front]}
  app: {image: busybox, networks: [front]}
networks: {front: {external: true}}`
  const stacks = ['shop', 'blog']
  for (const stack of stacks)
    t.match(await n1.swarmctl(['stack', 'deploy', '--resolve-image=never', '-c', '-', stack], { input }), { code: 0 })
  for (const stack of stacks) {
    const [{ host, containerId }] = (await running(`${stack}_app`, 1)) as [Inside]
    const own = await resolved(host, containerId, `${stack}_db`)
    t.same([own.length, await resolved(host, containerId, 'db')], [1, own])
  }
  t.equal((await resolved(web[0]!.host, web[0]!.containerId, 'db')).length, 2, 'others find both')
})

t.test('peers that are healthy only together find each other', async (t) => {
  t.setTimeout(600_000)
  const health = '[ $(nslookup -type=a all.tasks.peer. | grep -c ^Name:) = 3 ]'
  await create(
    'peer --replicas 3 --network front --health-interval 1s --health-start-period 5m --health-cmd',
    health,
    'busybox',
  )
  t.equal((await running('peer', 3)).length, 3)
})
