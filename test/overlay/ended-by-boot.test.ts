// Which saved end points a starting swarmd-net gives up.

import { join } from 'node:path'
import t, { type Test } from 'tap'
import { leaveEndedByBoot } from '../../src/overlay/driver/ended-by-boot.ts'
import type { EngineEndpoint } from '../../src/overlay/driver/engine-state.ts'

/** The containers `running` and `ended` have joined a network, and only the first one still has its namespace. */
function afterStart(t: Test, namespaces: Record<string, string>) {
  const folder = t.testdir({ running: '', ...namespaces })
  const endpointOf = (endpointId: string): [string, EngineEndpoint] => {
    const local = { endpointId, engineNetworkId: 'e', networkId: 'n', mac: '', addresses: [] }
    return [endpointId, { local: { ...local, sandbox: join(folder, endpointId) }, joined: true }]
  }
  const endpoints = new Map(['running', 'ended'].map(endpointOf))
  const left = leaveEndedByBoot({ endpoints }, join(folder, 'swarmctl'))
  return { left: [...left], joined: [...endpoints].map(([id, { joined }]) => [id, joined]) }
}

t.test("without the data plane's namespace, only a container that has its own stays joined", async (t) => {
  const { left, joined } = afterStart(t, {})
  t.same(left, ['ended'])
  t.same(Object.fromEntries(joined), { running: true, ended: false })
})

t.test('a restart of swarmd-net keeps a container that has no namespace yet', async (t) => {
  const { left, joined } = afterStart(t, { swarmctl: '' })
  t.same(left, [])
  t.same(Object.fromEntries(joined), { running: true, ended: true })
})
