// The data plane on machines with and without IPv6, with routes into our ranges, and with a firewall that is reloaded.

import t, { type Test } from 'tap'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { addressesOf, fetchFrom, pings } from '../../e2e/support/inside.ts'
import { NetworkLab, shell } from '../../e2e/support/network-lab.ts'
import { parseAnswer } from '../../e2e/support/outside.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { Web } from '../../e2e/support/web.ts'
import { curl, scenarioLab } from '../support/scenario-lab.ts'

const WAIT_MS = 180_000

const { lab, onClient, scenario } = await scenarioLab(t)
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]

/** Neighbours in the default link subnet and IPv6 prefix. A container on the egress network takes the second for one of its own link. */
const [LINK_PEER, PREFIX_PEER] = ['169.254.77.2', 'fd73:7761:726d:1::6460:999']
const addressV6 = ({ plan }: LabHost): string => `fd99::${plan.number}`
const curlV6 = (host: LabHost): string => curl(`[${addressV6(host)}]`)

/** Gives the hosts IPv6, and the routes for whole spaces that many machines have. */
async function addIpv6(t: Test): Promise<void> {
  const own = ['fd99::99/64', `${LINK_PEER}/32`, `${PREFIX_PEER}/128`]
  await onClient(`sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0
    ${own.map((one) => `ip addr add ${one} dev eth0 ${one.includes(':') ? 'nodad' : ''}`).join('; ')}`)
  t.teardown(() => onClient(own.map((one) => `ip addr del ${one} dev eth0`).join('; ')))
  for (const host of lab.hosts) {
    await shell(
      host,
      `sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0; ip addr add ${addressV6(host)}/64 dev eth0 nodad
      ip route add 169.254.0.0/16 dev eth0; ip route add fd00::/8 via fd99::99`,
    )
  }
}

function routeIntoReservedRanges(host: LabHost): Promise<string> {
  return shell(
    host,
    `ip route add 169.254.77.0/28 dev eth0; ip route add 240.1.0.0/16 dev eth0 table 7
    ip route add fd73:7761:726d::/48 via fd99::99`,
  )
}

/** Starts the proxy on n1, and a back end on n2. @returns a request through both */
async function behindProxy(net: NetworkLab): Promise<() => Promise<unknown>> {
  await lab.loadImages('https')
  const web = new Web(net.cluster)
  await web.set(`image=${PROXY_IMAGE}`, 'placement=node.hostname==n1')
  await web.create('app', '--constraint', 'node.hostname==n2', '-l', 'io.swarmctl.http=http://app.test:8080')
  return () => web.until(200, 'http://app.test/')
}

