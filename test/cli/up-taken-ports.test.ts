// Which ports `up` takes over from Compose, and what its plan says about them.

import t from 'tap'
import type { ComposePorts } from '../../src/api/rbac/moved-in.ts'
import type { InfoJson, NodeJson, ServiceJson } from '../../src/api/responses/docker-json.ts'
import type { PortConfig, ServiceSpec } from '../../src/api/spec.ts'
import { portsColumn } from '../../src/cli/commands/compose/ps.ts'
import { portWarnings } from '../../src/cli/commands/up/port-warnings.ts'
import { hostPortNode, type PortFacts, takenPorts, takenPortsText } from '../../src/cli/commands/up/taken-ports.ts'

const node = (Hostname: string, more: object = {}): NodeJson =>
  ({ ID: `id-${Hostname}`, Description: { Hostname, ...more }, Status: { Addr: Hostname } }) as NodeJson
const NODES = [node('n1'), node('n2')]
const range = (First: number, over: Partial<ComposePorts> = {}): ComposePorts => ({
  ...{ Protocol: 'tcp', First, Last: First, Service: '', Hostname: 'n1', NodeID: 'id-n1' },
  ...over,
})
const ON_N2 = { Hostname: 'n2', NodeID: 'id-n2' }
const db = (...Ports: readonly PortConfig[]): ServiceSpec => ({ Name: 'shop_db', EndpointSpec: { Ports } })
const PG = { PublishedPort: 5432, TargetPort: 5432 }

/** @param hostPorts by the container's port */
function container(on: string, hostPorts: Readonly<Record<string, string>>, service = 'shop_db') {
  const bindings = Object.fromEntries(Object.entries(hostPorts).map(([key, HostPort]) => [key, [{ HostPort }]]))
  return { service, node: on, bindings }
}

function taken(containers: PortFacts['installation']['containers'], over: Partial<PortFacts> = {}, isComplete = true) {
  const installation = { containers, isComplete }
  return takenPorts({ current: [], nodes: NODES, info: {} as InfoJson, movedIn: {}, installation, ...over })
}

t.test('every kind of port is taken over, with its node', async (t) => {
  const ports = { '80/tcp': '7000', '81/tcp': '7001', '82/tcp': '9000-9005', '53/udp': '53', '90/tcp': '' }
  t.same(taken([container('n1', ports), container('n2', { '80/tcp': '7000' })]), [
    range(7000, { Last: 7001 }),
    range(9000, { Last: 9005 }),
    range(53, { Protocol: 'udp' }),
    range(90, { Service: 'shop_db' }),
    range(7000, ON_N2),
  ])
})

t.test('a laptop, a one-off container and a project that was moved earlier bring no port', async (t) => {
  const ports = { '5432/tcp': '5432' }
  t.same(taken([container('', ports), container('n1', ports, '')]), [])
  t.same(taken([container('n1', ports)], { current: [db()] }), [])
  t.same(taken([container('n1', ports)], { current: [{ ...db(PG), Name: 'shop_renamed' }] }), [])
})

t.test(
  'a later move replaces the node of a port only if all nodes have answered, and forgets no other port',
  async (t) => {
    const movedIn = { Ports: [range(5432), range(80)] }
    const again = [container('n2', { '5432/tcp': '5432' })]
    t.same(taken([], { movedIn }), movedIn.Ports)
    t.same(taken(again, { movedIn }), [range(80), range(5432, ON_N2)])
    t.same(taken(again, { movedIn }, false), [...movedIn.Ports, range(5432, ON_N2)])
  },
)

t.test('the plan names the node and the label, and claims nothing that older versions break', async (t) => {
  const said = (nodes: readonly NodeJson[], level = 18, spec = db(PG, { PublishedPort: 80 })): string =>
    takenPortsText([spec], [range(5432)], { current: [], nodes, level })
  const old = (name: string): NodeJson => node(name, { SwarmdVersion: '0.9.0' })
  t.match(said(NODES), /its port 5432\/tcp only on n1.*`swarmctl service update --label-add \S+=every-node shop_db`/)
  t.match(said([node('n1'), old('n2')]), 'only on n1')
  t.match(said([old('n1'), old('n2'), node('n3')]), 'on n1, and also on n2 while')
  t.match(said(NODES, 17), /^Compose had .* below feature level 18 every node opens/)
  t.match(said([node('n2')]), 'n1 (not in the cluster)')
  t.equal(said(NODES, 18, { ...db(PG), Labels: { 'io.swarmctl.publish-on': 'every-node' } }), '')
})

t.test("a host-mode port draws its task to its node, and another node's ufw is not named", async (t) => {
  const ports = [range(5432, ON_N2)]
  t.equal(hostPortNode(db({ ...PG, PublishMode: 'host' }), ports, NODES), 'n2')
  t.equal(hostPortNode(db(PG), ports, NODES), undefined)
  const service = { Spec: db(PG), Endpoint: { Ports: [PG] } } as unknown as ServiceJson
  t.same(portWarnings([service], [node('n1', { Firewall: 'ufw' }), node('n2')], ports), [])
})

t.test('`up` warns of a port whose node is down or removed, and `compose ps` names the node', async (t) => {
  const Ports = [PG, { PublishedPort: 80, TargetPort: 80 }]
  const service = { Spec: db(...Ports), Endpoint: { Ports } } as unknown as ServiceJson
  const down = { ...node('n1'), Status: { State: 'down' } } as NodeJson
  const warned = (...nodes: readonly NodeJson[]): readonly string[] => portWarnings([service], nodes, [range(5432)])
  t.same(warned(...NODES), [])
  t.match(warned(down, node('n2')), [/its port 5432\/tcp on n1, which is down.*=every-node shop_db`/])
  t.match(warned(node('n2')), [/on n1, which is not in the cluster/])
  t.equal(portsColumn(service, [range(5432)], NODES), '5432->5432/tcp (only on n1), 80->80/tcp')
  t.equal(portsColumn(service, [range(5432)], [node('n2')]), '5432->5432/tcp (on no node), 80->80/tcp')
})
