// When a node ends its connections to a single replica whose node is down, but still answers probes.

import t from 'tap'
import {
  type Contact,
  type DataPlaneRecord,
  dataPlaneKey,
  type OverlayEndpoint,
} from '../../src/api/networks/data-plane.ts'
import { Bypass } from '../../src/overlay/probe/bypass.ts'
import { NO_FINDINGS } from '../../src/overlay/probe/path-watch.ts'
import { dataPlaneConfig } from '../../src/overlay/records/data-plane-config.ts'
import { DesiredStore } from '../../src/overlay/records/desired-state.ts'
import { type RuleChange, RuleSet } from '../../src/overlay/rules/rule-set.ts'
import { DATA_PATH_PORT, endpoint, network, peer, service } from './support/records.ts'

const SELF = { nodeId: 'node1', number: 1, address: '192.0.2.1', dataPathPort: DATA_PATH_PORT }
const ORIGINAL = '10.0.1.12'
const LOST = { serving: false, lost: true, unknown: true, replaced: true }
const SINGLE = { ...LOST, single: true }
const ENDED = ['gone', 'incoming']

const original = (over: Partial<OverlayEndpoint>): DataPlaneRecord => ({
  kind: 'end-point',
  endpoint: endpoint('original', 'front', 2, [ORIGINAL], over),
})
const successor = (over: Partial<OverlayEndpoint> = {}): DataPlaneRecord => ({
  kind: 'end-point',
  endpoint: endpoint('successor', 'front', 3, ['10.0.1.13'], over),
})

/** What happens to the open TCP connections with the original. */
function endings({ flows }: RuleChange): readonly string[] {
  return flows.flatMap((flow) => {
    if (!('address' in flow) || flow.address !== ORIGINAL) return []
    return flow.kind === 'replaced' ? [flow.ending] : flow.kind === 'gone' ? [flow.kind] : []
  })
}

/** Node 1, on which the original serves so far. Each function returns the `endings` of its change. */
function started(first: Contact = 'answers') {
  let contact = first
  const store = new DesiredStore()
  const bypass = new Bypass(
    () => store.state,
    () => contact,
  )
  const rules = new RuleSet({ config: dataPlaneConfig({ dataPathPort: DATA_PATH_PORT }), controlPorts: [] })
  const follow = (set: readonly DataPlaneRecord[], removed: readonly DataPlaneRecord[] = []) =>
    bypass.follow(store.apply({ self: SELF, revision: 1, complete: false, set, removed: removed.map(dataPlaneKey) }))
  follow([
    ...[1, 2, 3].map((number) => ({ kind: 'peer', peer: peer(number, `192.0.2.${number}`) }) as const),
    { kind: 'overlay-network', network: network('front', 4097) },
    { kind: 'overlay-service', service: service('service', 'front', { virtualIps: ['10.0.1.2'] }) },
    original({}),
  ])
  const reload = () => endings(rules.full(bypass.state, []))
  reload()
  return {
    reload,
    set: (...set: readonly DataPlaneRecord[]) => endings(rules.change(bypass.state, follow(set))),
    remove: (record: DataPlaneRecord) => endings(rules.change(bypass.state, follow([], [record]))),
    probe: (now: Contact, silentNodeIds: readonly string[] = []) => {
      contact = now
      const paths = silentNodeIds.map((nodeId) => ({ nodeId, encrypted: false, carriedBytes: 0 }))
      return endings(rules.change(bypass.state, bypass.avoid({ ...NO_FINDINGS, paths })))
    },
  }
}

t.test(
  'connections to a single replica end when its successor gets the new ones, whatever the probes say',
  async (t) => {
    for (const contact of ['answers', 'unsure', 'silent'] as const)
      t.same(started(contact).set(original(SINGLE), successor()), ENDED, contact)
  },
)

t.test('they end once, in whichever order the records come, and again after a start', async (t) => {
  for (const [first, second] of [
    [original(SINGLE), successor()],
    [successor(), original(SINGLE)],
  ] as const) {
    const node = started()
    t.same([node.set(first), node.set(second), node.set(first, second), node.probe('unsure')], [[], ENDED, [], []])
    t.same(node.reload(), ['incoming'])
  }
})

t.test("the original's own connections end only after a long silence", async (t) => {
  const node = started()
  node.set(original(SINGLE), successor())
  t.same([node.probe('silent', ['node2']), node.probe('long-silent', ['node2'])], [[], ['all']])
})

t.test('a node that doubts the successor keeps its connections until the doubt ends', async (t) => {
  const node = started()
  node.probe('answers', ['node3'])
  t.same(node.set(original(SINGLE), successor()), [])
  t.same([node.probe('unsure', ['node3']), node.reload()], [[], []], 'also if probes of the original are lost')
  t.same(node.probe('answers'), ENDED)
})

t.test('a successor that listens nowhere takes no connections away', async (t) => {
  const node = started()
  t.same([node.set(original(SINGLE), successor({ unproven: true })), node.set(successor())], [[], ENDED])
})

t.test('an original that gets clients again keeps them until the next successor serves', async (t) => {
  const node = started()
  node.set(original(SINGLE), successor())
  t.same([node.remove(successor()), node.reload(), node.set(successor())], [[], [], ENDED])
})

t.test('any other task keeps its connections while it answers probes', async (t) => {
  for (const over of [LOST, { ...LOST, hasSiblings: true }]) t.same(started().set(original(over), successor()), [])
})