scenario('a running cluster moves its reserved ranges away from routes', async (t) => {
  await addIpv6(t)
  const net = await NetworkLab.form(lab, 'worker')
  const request = await behindProxy(net)
  await request()
  const containers = await net.containerIds()
  const [, sealed] = await net.tasks('sealed')
  const inside = async (line: string) => (await sealed?.exec(...line.split(' '))) ?? { code: -1, stdout: '' }
  const why = async () => (await n1.swarmctl(['why', 'n2'])).stdout
  t.notMatch(await why(), 'overlaps', 'a route for a whole space does not count')
  await routeIntoReservedRanges(n2)
  await net.until('n2 reports all three', async () => (await why()).match(/overlaps with/g)?.length === 3)
  t.match(await shell(n2, `ip route get ${LINK_PEER}`), 'dev fab0', 'the host has lost a neighbour')
  t.not((await inside(`ping -c1 -W2 ${PREFIX_PEER}`)).code, 0, 'and the container another')

  const update = (...labels: readonly string[]) =>
    n1.swarmctl(['swarm', 'update', ...labels.map((label) => `--label-add=io.swarmctl.${label}`)])
  await net.swarmctl('network create -d overlay --ipv6 --subnet fd12:0:1::/64 six')
  t.match(await update('ipv6-prefix=fd12:0:1::/48'), { code: 1, stderr: /overlaps with network six/ })
  await net.swarmctl('network rm six')
  // n3 moves at its return, with its containers still running
  await n3.stopSwarmd()
  const moved = ['link-subnet=169.254.9.0/24', 'backend-subnet=250.0.0.0/8', 'ipv6-prefix=fd12:0:2::/48']
  t.match(await update(...moved, 'entry-address=10.237.254.77'), { code: 0 })
  await n3.startSwarmd()
  const hasOnly = async (wanted: RegExp, former: RegExp): Promise<void> => {
    const tasks = [...(await net.tasks('plain')), ...(await net.tasks('sealed'))]
    for (const host of lab.hosts) {
      await net.until(`${host.name} and its containers have moved`, async () => {
        const own = await Promise.all(
          tasks.filter((task) => task.host === host).map((task) => task.exec('sh', '-c', 'ip addr; ip -6 route')),
        )
        const link = await shell(host, 'ip addr show fab0; ip route show dev fab0')
        const texts = [link, ...own.map(({ stdout }) => stdout)]
        return texts.every((text) => wanted.test(text) && !former.test(text))
      })
    }
  }
  const works = async (when: string): Promise<void> => {
    t.ok(await net.whole(), when)
    for (const ask of [curl(n2.address), curlV6(n2)]) {
      const answers = [await onClient(ask), await onClient(ask), await onClient(ask)]
      t.equal(new Set(answers.map((one) => /hostname=\S+/.exec(one)?.[0])).size, 3, `${ask} reaches all nodes`)
    }
    t.match(await shell(n2, curl('127.0.0.1')), /^hello/)
    t.equal((await inside('ping -c1 -W5 fd99::99')).code, 0, 'the way out over IPv6')
    t.equal((await inside('nslookup -type=a sealed.')).code, 0)
    t.match((await inside('busybox wget -qO- http://100.96.0.1:8080/')).stdout, /^hello/, 'the gateway is the host')
    await t.resolves(request())
  }
  await hasOnly(/fd12:0:2:/, /fd73:|169\.254\.77\.|172\.31\./)
  await works('after the move')
  await net.until('nothing overlaps', async () => !(await why()).includes('overlaps'))
  t.match(await shell(n2, `ip route get ${LINK_PEER}`), 'dev eth0')
  for (const peer of [LINK_PEER, PREFIX_PEER]) t.equal((await inside(`ping -c1 -W5 ${peer}`)).code, 0, peer)
  const app = (await net.swarmctl('service inspect -f {{.ID}} app')).trim()
  t.match((await inside(`nslookup -type=a ${app}.backends.swarmctl.`)).stdout, 'Address: 250.')
  await net.swarmctl('network create -d overlay --attachable guests')
  const run = 'run -d --name guest --network guests busybox'.split(' ')
  await net.cluster.docker(n1, ...run)
  t.teardown(() => n1.docker(['rm', '-f', 'guest']))
  t.equal((await n1.docker('exec guest ping -c1 -W5 fd99::99'.split(' '))).code, 0, 'a new container')

  const back = ['swarm', 'update', '--label-rm', 'io.swarmctl.link-subnet']
  t.match(await n1.swarmctl(back), { code: 1, stderr: /overlaps with the route 169\.254\.77\.0\/28 of node n2/ })
  t.match(await update('ipv6-prefix=fd12:0:3::/48'), { code: 0 })
  await hasOnly(/fd12:0:3:/, /fd12:0:2:/)
  await works('after a move of the prefix alone')
  await net.cluster.docker(n1, 'network', 'create', 'side')
  for (const line of [
    'network connect side guest',
    'network disconnect side guest',
    'exec guest ping -c1 -W5 fd99::99',
  ])
    t.match(await n1.docker(line.split(' ')), { code: 0 }, `the engine knows the former address: ${line}`)
  t.same(await net.containerIds(), containers, 'no container is replaced')
})

scenario('a new cluster chooses reserved ranges that its first host has no route into', async (t) => {
  await addIpv6(t)
  await routeIntoReservedRanges(n1)
  const net = await NetworkLab.form(lab, 'worker')
  t.ok(await net.whole())
  t.notMatch((await n1.swarmctl(['why', 'n1'])).stdout, 'overlaps')
  t.match(await shell(n2, 'ip addr show fab0'), /169\.254\.177\.1.*fd4e:91c3:5b07:2:/s)
  for (const _ of lab.hosts) t.match(await onClient(curlV6(n2)), /^hello/)
  const [sealed] = await net.tasks('sealed')
  for (const peer of [LINK_PEER, PREFIX_PEER]) t.equal((await sealed.exec('ping', '-c1', '-W5', peer)).code, 0, peer)
})

const giveIpv6 = (host: LabHost): Promise<string> =>
  shell(host, `sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0; ip addr add ${addressV6(host)}/64 dev eth0 nodad`)

async function giveClientIpv6(t: Test): Promise<void> {
  await onClient('sysctl -qw net.ipv6.conf.eth0.disable_ipv6=0; ip addr add fd99::99/64 dev eth0 nodad')
  t.teardown(() => onClient('ip addr del fd99::99/64 dev eth0'))
}

