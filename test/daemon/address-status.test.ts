// Which new address of its machine a node follows.

import t from 'tap'
import { type AddressPlace, addressStatusOf } from '../../src/daemon/address-status.ts'
import { lostAddressProblems } from '../../src/daemon/lost-address-problems.ts'
import { outwardLinks } from '../../src/daemon/outward-links.ts'
import { hostInterfaces } from '../../src/overlay/kernel/host-interfaces.ts'

/** @param links addresses by device, which `=N` gives a MAC; `~` marks a temporary one, and `*` one with a lease */
function present(links: Readonly<Record<string, string>>) {
  const info = (text: string) => ({
    local: text.replace(/^[~*]|\/\d+$/g, ''),
    prefixlen: Number(text.split('/')[1] ?? 24),
    dynamic: text.startsWith('*'),
    scope: text.startsWith('fe80') ? 'link' : 'global',
    temporary: text.startsWith('~'),
  })
  const listed = Object.entries(links).map(([device, texts]) => {
    const [ifname, card] = device.split('=')
    return { ifname, address: card && `02:00:00:00:00:0${card}`, addr_info: texts.split(' ').filter(Boolean).map(info) }
  })
  return JSON.stringify([
    ...listed,
    { ifname: 'docker0', address: '02:00:00:00:01:00', addr_info: [info('172.17.0.1')] },
  ])
}

function statusOf(address: string, place: AddressPlace | undefined, listing: string) {
  return addressStatusOf(address, place, hostInterfaces(listing).addresses, outwardLinks(listing))
}

const place = { device: 'eth0', beside: ['10.0.0.9'] }
const GONE = { kind: 'gone', device: 'eth0' }

t.test('the first sight of an address notes its device and the addresses beside it', async (t) => {
  t.same(statusOf('10.0.0.1', undefined, present({ eth0: '10.0.0.9 10.0.0.1 fd00::1' })), {
    kind: 'here',
    place: { ...place, isOnlyLink: true },
  })
  t.same(
    statusOf('10.0.0.1', place, present({ eth0: '10.0.0.1 10.0.0.2' })),
    { kind: 'here', place: { ...place, isOnlyLink: true } },
    'a successor may come early',
  )
  t.same(statusOf('203.0.113.1', undefined, present({ eth0: '10.0.0.1' })), { kind: 'elsewhere' }, 'behind a NAT')
})

t.test('only a single new address on the same device replaces a lost one', async (t) => {
  const status = (links: Readonly<Record<string, string>>) => statusOf('10.0.0.1', place, present(links))
  t.same(status({ eth0: '10.0.0.9 10.0.0.2 fd00::1', eth1: '10.1.0.1' }), { kind: 'replaced', by: '10.0.0.2' })
  t.same(status({ eth0: '10.0.0.9' }), GONE, 'not one that was there before')
  t.same(status({ eth1: '10.1.0.1' }), GONE, 'not one of another device')
  t.same(status({ eth0: '10.0.0.2 10.0.0.3' }), GONE, 'not one of two')
  const six = statusOf('fd00::1', { device: 'eth0', beside: [] }, present({ eth0: 'fe80::1 ~fd01::9 fd01::1' }))
  t.same(six, { kind: 'replaced', by: 'fd01::1' }, 'not a link-local or temporary one')
})

t.test('a floating address that has stood beside the own one never replaces it', async (t) => {
  const afterLoss = (own: string, added: string) => {
    const seen = statusOf(own, { device: 'eth0', beside: [] }, present({ eth0: `${own} ${added}` }))
    return statusOf(own, seen.kind === 'here' ? seen.place : undefined, present({ eth0: added }))
  }
  t.same(afterLoss('10.0.0.1', '10.0.0.100/32'), GONE)
  t.same(afterLoss('fd00::1', 'fd00::100/128'), GONE)
  t.same(afterLoss('fd00::1', 'fd01::1/32'), { kind: 'replaced', by: 'fd01::1' }, 'an address with a subnet does')
  t.same(afterLoss('fd00::1', '*fd00::2/128'), { kind: 'replaced', by: 'fd00::2' }, 'so does a lease')
})

