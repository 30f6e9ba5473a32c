// `swarmctl network check`: the probes of a node, and the table that a manager makes of their results.

import { createServer } from 'node:net'
import t from 'tap'
import type { OverlayNetwork, Peer } from '../../src/api/networks/data-plane.ts'
import { ADDRESS_GONE } from '../../src/api/networks/data-plane.ts'
import type { ProbeResult } from '../../src/api/networks/network-check.ts'
import { SystemClock } from '../../src/lib/time/clock.ts'
import { type CheckedNode, checkResult, planCheck } from '../../src/manager/control/networks/network-check.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'
import { Store } from '../../src/manager/store/store.ts'
import { tableProblems } from '../../src/overlay/kernel/connection-table.ts'
import { planProbes } from '../../src/overlay/probe/probe-plan.ts'
import { probe } from '../../src/overlay/probe/prober.ts'
import { type DesiredState, EMPTY_STATE, type LocalAttachment } from '../../src/overlay/records/desired-state.ts'
import { QUIET_REPORT } from '../sim/machine/simulated-data-plane.ts'
import { aCluster, aNetwork, aNode, aTask, statusOf } from '../support/objects.ts'
import { endpoint as anEndpoint, network as anOverlay, peer as aPeer } from './support/records.ts'

const NAMESPACE = '/run/netns/swarmctl'

function peer(number: number, more: Partial<Peer> = {}): Peer {
  return aPeer(number, `10.77.0.${number}`, { nodeId: `n${number}`, hostname: `n${number}`, ...more })
}

function network(id: string, vni: number, subnet: string, more: Partial<OverlayNetwork> = {}): OverlayNetwork {
  return anOverlay(id, vni, { subnets: [{ subnet, gateway: '' }], ...more })
}

function endpoint(taskId: string, networkId: string, nodeNumber: number, address: string | string[], serving = true) {
  const made = anEndpoint(taskId, networkId, nodeNumber, [address].flat(), {
    serviceId: 's',
    serviceName: 's',
    serving,
  })
  return [`${taskId}/${networkId}`, made] as const
}

const STATE: DesiredState = {
  ...EMPTY_STATE,
  self: { nodeId: 'n1', number: 1, address: '10.77.0.1', dataPathPort: 4789 },
  peers: new Map([peer(1), peer(2), peer(3), peer(4, { port: 0 })].map((one) => [one.nodeId, one])),
  networks: new Map(
    [
      network('ingress', 4096, '100.64.0.0/11', { ingress: true }),
      network('front', 4097, '10.0.1.0/24'),
      network('secret', 4098, '10.0.2.0/24', { encrypted: true }),
      network('six', 4099, 'fd00:6::/64'),
    ].map((one) => [one.id, one]),
  ),
  endpoints: new Map([
    endpoint('a', 'front', 1, '10.0.1.2'),
    endpoint('b', 'front', 2, '10.0.1.3', false),
    endpoint('c', 'front', 2, '10.0.1.4'),
    endpoint('d', 'secret', 3, ['10.0.2.5', 'fd00:2::5']),
    endpoint('e', 'six', 2, 'fd00:6::5'),
  ]),
}

function local(networkId: string, sandbox: string): LocalAttachment {
  return { endpointId: networkId, engineNetworkId: 'e', networkId, mac: '', addresses: [], sandbox } as LocalAttachment
}

t.test(
  "each network is probed from a container on this node, the gateway network from the data plane's namespace",
  async (t) => {
    const managers = [
      { nodeId: 'n1', address: '10.77.0.1:2377' },
      { nodeId: 'n2', address: '[fd00::2]:2377' },
    ]
    const locals = [
      local('front', '/run/docker/netns/one'),
      local('secret', '/run/docker/netns/two'),
      local('six', '/run/docker/netns/three'),
    ]
    const plan = (networkIds: string[]) =>
      planProbes({ request: { networkIds, managers }, state: STATE, locals, namespace: NAMESPACE }).map(
        ({ namespace, targets }) => [
          namespace,
          ...targets.map(({ subject, host, port, mtu }) => `${subject.kind} ${subject.to} ${host} ${port} ${mtu}`),
        ],
      )
    const host = ['', 'host n2 10.77.0.2 9 0', 'host n3 10.77.0.3 9 0', 'control n2 fd00::2 2377 0']
    t.same(plan([]), [
      host,
      [NAMESPACE, 'network n2 100.64.4.1 9 1450', 'network n3 100.64.6.1 9 1450'],
      ['/run/docker/netns/one', 'network n2 10.0.1.4 9 1450'],
      ['/run/docker/netns/two', 'network n3 10.0.2.5 9 1370', 'network n3 fd00:2::5 9 1370'],
      ['/run/docker/netns/three', 'network n2 fd00:6::5 9 1450'],
    ])
    t.same(plan(['front']), [host, ['/run/docker/netns/one', 'network n2 10.0.1.4 9 1450']])
    const nowhere = planProbes({
      request: { networkIds: [], managers },
      state: EMPTY_STATE,
      locals,
      namespace: NAMESPACE,
    })
    t.same(nowhere, [], 'a node in no cluster probes nothing')
  },
)