/** Waits until as many requests as there are nodes reach as many tasks. */
function allAnswer(net: NetworkLab, command: string): Promise<boolean> {
  return net.until(`every task answers ${command}`, async () => {
    const tasks = new Set<string>()
    for (const _ of lab.hosts) tasks.add(parseAnswer(await onClient(command)).hostname)
    return tasks.size === lab.hosts.length
  })
}

scenario('nodes that advertise IPv6 addresses form a cluster', async (t) => {
  await giveClientIpv6(t)
  for (const host of lab.hosts) await giveIpv6(host)
  // the last one has addresses of both families on this link
  const net = await NetworkLab.form(lab, 'manager', (host) => (host === n3 ? 'eth0' : addressV6(host)))
  t.match(await net.swarmctl('node inspect -f {{.ManagerStatus.Addr}} n3'), '[fd99::3]:2377')
  t.ok(await net.whole())
  for (const command of [curlV6(n2), curl(n2.address)]) t.ok(await allAnswer(net, command))
})

scenario('IPv6 clients reach tasks that have started before the address came, also on nodes without one', async (t) => {
  await giveClientIpv6(t)
  for (const host of [n1, n3]) await shell(host, 'sysctl -qw net.ipv6.conf.all.disable_ipv6=1')
  const net = await NetworkLab.form(lab, 'worker')
  const off = '--sysctl net.ipv6.conf.all.disable_ipv6=1 --constraint node.hostname==n1 -p 8081:8080'
  await net.swarmctl(`service create -d --name four ${off} hello:1`)
  const [four] = await net.tasks('four', 1)
  const containers = await net.containerIds()
  await giveIpv6(n1)
  t.ok(await allAnswer(net, curlV6(n1)))
  t.same(await net.containerIds(), containers, 'in the same containers')
  const [sealed] = await net.tasks('sealed')
  t.ok(await net.until('a task reaches the outside by IPv6', () => pings(sealed, 'fd99::99')))

  await net.swarmctl('service update -q --force --update-parallelism 0 --update-monitor 1s plain')
  t.ok(await allAnswer(net, curlV6(n1)), 'new tasks too')
  const [, ...others] = await net.tasks('plain')
  for (const task of others) await t.rejects(fetchFrom(task, 'fd99::99'), /ECONNREFUSED/, 'no wait for a way out')
  t.notMatch((await addressesOf(four)).join(), ':', 'a task that has switched IPv6 off keeps it off')
})

/** A server on a new IPv6 network of the engine on n1. @returns a request to it from another container there */
async function onEngineBridge(): Promise<() => Promise<string>> {
  await shell(n1, 'docker network create --ipv6 --subnet fd00:66::/64 six')
  await shell(n1, 'docker run -d --name six --restart always --network six --ip6 fd00:66::10 -p 8066:8080 hello:1')
  return () => shell(n1, 'docker run --rm --network six busybox timeout 10 wget -qO- http://[fd00:66::10]:8080/')
}

async function singleNode(t: Test): Promise<void> {
  t.teardown(() => shell(n1, 'docker rm -f six; docker network rm six'))
  t.match(await n1.swarmctl(['swarm', 'init']), { code: 0 })
  const isReady = () => shell(n1, 'ip link show docker_gwbridge; sysctl -n net.ipv6.conf.all.forwarding | grep 1')
  await waitFor('the data plane is ready', isReady, WAIT_MS)
}

scenario("the engine's IPv6 bridges work as without a swarm", async (t) => {
  await giveClientIpv6(t)
  await giveIpv6(n1)
  await singleNode(t)
  t.match(await waitFor('containers on one bridge talk', await onEngineBridge(), WAIT_MS), /^hello/)
  await onClient(`ip route add fd00:66::/64 via ${addressV6(n1)}`)
  t.teardown(() => onClient('ip route del fd00:66::/64'))
  t.match(await waitFor('the subnet is routed', () => onClient(curl('[fd00:66::10]')), WAIT_MS), /^hello/)
})

scenario("status tells of the engine's lost firewall rules until the engine restarts", async (t) => {
  await singleNode(t)
  await onEngineBridge()
  const published = () => onClient(`curl -sS -m 3 http://${n1.address}:8066/`)
  for (const reload of ['nft flush ruleset', 'iptables -t nat -F', 'iptables -F']) {
    await shell(n1, reload)
    const told = async () => /node n1 has lost the firewall rules.*/s.exec((await n1.swarmctl(['status'])).stdout)
    t.match((await waitFor('status tells it', told, WAIT_MS))[0], /systemctl\s+restart\s+docker/, reload)
    await n1.restartEngine()
    await waitFor('status has no problem', async () => (await n1.swarmctl(['status'])).code === 0, WAIT_MS)
    t.match(await waitFor('the port answers', published, WAIT_MS), /^hello/)
  }
})
