// The data plane on machines as people have them: behind a NAT, beside and over Tailscale, with addresses that change, with
// routes into our ranges, with and without IPv6, and with a firewall that is reloaded.
// TAP_GREP=/Tailscale/ selects tests.

import t, { type Test } from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { clientNetns } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { bareLab, leaveAll } from '../e2e/support/fresh-cluster.ts'
import { addressesOf, fetchFrom, pings } from '../e2e/support/inside.ts'
import { NetworkLab, shell } from '../e2e/support/network-lab.ts'
import { parseAnswer } from '../e2e/support/outside.ts'
import { waitFor } from '../e2e/support/wait-for.ts'
import { Web } from '../e2e/support/web.ts'

const WAIT_MS = 180_000

const lab = await bareLab(t)
t.setTimeout(3_600_000)
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
const lan = (last: number): string => n1.address.replace(/\d+$/, String(last))
const onClient = (script: string): Promise<string> => must(lab.clientArgv(['sh', '-ec', script]))
const renumber = (host: LabHost, ...addresses: readonly string[]): Promise<string> =>
  shell(host, `ip -4 addr flush dev eth0; ${addresses.map((one) => `ip addr add ${one}/24 dev eth0`).join('; ')}`)
const curl = (address: string): string => `curl -sS -m 10 http://${address}:8080/`

/** Each scenario has a cluster of its own. A power cut undoes what it has done to the hosts. */
function scenario(name: string, body: (t: Test) => Promise<void>): void {
  t.test(name, async (t) => {
    t.setTimeout(1_200_000)
    t.teardown(async () => {
      await leaveAll(lab)
      for (const host of lab.hosts) {
        await host.powerOff()
        await host.boot()
      }
    })
    await body(t)
  })
}

scenario('a node behind a 1:1 NAT works, encrypted too', async (t) => {
  const [outer, inner, router] = [lan(33), '192.168.50.3', '192.168.50.1']
  await renumber(n3, inner)
  await shell(n3, `ip route replace default via ${router}`)
  await onClient(`ip addr add ${router}/24 dev eth0; ip addr add ${outer}/24 dev eth0
    sysctl -qw net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.eth0.send_redirects=0
    nft 'table ip cloud { chain in { type nat hook prerouting priority -100; ip daddr ${outer} dnat to ${inner}; }; chain out { type nat hook postrouting priority 100; ip saddr ${inner} snat to ${outer}; }; }'`)
  t.teardown(() =>
    onClient(`nft delete table ip cloud; ip addr del ${router}/24 dev eth0; ip addr del ${outer}/24 dev eth0`),
  )
  const net = await NetworkLab.form(lab, 'worker', (host) => (host === n3 ? outer : host.address))
  t.ok(await net.whole())
  for (const _ of lab.hosts) t.match(await shell(n1, curl(outer)), /^hello/, 'a published port through the NAT')
  await onClient(`nft 'add chain ip cloud wall { type filter hook forward priority 0; meta l4proto udp drop; }'`)
  t.match((await net.check()).Problems[0], `n3 announces ${outer}, but has ${inner}`, 'the check names the NAT')
})

