// The tunnels that the host's firewall must accept from WireGuard.

import t from 'tap'
import { dataPlaneConfig } from '../../src/overlay/records/data-plane-config.ts'
import { DesiredStore } from '../../src/overlay/records/desired-state.ts'
import { wireguardTunnels } from '../../src/overlay/report/wireguard-tunnels.ts'
import { DATA_PATH_PORT, network, peer } from './support/records.ts'

function portsWith(numbers: readonly number[]): readonly number[] {
  const store = new DesiredStore()
  const self = { nodeId: 'node1', number: 1, address: '192.0.2.1', dataPathPort: DATA_PATH_PORT }
  const peers = numbers.map((number) => peer(number, `192.0.2.${number}`, { encryption: 'on' }))
  const set = [
    ...peers.map((one) => ({ kind: 'peer', peer: one }) as const),
    { kind: 'overlay-network', network: network('sealed', 4097, { encrypted: true }) } as const,
  ]
  store.apply({ self, revision: 1, complete: true, set, removed: [] })
  return wireguardTunnels(dataPlaneConfig({ dataPathPort: DATA_PATH_PORT }), store.state).map(({ port }) => port)
}

t.test('the firewall of a single node need not accept any tunnel', async (t) => {
  t.same(portsWith([1]), [])
  t.same(portsWith([1, 2]), [4789, 5789])
})