t.test('a closed port shows that a target is reachable, and that packets of full size pass', async (t) => {
  const server = createServer((socket) => socket.destroy()).listen(0, '127.0.0.1')
  await new Promise((resolve) => server.once('listening', resolve))
  const address = server.address()
  const port = typeof address === 'object' && address ? address.port : 0
  t.teardown(() => server.close())
  const subject = { kind: 'network', networkId: 'x', to: 'n2' } as const
  const targets = [
    { subject, host: '127.0.0.1', port, count: 4, mtu: 0 },
    { subject, host: '127.0.0.1', port: 9, count: 4, mtu: 1450 },
    { subject: { ...subject, kind: 'control' } as const, host: '::1', port: 9, count: 1, mtu: 0 },
  ]
  const [open, closed, control] = await probe(targets, new SystemClock())
  t.match(open, { state: 'open', sent: 4, answered: 4, mtu: 0, mtuPasses: false, address: '127.0.0.1' })
  t.match(closed, { state: 'refused', sent: 4, answered: 4, mtu: 1450, mtuPasses: true, to: 'n2' })
  t.ok((closed?.roundTripMs ?? 0) > 0)
  t.equal(control?.address, '[::1]:9')
})

const store = new Store()
store.apply(1, 0, [
  [
    { kind: 'create', object: aCluster() },
    {
      kind: 'create',
      object: aNode('n2', { manager: { raftId: 'n2-a', address: '10.77.0.2:2377', featureLevel: OWN_FEATURE_LEVEL } }),
    },
    { kind: 'create', object: aNode('n1') },
    { kind: 'create', object: aNode('n3', { status: { state: 'down', message: '', address: '' } }) },
    { kind: 'create', object: aNetwork('ingress') },
    { kind: 'create', object: aNetwork('front') },
    {
      kind: 'create',
      object: aNetwork('secret', {
        spec: { Name: 'secret', DriverConfiguration: { Name: 'overlay', Options: { encrypted: '' } } },
      }),
    },
  ],
])

function result(
  kind: ProbeResult['kind'],
  networkId: string,
  to: string,
  over: Partial<ProbeResult> = {},
): ProbeResult {
  const state = kind === 'control' ? 'open' : 'refused'
  const good = { state, sent: 10, answered: 10, roundTripMs: 0.5, mtu: 1450, mtuPasses: true } as const
  return { kind, networkId, to, address: `10.77.0.${to.slice(1)}`, ...good, ...over }
}

const NOTHING = { state: 'silent', sent: 3, answered: 0, roundTripMs: 0, mtuPasses: false } as const

/** The table for results of n1. */
function problems(...results: readonly ProbeResult[]): readonly string[] {
  const checked: CheckedNode[] = [{ node: store.get('node', 'n1')!, answer: { results } }]
  return checkResult(store, checked).Problems
}

t.test('all nodes that are up are asked, for one network or for all', async (t) => {
  const all = planCheck(store, '')
  t.same(
    all.nodes.map(({ id }) => id),
    ['n1', 'n2'],
  )
  t.same(all.request, { networkIds: [], managers: [{ nodeId: 'n2', address: '10.77.0.2:2377' }] })
  t.same(planCheck(store, 'front').request.networkIds, ['front'])
  t.throws(() => planCheck(store, 'nope'), { code: 'NO_SUCH_OBJECT', message: 'network nope not found' })
})