scenario('workers and managers follow a new address, or say that theirs is gone', async (t) => {
  const net = await NetworkLab.form(lab, 'worker')
  // on a busy machine, swarmd may start so slowly that its node would be down
  await net.swarmctl('swarm update --dispatcher-heartbeat 60s')
  const containers = await net.containerIds()
  const inspect = (host: LabHost, field: string) => net.swarmctl(`node inspect -f {{${field}}} ${host.name}`)
  const follows = async (host: LabHost, address: string, field = '.Status.Addr'): Promise<void> => {
    await net.until(`${host.name} is at ${address}`, async () => (await inspect(host, field)).startsWith(address))
    t.ok(await net.whole(), `${host.name} at ${address}`)
  }
  await renumber(n2, lan(42))
  await follows(n2, lan(42))
  await n2.stopSwarmd()
  await renumber(n2, lan(43))
  await n2.startSwarmd()
  await follows(n2, lan(43))
  t.same(await net.containerIds(), containers, 'no container is replaced')

  const whyOfN2 = async (): Promise<string> => (await n1.swarmctl(['why', 'n2'])).stdout
  const gone = `address ${lan(43)} is gone from eth0`
  // as keepalived does when it no longer hears its peers
  await shell(n2, `ip addr del ${lan(43)}/24 dev eth0; ip addr add ${lan(100)}/32 dev eth0`)
  await shell(n2, `ip route replace ${lan(0)}/24 dev eth0`)
  await net.until('n2 does not take the floating address', async () => (await whyOfN2()).includes(gone))
  await renumber(n2, lan(43))
  await net.until('n2 has its address again', async () => !(await whyOfN2()).includes(gone))
  await follows(n2, lan(43))

  await renumber(n2, lan(44), lan(45))
  await net.until('n2 says so', async () => (await whyOfN2()).includes(gone))
  await net.until('the tunnels count as broken', async () => (await whyOfN2()).includes('the tunnel between'))
  t.match(await whyOfN2(), `does not work: node n2 has lost its address ${lan(43)}`)
  const { Problems } = await net.check()
  t.ok(Problems.length > 0)
  for (const problem of Problems) t.match(problem, gone)
  await shell(n2, `ip addr del ${lan(45)}/24 dev eth0`)
  await follows(n2, lan(44))

  await renumber(n1, lan(51))
  for (const host of [n2, n3]) {
    await net.until(
      `${host.name} rejoins`,
      async () => (await host.swarmctl(['swarm', 'rejoin', `${lan(51)}:2377`])).code === 0,
    )
  }
  await follows(n1, lan(51), '.ManagerStatus.Addr')

  for (const [at, host] of [n2, n3].entries()) {
    await net.swarmctl(`node promote ${host.name}`)
    await net.until(`${host.name} is a manager`, async () =>
      (await inspect(host, '.ManagerStatus.Reachability')).startsWith('reachable'),
    )
    await renumber(n1, lan(52 + at))
    await follows(n1, lan(52 + at), '.ManagerStatus.Addr')
  }

  await n2.killSwarmd()
  await renumber(n1)
  await net.until('n1 names its lost address', async () =>
    (await n1.swarmctl(['status'])).stdout.includes(`it has lost its address ${lan(53)}`),
  )
  await renumber(n1, lan(52))
  await net.until('two of three managers elect a leader, with n1 at its previous address', async () =>
    (await n3.swarmctl(['node', 'inspect', '-f', '{{.ManagerStatus.Addr}}', 'n1'])).stdout.startsWith(lan(52)),
  )
  await n2.startSwarmd()
  await follows(n1, lan(52), '.ManagerStatus.Addr')
})

/** The first one lies in the default node subnet. */
const tailnetAddress = ({ plan }: LabHost): string => ['100.97.5.1', '100.70.1.2', '100.120.9.3'][plan.number - 1] ?? ''
const TAILNET_PEER = '100.97.5.5'

/** Links, routes and filters as tailscaled makes them. The client is the tailnet, and a peer in it. */
async function joinTailnet(t: Test): Promise<void> {
  await onClient(`ip link add tailnet type bridge; ip link set tailnet up
    ip addr add ${TAILNET_PEER}/10 dev tailnet`)
  t.teardown(() => onClient('ip link del tailnet'))
  for (const host of lab.hosts) {
    const peers = [TAILNET_PEER, ...lab.hosts.filter((one) => one !== host).map(tailnetAddress)]
    const port = `ts${host.plan.number}`
    await must([
      'ip',
      '-n',
      clientNetns(lab.name),
      'link',
      'add',
      port,
      'type',
      'veth',
      'peer',
      'name',
      'tailscale0',
      'netns',
      host.plan.netns,
    ])
    await onClient(`ip link set ${port} master tailnet up`)
    await shell(
      host,
      `ip addr add ${tailnetAddress(host)}/32 dev tailscale0; ip link set tailscale0 mtu 1280 up
      for peer in ${peers.join(' ')}; do ip route add $peer dev tailscale0 table 52; done
      ip rule add pref 5270 lookup 52
      iptables -N ts-input; iptables -I INPUT 1 -j ts-input
      iptables -A ts-input -i lo -s ${tailnetAddress(host)} -j ACCEPT
      iptables -A ts-input ! -i tailscale0 -s 100.64.0.0/10 -j DROP
      iptables -A ts-input -i tailscale0 -j ACCEPT
      iptables -N ts-forward; iptables -I FORWARD 1 -j ts-forward
      iptables -A ts-forward -i tailscale0 -j ACCEPT
      iptables -A ts-forward -o tailscale0 -s 100.64.0.0/10 -j DROP
      iptables -A ts-forward -o tailscale0 -j ACCEPT`,
    )
  }
}

