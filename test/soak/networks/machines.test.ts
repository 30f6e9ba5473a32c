// The data plane on machines as people have them: behind a NAT, beside and over Tailscale, and with addresses that change.
// TAP_GREP=/Tailscale/ selects tests.

import t, { type Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { clientNetns } from '../../../lab/layout.ts'
import { must } from '../../../lab/run.ts'
import { NetworkLab, shell } from '../../e2e/support/network-lab.ts'
import { curl, scenarioLab } from '../support/scenario-lab.ts'

const { lab, onClient, scenario } = await scenarioLab(t)
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
const lan = (last: number): string => n1.address.replace(/\d+$/, String(last))
const renumber = (host: LabHost, ...addresses: readonly string[]): Promise<string> =>
  shell(host, `ip -4 addr flush dev eth0; ${addresses.map((one) => `ip addr add ${one}/24 dev eth0`).join('; ')}`)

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

scenario('the only manager follows its link to another name, or names a command that keeps the cluster', async (t) => {
  const net = await NetworkLab.form(lab, 'worker')
  await net.swarmctl('swarm update --dispatcher-heartbeat 60s')
  const containers = await net.containerIds()
  const isFoundAt = async (address: string): Promise<void> => {
    await net.until(`n1 is at ${address}`, async () =>
      (await n1.swarmctl(['swarm', 'join-token', 'worker'])).stdout.includes(address),
    )
    for (const host of [n2, n3])
      await net.until(
        `${host.name} rejoins`,
        async () => (await host.swarmctl(['swarm', 'rejoin', address])).code === 0,
      )
    t.ok(await net.whole(), `n1 at ${address}`)
  }
  await shell(n1, 'ip -4 addr flush dev eth0; ip link set eth0 down; ip link set eth0 name ens3; ip link set ens3 up')
  await shell(n1, `ip addr add ${lan(61)}/24 dev ens3`)
  await isFoundAt(`${lan(61)}:2377`)

  await n1.stopSwarmd()
  await shell(n1, `ip -4 addr flush dev ens3; ip addr add ${lan(62)}/24 dev ens3; ip addr add ${lan(63)}/24 dev ens3`)
  await n1.startSwarmd()
  const remedy = 'swarm init --force-new-cluster --advertise-addr ADDRESS:2377'
  await net.until('n1 names the remedy', async () => (await n1.swarmctl(['status'])).stdout.includes(remedy))
  const { stderr } = await n1.swarmctl(remedy.replace('ADDRESS', lan(62)).split(' '))
  t.equal(stderr.trim(), `Run "swarmctl swarm rejoin ${lan(62)}:2377" on each worker.`)
  await isFoundAt(`${lan(62)}:2377`)
  t.same(await net.containerIds(), containers, 'no container is replaced')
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

scenario('automatic subnets leave room for the other subnets of a cloud’s network', async (t) => {
  const run = async (host: LabHost, line: string): Promise<string> =>
    (await host.swarmctl(line.split(' '))).stdout.trim()
  const subnetOfNew = async (name: string): Promise<string | undefined> => {
    await run(n1, `network create -d overlay ${name}`)
    return /"Subnet": "(.*)"/.exec(await run(n1, `network inspect ${name}`))?.[1]
  }
  await shell(n1, 'ip addr add 10.0.0.11/24 dev eth0')
  await shell(n2, 'ip addr add 10.57.9.12/32 dev eth0')
  await run(n1, `swarm init --advertise-addr ${n1.address}`)
  t.equal(await subnetOfNew('blog'), '10.57.0.0/24', 'an address that the node does not advertise')
  await run(n2, `swarm join --token ${await run(n1, 'swarm join-token -q worker')} ${n1.address}:2377`)
  t.equal(await subnetOfNew('shop'), '10.59.0.0/24', 'right after a join')
  await run(n1, `swarm init --force-new-cluster --advertise-addr ${n1.address}`)
  t.equal(await subnetOfNew('wiki'), '10.59.1.0/24', 'after a forced new cluster')
  await run(n1, 'swarm leave --force')
  await run(n1, `swarm init --default-addr-pool 10.0.0.0/8 --advertise-addr ${n1.address}`)
  t.match(await subnetOfNew('blog'), /^10\.0\./, 'a chosen pool')
})
