/**
 * Turns the switch of a lab into the internet between two providers. The first host stands behind a 1:1 NAT at one of them, and the others
 * have public addresses at the other. All addresses are from the ranges for documentation, and no packet leaves the lab's namespaces.
 */
import { clientNetns, type HostPlan, switchNetns } from './layout.ts'
import { inNetns } from './network.ts'
import { must } from './run.ts'

const BEHIND_NAT = { inner: '172.30.5.11', outer: '203.0.113.11' }
const CLIENT = '192.0.2.200'

/** The address at which others reach the host. */
export function publicAddress({ number }: HostPlan): string {
  return number === 1 ? BEHIND_NAT.outer : `198.51.100.${10 + number}`
}

/** Call this when the switch and the client exist. */
export async function createRouter(labName: string): Promise<void> {
  const { inner, outer } = BEHIND_NAT
  const gateways = [inner, '198.51.100.1', CLIENT].map((one) => `ip address add ${gatewayOf(one)}/24 dev br0`)
  await shell(
    switchNetns(labName),
    `${gateways.join('\n')}
sysctl -qew net.ipv4.ip_forward=1 net.ipv4.conf.all.send_redirects=0 net.ipv4.conf.br0.send_redirects=0 net.bridge.bridge-nf-call-iptables=0
nft -f - <<END
table ip provider {
  chain private { type filter hook prerouting priority raw; ip daddr ${inner} drop; }
  chain in { type nat hook prerouting priority dstnat; ip daddr ${outer} dnat to ${inner}; }
  chain out { type nat hook postrouting priority srcnat; ip saddr ${inner} snat to ${outer}; }
}
END`,
  )
  await moveTo(clientNetns(labName), CLIENT)
}

/** Call this after each `connectHost`. */
export function placeAtProvider(host: HostPlan): Promise<void> {
  return moveTo(host.netns, host.number === 1 ? BEHIND_NAT.inner : publicAddress(host))
}

/** Makes the NAT a home router, which lets in only ssh and the answers to its host's own packets, or a 1:1 NAT again. */
export function setHomeRouter(labName: string, isHome: boolean): Promise<void> {
  const rules = `ip daddr ${BEHIND_NAT.inner} ct state new meta l4proto . th dport != { tcp . 22 } drop;`
  const table = `table ip home { chain in { type filter hook forward priority 0; ${rules} }; }`
  return shell(switchNetns(labName), `nft '${isHome ? table : 'delete table ip home'}'`)
}

function moveTo(netns: string, address: string): Promise<void> {
  return shell(
    netns,
    `ip -4 address flush dev eth0; ip address add ${address}/24 dev eth0; ip route replace default via ${gatewayOf(address)}`,
  )
}

function gatewayOf(address: string): string {
  return address.replace(/\d+$/, '1')
}

async function shell(netns: string, script: string): Promise<void> {
  await must([...inNetns(netns), 'sh', '-ec', script])
}