scenario('a cluster works beside a Tailscale that comes later, and moves out of its range', async (t) => {
  const net = await NetworkLab.form(lab, 'worker')
  const containers = await net.containerIds()
  await joinTailnet(t)
  const why = async (host: LabHost) => (await n1.swarmctl(['why', host.name])).stdout
  await net.until('n2 reports the overlap', async () => /100\.64\.0\.0\/10 .* 100\.96\.0\.0\/15/.test(await why(n2)))
  t.ok(await net.whole())
  t.match(await shell(n2, `busybox ping -c1 -W5 ${TAILNET_PEER}`), ' 0% packet loss', 'the host keeps its peer')
  for (const _ of lab.hosts)
    t.match(await onClient(curl(tailnetAddress(n2))), /^hello/, 'the peer reaches a published port')

  const update = (label: string) => n1.swarmctl(['swarm', 'update', '--label-add', `io.swarmctl.${label}`])
  t.match(await update('node-subnet=100.98.0.0/15'), { code: 1, stderr: /overlaps with the route 100\.64\.0\.0\/10/ })
  t.match(await update('node-subnet=10.238.0.0/19'), { code: 0 })
  t.match(await update('entry-address=10.237.254.77'), { code: 0 })
  for (const host of lab.hosts) {
    await net.until(`${host.name} has moved`, async () => {
      const routes = await shell(host, 'ip -4 route')
      return (
        /10\.238\.16\.\d dev swc-wg/.test(routes) &&
        routes.includes('10.237.254.77') &&
        !/100\.97\.|172\.31\./.test(routes)
      )
    })
  }
  t.ok(await net.whole(), 'after the move')
  t.same(await net.containerIds(), containers, 'no container is replaced')
  t.match(await onClient(curl(n2.address)), /^hello/)
  const outside = async (address: string) =>
    (await (await net.tasks('sealed'))[1]?.exec('ping', '-c1', '-W5', address))?.code
  t.equal(await outside(n1.address), 0, 'a container with an address of the former subnet keeps its way out')
  t.match(await why(n2), /still have addresses in 100\.96\.0\.0\/16/)

  await net.swarmctl('node update --availability drain n2')
  await net.until('n2 has left the former subnet', async () => !(await why(n2)).includes('still have addresses'))
  await net.swarmctl('node update --availability active n2')
  t.match((await (await net.tasks('sealed'))[1]?.exec('ip', 'route'))?.stdout, 'default via 10.238.0.1')
  t.equal(await outside(TAILNET_PEER), 0, 'a new container reaches the peer')

  await net.swarmctl('service update -d --publish-rm 8080 plain')
  await net.until(
    'ingress is removed',
    async () => (await net.cluster.api(n1, 'DELETE', '/networks/ingress')) === undefined,
  )
  await net.swarmctl('network create -d overlay --ingress ingress')
  await net.until('nothing overlaps', async () => !(await why(n2)).includes('overlaps'))
  t.ok(await net.whole(), 'with a new ingress network')
})

scenario('a cluster over Tailscale avoids its range', async (t) => {
  await joinTailnet(t)
  const net = await NetworkLab.form(lab, 'worker', tailnetAddress)
  t.ok(await net.whole())
  t.match(await net.swarmctl('network inspect ingress'), '198.18.0.0/15')
  for (const host of lab.hosts) t.notMatch((await n1.swarmctl(['why', host.name])).stdout, /overlaps|former/)
  for (const task of [...(await net.tasks('sealed')), ...(await net.tasks('plain'))]) {
    t.equal((await task.exec('ping', '-c1', '-W5', TAILNET_PEER)).code, 0, 'a container reaches a peer')
  }
  const upload = `head -c 300000 /dev/zero | curl -sS -m 20 -H Expect: -H 'X-Long: ${'x'.repeat(8000)}' --data-binary @-`
  for (const address of [n2.address, tailnetAddress(n2)]) {
    for (const _ of lab.hosts)
      t.match(await onClient(`${upload} http://${address}:8080/`), /^hello/, `large packets to ${address}`)
  }
})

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
  await web.set('image=caddy:lab', 'placement=node.hostname==n1')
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
