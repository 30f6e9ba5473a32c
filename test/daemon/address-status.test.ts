// Which new address of its machine a node follows.

import t from 'tap'
import { addressStatusOf } from '../../src/daemon/address-status.ts'
import { hostInterfaces } from '../../src/overlay/kernel/host-interfaces.ts'

/** @param links addresses by device; `~` marks a temporary one, and `*` one with a lease */
function present(links: Readonly<Record<string, string>>) {
  const info = (text: string) => ({
    local: text.replace(/^[~*]|\/\d+$/g, ''),
    prefixlen: Number(text.split('/')[1] ?? 24),
    dynamic: text.startsWith('*'),
    scope: text.startsWith('fe80') ? 'link' : 'global',
    temporary: text.startsWith('~'),
  })
  const listed = Object.entries(links).map(([ifname, texts]) => ({ ifname, addr_info: texts.split(' ').map(info) }))
  return hostInterfaces(JSON.stringify(listed)).addresses
}

const place = { device: 'eth0', beside: ['10.0.0.9'] }
const GONE = { kind: 'gone', device: 'eth0' }

t.test('the first sight of an address notes its device and the addresses beside it', async (t) => {
  t.same(addressStatusOf('10.0.0.1', undefined, present({ eth0: '10.0.0.9 10.0.0.1 fd00::1' })), {
    kind: 'here',
    place,
  })
  t.same(
    addressStatusOf('10.0.0.1', place, present({ eth0: '10.0.0.1 10.0.0.2' })),
    { kind: 'here', place },
    'a successor may come early',
  )
  t.same(
    addressStatusOf('203.0.113.1', undefined, present({ eth0: '10.0.0.1' })),
    { kind: 'elsewhere' },
    'behind a NAT',
  )
})

t.test('only a single new address on the same device replaces a lost one', async (t) => {
  const status = (links: Readonly<Record<string, string>>) => addressStatusOf('10.0.0.1', place, present(links))
  t.same(status({ eth0: '10.0.0.9 10.0.0.2 fd00::1', eth1: '10.1.0.1' }), { kind: 'replaced', by: '10.0.0.2' })
  t.same(status({ eth0: '10.0.0.9' }), GONE, 'not one that was there before')
  t.same(status({ eth1: '10.1.0.1' }), GONE, 'not one of another device')
  t.same(status({ eth0: '10.0.0.2 10.0.0.3' }), GONE, 'not one of two')
  const six = addressStatusOf('fd00::1', { device: 'eth0', beside: [] }, present({ eth0: 'fe80::1 ~fd01::9 fd01::1' }))
  t.same(six, { kind: 'replaced', by: 'fd01::1' }, 'not a link-local or temporary one')
})

t.test('a floating address that has stood beside the own one never replaces it', async (t) => {
  const afterLoss = (own: string, added: string) => {
    const seen = addressStatusOf(own, { device: 'eth0', beside: [] }, present({ eth0: `${own} ${added}` }))
    return addressStatusOf(own, seen.kind === 'here' ? seen.place : undefined, present({ eth0: added }))
  }
  t.same(afterLoss('10.0.0.1', '10.0.0.100/32'), GONE)
  t.same(afterLoss('fd00::1', 'fd00::100/128'), GONE)
  t.same(afterLoss('fd00::1', 'fd01::1/32'), { kind: 'replaced', by: 'fd01::1' }, 'an address with a subnet does')
  t.same(afterLoss('fd00::1', '*fd00::2/128'), { kind: 'replaced', by: 'fd00::2' }, 'so does a lease')
})

t.test('a floating address that appears when the own one goes replaces only an address of its own kind', async (t) => {
  const afterChange = (own: string, next: string) => {
    const seen = addressStatusOf('10.0.0.1', undefined, present({ eth0: own }))
    return addressStatusOf('10.0.0.1', seen.kind === 'here' ? seen.place : undefined, present({ eth0: next }))
  }
  const replaced = { kind: 'replaced', by: '10.0.0.2' }
  t.same(afterChange('10.0.0.1', '10.0.0.100/32'), GONE)
  t.same(afterChange('*10.0.0.1/32', '10.0.0.100/32'), GONE, 'nor a lease without a subnet, as some clouds give it')
  t.same(afterChange('10.0.0.1', '10.0.0.100/32 10.0.0.2'), replaced, 'it does not hide the real successor')
  t.same(afterChange('10.0.0.1/32', '10.0.0.2/32'), replaced, 'a VPN gives its link another /32')
  t.same(afterChange('10.0.0.1/32 10.0.0.100/32', '10.0.0.100/32'), GONE, 'but not one that has stood beside it')
})
