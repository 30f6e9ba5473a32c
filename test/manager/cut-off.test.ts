// After most nodes were silent, a single replica gets its place back only if its spare can have had no real client.

import t from 'tap'
import type { SpareReport } from '../../src/api/networks/data-plane.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { QUIET_REPORT } from '../sim/machine/simulated-data-plane.ts'
import { aNetwork } from '../support/objects.ts'
import { replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const PUBLISHED = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080 }] } }
const HOST_PORT = { EndpointSpec: { Ports: [{ TargetPort: 80, PublishedPort: 8080, PublishMode: 'host' }] } } as const

function on(networks: readonly string[], over: ServiceSpec = {}, node?: string): ServiceSpec {
  const Placement = node ? { Constraints: [`node.id==${node}`] } : {}
  return replicatedSpec(1, { TaskTemplate: { Networks: networks.map((Target) => ({ Target })), Placement }, ...over })
}

interface Cut {
  /** They run on n2 and n3, unless a constraint puts them on n1. */
  readonly services: Readonly<Record<string, ServiceSpec>>
  /** what n1 reports about its spares: whether they have had clients */
  readonly clients?: Readonly<Record<string, boolean>>
  readonly downApartMs?: number
  readonly backApartMs?: number
}

/** Cuts the leader's node n1 off, and resolves with the task of `db` that is left after the healing. */
async function survivor({ services, clients = {}, downApartMs = 0, backApartMs = 0 }: Cut): Promise<string> {
  const c = await SmallCluster.start()
  for (const id of ['front', 'back']) await c.write([{ kind: 'create', object: aNetwork(id) }])
  await c.write([{ kind: 'create', object: aNetwork('ingress', { spec: { Name: 'ingress', Ingress: true } }) }])
  await c.setAvailability('n1', 'pause')
  for (const [name, spec] of Object.entries(services)) await c.create(name, spec)
  await c.untilRunning('db', 1)
  await c.setAvailability('n1', 'active')
  await c.clock.advance(120_000)
  const { id, nodeId } = c.running('db')[0]!
  const other = nodeId === 'n2' ? 'n3' : 'n2'
  await c.setAvailability(other, 'pause')
  await c.takeDown(nodeId)
  await c.clock.advance(downApartMs)
  await c.takeDown(other)
  await c.clock.advance(30_000)
  const spares = Object.entries(clients).map(([serviceId, hasClients]): SpareReport => ({ serviceId, hasClients }))
  await c.changeNode('n1', () => ({ dataPath: { ...QUIET_REPORT, spares } }))
  await c.heal(other)
  await c.clock.advance(backApartMs)
  await c.heal(nodeId)
  await c.clock.advance(30_000)
  const left = c.running('db').map((task) => (task.id === id ? 'original' : 'spare'))
  await c.stop()
  return left.join()
}

const db = on(['back'])
const web = on(['front', 'back'], PUBLISHED)
const CASES: Readonly<Record<string, readonly [Cut, 'original' | 'spare']>> = {
  'only other spares shared its network': [{ services: { db, app: on(['back']) }, backApartMs: 3_000 }, 'original'],
  'an old task was on another network': [{ services: { db, app: on(['front'], {}, 'n1') } }, 'original'],
  'nobody came through a port': [{ services: { db, web }, clients: { web: false }, backApartMs: 3_000 }, 'original'],
  'somebody came to an unrelated service': [
    { services: { db, web: on(['front'], PUBLISHED) }, clients: { web: true } },
    'original',
  ],
  'an old task shared its network': [{ services: { db, app: on(['back'], {}, 'n1') } }, 'spare'],
  'an old task could reach it through another spare': [
    { services: { db, api: on(['front', 'back']), app: on(['front'], {}, 'n1') } },
    'spare',
  ],
  'somebody came through its port': [{ services: { db: on([], PUBLISHED) }, clients: { db: true } }, 'spare'],
  'somebody came to a spare on its network': [{ services: { db, web }, clients: { web: true } }, 'spare'],
  'its node did not count clients': [{ services: { db: on([], PUBLISHED) } }, 'spare'],
  'it had a port in host mode': [{ services: { db: on([], HOST_PORT) } }, 'spare'],
  'a node without a client was away for a shorter time': [
    { services: { db }, downApartMs: 20_000, backApartMs: 20_000 },
    'original',
  ],
  'the node of a client fell silent much later': [
    { services: { db, app: on(['back']) }, downApartMs: 20_000 },
    'spare',
  ],
  'the node of a client returned much earlier': [{ services: { db, app: on(['back']) }, backApartMs: 20_000 }, 'spare'],
}

for (const [what, [cut, left]] of Object.entries(CASES))
  t.test(`the ${left} stays if ${what}`, async (t) => t.equal(await survivor(cut), left))
