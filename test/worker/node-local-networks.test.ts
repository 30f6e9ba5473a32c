// How a container joins networks that its node creates for itself.

import t from 'tap'
import type { Network } from '../../src/api/objects.ts'
import type { NetworkSpec } from '../../src/api/spec.ts'
import { ENDPOINT_REPLIES_KEY } from '../../src/overlay/records/driver-options.ts'
import { type RoutedEndpoint, replyCommands } from '../../src/worker/docker/ingress-replies.ts'
import { networksFor } from '../../src/worker/docker/task-networks.ts'
import { META } from './task-factory.ts'

const FACTS = {
  driver: 'swarmctl',
  dnsAddress: '169.254.77.53',
  egressSubnet: '100.96.0.0/16',
  egressGateway: '100.96.0.1',
}

function network(id: string, Name: string, spec: NetworkSpec = {}): Network {
  const subnets = Name === 'overlay' ? [{ subnet: '10.0.1.0/24', gateway: '10.0.1.1', ipRange: '' }] : []
  const allocated = { vni: subnets.length, subnets }
  return { kind: 'network', id, meta: META, spec: { Name: id, DriverConfiguration: { Name }, ...spec }, allocated }
}

const NETWORKS = [
  network('front', 'overlay'),
  network('lan', 'macvlan', { ConfigFrom: { Network: 'here' } }),
  network('closed', 'bridge', { Internal: true }),
]

function joined(...ids: readonly string[]) {
  const attachments = ids.map((id) => ({
    networkId: id,
    addresses: id === 'front' ? ['10.0.1.5/24'] : [],
    aliases: [],
  }))
  const networks = new Map(NETWORKS.map((one) => [one.id, one]))
  return networksFor({ attachments, networks, others: [], publishesOnHost: false, nameServers: [] }, FACTS)
}

const namesOf = (...ids: readonly string[]) => joined(...ids).endpoints.map(([name]) => name)

t.test('without an overlay, the data plane has no part in the container', async (t) => {
  t.strictSame(namesOf('lan', 'closed'), ['lan', 'closed'])
  t.strictSame(namesOf('closed'), ['closed'])
  t.equal(joined('lan').nameServer, undefined)
  t.match(joined('lan').networks, [{ id: 'lan', nodeLocal: { driver: 'macvlan', configFrom: 'here' } }])
})

t.test('beside an overlay, it is the egress unless it is internal', async (t) => {
  t.strictSame(namesOf('lan', 'front'), ['front', 'lan'])
  t.strictSame(namesOf('closed', 'front'), ['front', 'swarmctl_egress', 'closed'])
})

t.test('replies of published ports get a route of their own only beside another gateway', async (t) => {
  const alone = { IPAddress: '100.64.3.7', IPPrefixLen: 23 }
  const ingress = { ...alone, DriverOpts: { [ENDPOINT_REPLIES_KEY]: 'true' } }
  const lan = { IPAddress: '192.168.1.9', IPPrefixLen: 24 }
  const commands = (Networks: Readonly<Record<string, RoutedEndpoint>>) =>
    replyCommands({ Networks }).map((args) => args.join(' '))
  t.strictSame(commands({ alone }), [])
  t.strictSame(commands({ lan, ingress }), [
    '-4 route replace default via 100.64.2.1 table 7946',
    '-4 rule add from 100.64.3.7 lookup 7946 priority 7946',
  ])
  const dual = { ...ingress, GlobalIPv6Address: 'fd00::6440:307' }
  t.strictSame(commands({ lan, dual }).slice(2), ['-6 route replace default via fd00::6440:201'])
  t.strictSame(commands({ lan: { ...lan, IPv6Gateway: 'fd01::1' }, dual }).slice(2), [
    '-6 route replace default via fd00::6440:201 table 7946',
    '-6 rule add from fd00::6440:307 lookup 7946 priority 7946',
  ])
})
