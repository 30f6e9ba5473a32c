// A node tells the leader whether anybody has come to the successor of a silent task.

import t from 'tap'
import { type DataPlaneRecord, dataPlaneKey, type OverlayEndpoint } from '../../src/api/networks/data-plane.ts'
import { SimulatedDataPlane } from '../sim/machine/simulated-data-plane.ts'
import { VirtualClock } from '../sim/world/virtual-clock.ts'
import { DATA_PATH_PORT, endpoint, network } from './support/records.ts'

const self = { nodeId: 'node1', number: 1, address: '192.0.2.1', dataPathPort: DATA_PATH_PORT }
const task = (id: string, node: number, over: Partial<OverlayEndpoint>): DataPlaneRecord => ({
  kind: 'end-point',
  endpoint: endpoint(id, 'in', node, [], { serviceId: 'web', slot: 1, serving: false, ...over }),
})
const ORIGINAL = task('original', 2, { lost: true })

async function started() {
  const clock = new VirtualClock()
  const node = new SimulatedDataPlane({ clock })
  let revision = 0
  const apply = async (set: readonly DataPlaneRecord[], removed: readonly DataPlaneRecord[] = []) => {
    void node.apply({ self, revision: ++revision, complete: false, set, removed: removed.map(dataPlaneKey) })
    await clock.advance(5_000)
    return ((await node.report()).spares ?? []).map(({ serviceId, hasClients }) => `${serviceId} ${hasClients}`)
  }
  await apply([{ kind: 'overlay-network', network: { ...network('in', 4096), ingress: true } }, ORIGINAL])
  return { node, apply }
}

t.test('a client of a spare is remembered until no task is silent', async (t) => {
  const { node, apply } = await started()
  t.same(await apply([task('sibling', 1, { slot: 2, serving: true })]), [])
  t.same(await apply([task('spare', 1, {})]), ['web false'])
  t.same(await apply([task('spare', 1, { serving: true })]), ['web false'])
  node.visited.add('spare')
  t.same(await apply([]), ['web true'])
  t.same(await apply([], [task('spare', 1, {})]), ['web true'])
  t.same(await apply([], [ORIGINAL]), [])
})

t.test('a spare that served before the count began may have had clients', async (t) => {
  const { apply } = await started()
  t.same(await apply([task('spare', 1, { serving: true })]), ['web true'])
})
