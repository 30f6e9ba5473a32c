// docs/guides/floating-address.md with Debian's keepalived, on three machines with systemd. With IDLE=1, it also demands the guide's times.

import t from 'tap'
import { DebianLab } from '../../lab/debian-lab.ts'
import type { DebianMachine } from '../../lab/debian-machine.ts'
import { blocksOf } from '../soak/support/guide-reader.ts'
import { HOST, LIMIT_MS, noteLosses, noteTime, SHOWN_SUBNET, ShopCluster, type, until } from './shop-cluster.ts'

t.setTimeout(2 * LIMIT_MS)
const block = blocksOf('docs/guides/floating-address.md')
const lab = await DebianLab.up({ name: process.env.SWARMCTL_E2E_NAME ?? 'e2efloat', images: 'https' })
t.teardown(() => lab.down())
const shop = new ShopCluster(lab)
const floating = `${shop.subnet}100`
const published = `http://${floating}:8080`
const urls = [`https://${floating}`, published]

await shop.create()
await shop.onNodes(`${block('## Set it up')}
  sed -i 's/${SHOWN_SUBNET}/${shop.subnet}/' /etc/keepalived/keepalived.conf
  ${block('Then start it')}`)

const without = (node: DebianMachine): readonly DebianMachine[] => shop.nodes.filter((other) => other !== node)

function holderAmong(nodes: readonly DebianMachine[]): Promise<DebianMachine> {
  return until('exactly one node has the address', async () => {
    const listed = await Promise.all(nodes.map((node) => type(node, `ip -brief address show to ${floating}`)))
    const [holder, second] = nodes.filter((_, at) => listed[at] !== '')
    return second ? undefined : holder
  })
}

function allChecksHave(result: RegExp): Promise<boolean> {
  const last = 'journalctl -b -u keepalived -o cat | grep -F "VRRP_Script(carries_traffic)" | tail -n 1'
  return until(`the checks say ${result}`, async () => (await shop.onNodes(last)).every((line) => result.test(line)))
}

/** Waits until the cluster is well, and returns the node that has the address. */
async function settled(): Promise<DebianMachine> {
  await shop.isWhole()
  await allChecksHave(/succeeded/)
  await until('the site answers', () => shop.visit(floating))
  return holderAmong(shop.nodes)
}

t.test('the address moves when its node loses power, and stays when that node returns', async (t) => {
  const first = await settled()
  // The worst case: the other nodes must also elect a leader.
  await until(`${first.name} leads`, async () => {
    const listed = await shop.onClient('swarmctl node ls --format "{{.Hostname}} {{.ManagerStatus}}"')
    const leader = lab.machine(/(\w+) Leader/.exec(listed)?.[1] ?? '')
    if (leader === first) return true
    const [third = leader] = without(first).filter((node) => node !== leader)
    await type(third, 'systemctl stop swarmd')
    await type(leader, 'systemctl restart swarmd')
    await type(third, 'systemctl start swarmd')
    return false
  })
  await until('no problem is left', () => shop.onClient('swarmctl status'))
  let faultMs = 0
  const counts = await shop.underLoad(t, urls, async () => {
    faultMs = Date.now()
    const off = first.powerOff()
    await holderAmong(without(first))
    noteTime(t, 'until the address has moved', Date.now() - faultMs, 5_000)
    await off
  })
  noteLosses(t, counts, faultMs)
  const second = await holderAmong(without(first))
  await shop.losesNothing(t, urls, () => first.powerOn().then(settled))
  t.equal((await holderAmong(shop.nodes)).name, second.name)
})

t.test('a page that fails on all nodes does not take the address from other sites', async (t) => {
  await settled()
  const route = (host: string) => shop.onClient(`swarmctl service update -d --label-add io.swarmctl.http=${host} web`)
  await shop.losesNothing(t, [published], () => route('other.example.com').then(() => allChecksHave(/failed/)))
  await shop.losesNothing(t, [published], () => route(HOST).then(settled))
})

t.test('the address leaves a node that runs but carries no traffic', async (t) => {
  const broken = await settled()
  await type(broken, 'iptables -I FORWARD -o fab0 -j DROP; iptables -I INPUT -i fab0 -j DROP')
  const faultMs = Date.now()
  await holderAmong(without(broken))
  noteTime(t, 'until the address has moved', Date.now() - faultMs, 20_000)
  t.ok(await until('the site answers', () => shop.visit(floating)))
  await type(broken, 'iptables -D FORWARD -o fab0 -j DROP; iptables -D INPUT -i fab0 -j DROP')
})

t.test('a node that loses its own address does not take the floating one', async (t) => {
  const holder = await settled()
  const [other = holder] = without(holder)
  const own = await type(holder, `ip -brief address show to ${holder.address} | awk '{ print $3 }'`)
  await type(holder, `ip address del ${own} dev eth0`)
  await until('it has noticed', () => type(holder, 'journalctl -b -u swarmd | grep "is gone from eth0"'))
  await type(holder, `ip address add ${own} dev eth0; ip route replace default dev eth0`)
  await settled()
  t.equal(
    await type(other, 'swarmctl node inspect -f "{{.Status.Addr}} {{.ManagerStatus.Addr}}" n1 n2 n3'),
    shop.nodes.map(({ address }) => `${address} ${address}:2377`).join('\n'),
  )
})

t.test('the site answers without a leader', async (t) => {
  await settled()
  await shop.onClient('swarmctl service rebalance web')
  const holder = await holderAmong(shop.nodes)
  const [last = holder] = without(holder)
  let faultMs = 0
  const counts = await shop.underLoad(t, urls, async () => {
    faultMs = Date.now()
    await Promise.all(without(last).map((node) => node.powerOff()))
    await holderAmong([last])
  })
  noteLosses(t, counts, faultMs)
  await shop.losesNothing(t, urls, () => t.rejects(type(last, 'swarmctl node ls'), /does not have a leader/))
})