t.test('a floating address that appears when the own one goes replaces only an address of its own kind', async (t) => {
  const afterChange = (own: string, next: string) => {
    const seen = statusOf('10.0.0.1', undefined, present({ eth0: own }))
    return statusOf('10.0.0.1', seen.kind === 'here' ? seen.place : undefined, present({ eth0: next }))
  }
  const replaced = { kind: 'replaced', by: '10.0.0.2' }
  t.same(afterChange('10.0.0.1', '10.0.0.100/32'), GONE)
  t.same(afterChange('*10.0.0.1/32', '10.0.0.100/32'), GONE, 'nor a lease without a subnet, as some clouds give it')
  t.same(afterChange('10.0.0.1', '10.0.0.100/32 10.0.0.2'), replaced, 'it does not hide the real successor')
  t.same(afterChange('10.0.0.1/32', '10.0.0.2/32'), replaced, 'a VPN gives its link another /32')
  t.same(afterChange('10.0.0.1/32 10.0.0.100/32', '10.0.0.100/32'), GONE, 'but not one that has stood beside it')
})

type Links = Readonly<Record<string, string>>

/** The address that a node at 10.0.0.1 takes after its links have changed. */
function followed(before: Links, after: Links): string | undefined {
  const seen = statusOf('10.0.0.1', undefined, present(before))
  const status = statusOf('10.0.0.1', seen.kind === 'here' ? seen.place : undefined, present(after))
  return status.kind === 'replaced' ? status.by : undefined
}

const ALONE = { 'eth0=1': '10.0.0.1' }
const BESIDE_PUBLIC = { 'eth0=1': '10.0.0.1', 'eth1=2': '203.0.113.1' }

t.test('a node follows its card to another name, and its only link to another card', async (t) => {
  t.equal(followed(BESIDE_PUBLIC, { 'ens3=1': '10.1.0.1', 'ens4=2': '203.0.113.2' }), '10.1.0.1')
  t.equal(followed(BESIDE_PUBLIC, { 'eth1=1': '10.1.0.1', 'eth0=2': '203.0.113.2' }), '10.1.0.1', 'swapped names')
  t.equal(followed(ALONE, { 'ens3=3': '192.168.1.5' }), '192.168.1.5')
  t.equal(followed(ALONE, { 'eth0=3': '192.168.1.5' }), '192.168.1.5')
})

t.test('a node takes no link that the operator may not have meant', async (t) => {
  const cases: Readonly<Record<string, readonly [Links, Links]>> = {
    'a late VPN on a moved machine': [{ wg0: '10.0.0.1', 'eth0=1': '192.168.1.5' }, { 'ens3=3': '192.168.2.5' }],
    'a late VLAN, which has the MAC of its parent': [
      { 'v7=1': '10.0.0.1', 'eth0=1': '10.9.0.1' },
      { 'ens3=1': '10.9.0.2' },
    ],
    'a late card whose name the public one has got': [BESIDE_PUBLIC, { 'eth0=2': '203.0.113.1' }],
    'a link that has no address yet': [ALONE, { 'eth0=1': '', 'eth1=2': '10.1.0.1' }],
    'the first of two new cards to get an address': [ALONE, { 'ens3=3': '10.1.0.1', 'ens4=4': '' }],
    'two addresses on the new card': [ALONE, { 'ens3=3': '10.1.0.1 10.1.0.2' }],
    'a public address on a new card': [ALONE, { 'ens3=3': '203.0.113.1' }],
    'a tunnel': [ALONE, { wg0: '10.1.0.1' }],
  }
  for (const [name, [before, after]] of Object.entries(cases)) t.equal(followed(before, after), undefined, name)
})

t.test('the only manager is told a command that keeps the cluster, and its choice of links', async (t) => {
  const lost = [{ address: '10.0.0.1', device: 'eth0' }]
  const usual = { listenAddress: '0.0.0.0:2377', advertiseAddress: '10.0.0.1:2377', dataPathAddress: '' }
  const chosen = { listenAddress: '10.0.0.1:2400', advertiseAddress: '10.0.0.1:2400', dataPathAddress: '10.8.0.1' }
  t.match(lostAddressProblems(lost, usual, false)[0]?.message, /leave and join again/)
  t.match(
    lostAddressProblems(lost, usual, true)[0]?.message,
    /--force-new-cluster --advertise-addr ADDRESS:2377` .*swarm rejoin ADDRESS:2377/,
  )
  t.match(
    lostAddressProblems(lost, chosen, true)[0]?.message,
    '--advertise-addr ADDRESS:2400 --listen-addr ADDRESS:2400 --data-path-addr 10.8.0.1`',
  )
})