t.test('working connections are shown by network and node, without nodes that are down', async (t) => {
  const checked: CheckedNode[] = [
    { node: store.get('node', 'n2')!, answer: { error: 'it is busy' } },
    {
      node: store.get('node', 'n1')!,
      answer: {
        results: [
          result('host', '', 'n2'),
          result('control', '', 'n2'),
          result('network', 'ingress', 'n2'),
          result('network', 'front', 'n2', { answered: 9 }),
          result('network', 'front', 'n3', NOTHING),
        ],
      },
    },
  ]
  const { Nodes, Probes, Problems, Untested } = checkResult(store, checked)
  t.same(Untested, ['n3'])
  t.same(
    Nodes.map((node) => [node.Hostname, node.Error]),
    [
      ['n2', 'it is busy'],
      ['n1', ''],
    ],
  )
  t.same(
    Probes.map(({ Network, From, To, State }) => `${Network} ${From} ${To} ${State}`),
    ['front n1 n2 loss', 'ingress n1 n2 ok'],
  )
  t.same(Problems, ['n2 tested nothing: it is busy', 'network front: from n1 to n2 1 of 10 packets are lost'])
})

t.test('failures are explained', async (t) => {
  const silent = result('network', 'front', 'n2', { ...NOTHING, address: '10.0.1.4' })
  t.match(problems(result('host', '', 'n2'), silent), [/UDP 4789 let through both ways\?$/])
  t.match(problems(result('host', '', 'n2', NOTHING), silent), [/n2 does not answer at 10\.77\.0\.2 at all/])
  t.match(problems(result('network', 'ingress', 'n2'), silent), [/the container at 10\.0\.1\.4 does not answer$/])
  const six = result('network', 'front', 'n2', { ...NOTHING, address: 'fd00::4' })
  t.match(problems(result('network', 'front', 'n2'), six), [
    /^network front: from n1 to n2 by IPv6 nothing passes: IPv4 passes .*, IPv6 does not: the container at fd00::4 has it switched off/,
  ])
  t.match(
    problems(result('network', 'secret', 'n2'), silent),
    [/UDP 4789/],
    'WireGuard packets may pass where VXLAN packets do not',
  )
  t.match(problems(result('network', 'secret', 'n2', NOTHING)), [
    /UDP 51833 and 51834 \(WireGuard\).* UDP 5789 in and out on their links swc-wg/,
  ])
  t.match(problems(result('network', 'front', 'n2', { mtuPasses: false })), [/packets of 1450 bytes do not pass/])
  t.match(problems(result('control', '', 'n2', { ...NOTHING, address: '10.77.0.2:2377' })), [
    /^n1 cannot reach manager n2 at 10\.77\.0\.2:2377\/tcp: a firewall seems to drop it$/,
  ])
  t.match(problems(result('control', '', 'n2', { state: 'refused' })), [/rejects it, or swarmd does not listen/])
})

t.test('the advice on an MTU works on a running network, and what a host drops is named with the node', async (t) => {
  t.match(problems(result('network', 'front', 'n2', { mtuPasses: false })), [/run "ip link set LINK mtu SIZE" on one/])
  const answer = { results: [], hostProblems: ['the chain drops'] }
  t.same(checkResult(store, [{ node: store.get('node', 'n1')!, answer }]).Problems, ['on n1, the chain drops'])
})

t.test('a node that lacks its address is named as the cause, in both directions and instead of a port', async (t) => {
  const [n1, n2] = [store.get('node', 'n1')!, store.get('node', 'n2')!]
  const lacksAddress = { address: '10.77.0.2', others: ['10.77.0.42'] }
  const said = (node: typeof n2, ...more: readonly ProbeResult[]) =>
    checkResult(store, [
      { node: n1, answer: { results: [result('network', 'secret', 'n2', NOTHING), ...more] } },
      { node, answer: { results: [result('network', 'front', 'n1', NOTHING)], lacksAddress } },
    ]).Problems
  const cause = /nothing passes: n2 announces 10\.77\.0\.2, but has 10\.77\.0\.42: if its address has changed/
  t.match(said(n2), [cause, cause])
  t.match(said(n2, result('network', 'ingress', 'n2'))[0], 'WireGuard', 'a NAT that works is not the cause')
  t.match(said(n2, result('network', 'secret', 'n2')), [cause, cause], 'WireGuard follows a new address by itself')
  const dataPath = { ...QUIET_REPORT, problems: [{ code: ADDRESS_GONE, message: 'it is gone', subject: '' }] }
  t.match(said({ ...n2, dataPath }), [/n2 reports: it is gone$/, /n2 reports: it is gone$/])
  const lossy = result('network', 'secret', 'n2', { sent: 10, answered: 9 })
  t.match(said({ ...n2, dataPath }, lossy)[1], /1 of 10 packets are lost: n2 reports: it is gone$/)
})

