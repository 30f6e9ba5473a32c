// The scheduler keeps its nodes ranked between passes. It must decide as if it evaluated all nodes in each pass.

import t from 'tap'
import type { Node, Task } from '../../src/api/objects.ts'
import type { TaskSpec } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { formatTime } from '../../src/lib/time/clock.ts'
import { ClusterMap } from '../../src/manager/placement/cluster-map.ts'
import { explain, filtersFor, passes } from '../../src/manager/placement/filters.ts'
import { placeTasks, spreadLabels, spreadOver } from '../../src/manager/placement/placement.ts'
import { Scheduler } from '../../src/manager/scheduler/scheduler.ts'
import { Store } from '../../src/manager/store/store.ts'
import type { Change, Transaction } from '../../src/manager/store/types.ts'
import { VOLUME_TIES } from '../../src/manager/volumes/volume-ties.ts'
import { aNode, aService, aTask, statusOf } from '../support/objects.ts'
import { quickOrFull } from '../support/soak.ts'

const NOW_MS = Date.parse('2026-01-02T00:00:00Z')
const SERVICES = ['a', 'b', 'c', 'd', 'e']

/** The scheduler and a plain map, which hear the same events. */
class Twins {
  readonly store = new Store()
  readonly #scheduler = new Scheduler(VOLUME_TIES)
  readonly #plain = new ClusterMap()
  readonly #random: SeededRandom
  #tasks = 0

  constructor(seed: number) {
    this.#random = new SeededRandom(seed)
    this.store.subscribe((events) => {
      for (const event of events) {
        Array.from(this.#scheduler.affected(event, this.store))
        this.#plain.observe(event, this.store)
      }
    })
  }

  pick<T>(...choices: readonly T[]): T {
    return choices[this.#random.below(choices.length)] as T
  }

  apply(transaction: Transaction): void {
    const [result] = this.store.apply(this.store.index + 1, NOW_MS, [transaction])
    if (result?.kind !== 'applied') throw new Error(JSON.stringify(result))
  }

  putNode(node: Node): void {
    const old = this.store.get('node', node.id)
    this.apply([
      old ? { kind: 'update', object: node, expectedVersion: old.meta.version } : { kind: 'create', object: node },
    ])
  }

  addTasks(serviceId: string, count: number, over: Partial<Task>): readonly Task[] {
    if (!this.store.get('service', serviceId)) this.apply([{ kind: 'create', object: aService(serviceId) }])
    const tasks = Array.from({ length: count }, () => {
      const slot = ++this.#tasks
      return aTask(`t${String(slot).padStart(5, '0')}`, serviceId, { slot, status: statusOf('pending'), ...over })
    })
    this.apply(tasks.map((object) => ({ kind: 'create', object })))
    return tasks
  }

  /** What the scheduler proposes for the tasks. The proposal may get lost. */
  decided(serviceId: string, isLost: boolean): readonly string[] {
    const { transactions } = this.#scheduler.reconcile(this.store, serviceId, { nowMs: NOW_MS, random: this.#random })
    if (!isLost) for (const transaction of transactions) this.apply(transaction)
    this.#scheduler.settled(serviceId, this.store)
    return transactions.flat().flatMap((change) => {
      if (change.kind === 'task-status') return change.status.error || []
      if (change.kind !== 'update' || change.object.kind !== 'task') return []
      const { nodes, fit, there, refused = '' } = change.object.placement!
      return `${change.object.nodeId} has ${there}, ${fit} of ${nodes} fit: ${refused}`
    })
  }

  /** The same from a look at every node. */
  expected(tasks: readonly Task[]): readonly string[] {
    const { serviceId, specVersion } = tasks[0]!
    const filters = filtersFor(tasks[0]!)
    const nodes = [...this.#plain.nodes()]
    const fit = nodes.filter((info) => passes(filters, info)).length
    const refused = explain(filters, nodes).text.replaceAll(': no nft', '').slice(0, 100)
    const lines: string[] = []
    placeTasks({
      ...{ serviceId, specVersion, nodes, count: tasks.length, nowMs: NOW_MS },
      spread: spreadOver(spreadLabels(tasks[0]!)),
      fits: (info) => passes(filters, info),
      place: (info) => {
        const task = tasks[lines.length]!
        lines.push(`${info.node.id} has ${info.activeOf(serviceId)}, ${fit} of ${nodes.length} fit: ${refused}`)
        info.put(task)
      },
    })
    const { text } = explain(filters, nodes)
    for (const info of nodes) for (const { id } of tasks) info.remove(id)
    return tasks.map((_, at) => lines[at] ?? (text ? `no suitable node (${text})` : 'no suitable node'))
  }
}

function someNode(twins: Twins, id: string): Node {
  const problems = twins.pick([], [], [], [{ code: 'DATA_PLANE_UNAVAILABLE', message: 'no nft', subject: '' }])
  return aNode(id, {
    spec: {
      Availability: twins.pick('active', 'active', 'active', 'active', 'pause'),
      Labels: { zone: twins.pick('x', 'y'), rack: twins.pick('1', '2', '3') },
    },
    description: {
      Resources: { NanoCPUs: twins.pick(2e9, 4e9, 9e9), MemoryBytes: 0 },
      Platform: { OS: 'linux', Architecture: twins.pick('x86_64', 'x86_64', 'aarch64') },
    },
    dataPath: { port: 4789, mtu: 1500, encryptionKeys: [], encryptionProblem: '', routes: [], problems },
  })
}

/** Few kinds of tasks, so that their rankings are used again. Each differs from the first in one demand. */
function someKind(twins: Twins): Partial<Task> {
  const over = (...labels: readonly string[]): TaskSpec => ({
    Placement: { Preferences: labels.map((label) => ({ Spread: { SpreadDescriptor: `node.labels.${label}` } })) },
  })
  const ports = [{ PublishedPort: twins.pick(80, 81), PublishMode: 'host' as const }]
  return twins.pick<Partial<Task>>(
    {},
    {},
    { spec: twins.pick(over('zone'), over('rack'), over('zone', 'rack')) },
    { spec: { Resources: { Reservations: { NanoCPUs: twins.pick(1e9, 3e9) } } } },
    { spec: { Placement: { Constraints: [`node.labels.zone==${twins.pick('x', 'y')}`] } } },
    { spec: { Placement: { Platforms: [{ Architecture: twins.pick('amd64', 'arm64') }] } } },
    { spec: { Placement: { MaxReplicas: twins.pick(1, 2) } } },
    { endpoint: { spec: {}, ports, virtualIps: [] } },
    { spec: { Placement: { MaxReplicas: 1 } }, attachments: [{ networkId: 'net', addresses: [], aliases: [] }] },
  )
}

const removal = ({ kind, id }: Node | Task): Change => ({ kind: 'remove', objectKind: kind, id })

function disturb(twins: Twins): void {
  const { store } = twins
  const nodeId = `n${twins.pick(...'abcdefghijklmnopqrstuvwx')}`
  const [node, task] = [store.get('node', nodeId), twins.pick(...store.list('task'))]
  const what = twins.pick('node', 'node', 'node', 'no node', 'stop', 'end', 'failures')
  if (what === 'node') twins.putNode(someNode(twins, nodeId))
  else if (what === 'no node' && node) twins.apply([...store.tasksOfNode(nodeId), node].map(removal))
  else if (what === 'stop' && task)
    twins.apply([{ kind: 'update', object: { ...task, desiredState: 'shutdown' }, expectedVersion: task.meta.version }])
  else if (what === 'end' && task) twins.apply([removal(task)])
  else if (what === 'failures') {
    const failed = twins.addTasks(twins.pick(...SERVICES), 5, { nodeId, status: statusOf('running') })
    const status = statusOf('failed', { timestamp: formatTime(NOW_MS) })
    twins.apply(failed.map(({ id }) => ({ kind: 'task-status', taskId: id, status })))
    twins.apply(failed.map(removal))
  }
}

t.test('in any history, tasks get the nodes, counts and explanations that a look at all nodes gives', (t) => {
  for (let seed = 1; seed <= quickOrFull(15, 500); seed++) {
    const twins = new Twins(seed)
    const [decided, expected]: [string[], string[]] = [[], []]
    for (let round = 0; round < 40; round++) {
      for (let count = 0; count < 3; count++) disturb(twins)
      const serviceId = twins.pick(...SERVICES)
      const tasks = twins.addTasks(serviceId, twins.pick(1, 1, 2, 3, 9), someKind(twins))
      expected.push(...twins.expected(tasks))
      decided.push(...twins.decided(serviceId, twins.pick(true, false, false, false)))
      twins.apply(tasks.filter(({ id }) => !twins.store.get('task', id)?.nodeId).map(removal))
    }
    t.same(decided, expected, `seed ${seed}`)
  }
  t.end()
})

t.test('a pass evaluates no node that is unchanged, unless it may get a task', (t) => {
  const twins = new Twins(1)
  const evaluated = new Set<string>()
  for (let at = 100; at < 400; at++) {
    const node = aNode(`n${at}`)
    const get = (): string => evaluated.add(node.id) && 'ready'
    twins.putNode({ ...node, status: Object.defineProperty({ ...node.status }, 'state', { get }) })
  }
  const place = (serviceId: string): void => {
    twins.addTasks(serviceId, 2, {})
    twins.decided(serviceId, false)
  }
  place('a')
  evaluated.clear()
  place('b')
  t.same([...evaluated].sort(), ['n100', 'n101', 'n102', 'n103'])
  t.end()
})