t.test('a task that waits for its restart is not a network failure', async (t) => {
  const silent = result('network', 'front', 'n2', { ...NOTHING, address: '10.0.1.9' })
  const said = (state: 'ready' | 'running') => {
    const view = new Store()
    const attachments = [{ networkId: 'front', addresses: ['10.0.1.9/24'], aliases: [] }]
    const status = { ...statusOf(state), error: 'task: non-zero exit (1)' }
    view.apply(1, 0, [
      [
        { kind: 'create', object: aCluster() },
        { kind: 'create', object: aNode('n1') },
        { kind: 'create', object: aNode('n2') },
        { kind: 'create', object: aNetwork('front') },
        { kind: 'create', object: aTask('t', 'web', { nodeId: 'n2', attachments, status }) },
      ],
    ])
    return checkResult(view, [
      { node: view.get('node', 'n1')!, answer: { results: [result('host', '', 'n2'), silent] } },
    ]).Problems
  }
  t.same(said('ready'), [
    'network front: from n1 to n2 nothing could be tested: task web.1 at 10.0.1.9 is not running (ready, "task: non-zero exit (1)"); "swarmctl service ps web" shows why, check again when it runs',
  ])
  t.match(said('running'), [/is UDP 4789 let through both ways\?$/])
})

t.test('the probes follow the MTU of the own link too, as the overlays do', async (t) => {
  const state = { ...STATE, peers: new Map([...STATE.peers, ['n1', peer(1, { mtu: 1400 })]]) }
  const request = { networkIds: ['ingress'], managers: [] }
  const spaces = planProbes({ request, state, locals: [], namespace: NAMESPACE })
  t.same(new Set(spaces.at(-1)?.targets.map(({ mtu }) => mtu)), new Set([1350]))
})

t.test('a task of a closed copy probes no other stack', async (t) => {
  const closed = { ...local('front', '/run/docker/netns/closed'), copyTaskId: 'copy' }
  const sources = (locals: readonly LocalAttachment[]) =>
    planProbes({ request: { networkIds: ['front'], managers: [] }, state: STATE, locals, namespace: NAMESPACE }).map(
      ({ namespace }) => namespace,
    )
  t.same(sources([closed]), [''])
  t.same(sources([closed, local('front', '/run/docker/netns/open')]), ['', '/run/docker/netns/open'])
})

t.test('a conntrack table counts as full from 95% of its limit until it is below 90%', async (t) => {
  const isFull = (entries: number, wasFull: boolean): boolean =>
    tableProblems(
      [
        { entries: 5, limit: 0 },
        { entries, limit: 100 },
      ],
      wasFull,
    ).length > 0
  t.same([isFull(94, false), isFull(95, false), isFull(90, true), isFull(89, true)], [false, true, true, false])
})

t.test('a full conntrack table at either end is the cause, and no firewall is blamed', async (t) => {
  const dataPath = { ...QUIET_REPORT, problems: tableProblems([{ entries: 100, limit: 100 }], false) }
  const [full, other] = [aNode('n1', { dataPath }), aNode('n2')]
  const view = new Store()
  view.restore(1, [aCluster(), full, other, aNetwork('front')])
  for (const [node, to] of [
    [full, 'n2'],
    [other, 'n1'],
  ] as const) {
    const results = [result('control', '', to, NOTHING), result('network', 'front', to, NOTHING)]
    t.match(
      checkResult(view, [{ node, answer: { results } }]).Problems,
      results.map(() => /: the conntrack table of n1 is full$/),
    )
  }
  t.match(checkResult(view, [{ node: full, answer: { error: 'late', isTimeout: true } }]).Problems, [
    /late; the conntrack table of n1 is full$/,
    /^on n1, .*nf_conntrack_max=200/,
  ])
})
