// Random histories: users change services and nodes, nodes come and go, leaders fail. In the end, the cluster must match its specs, and
// no impossible state may appear on the way.

import t from 'tap'
import type { Task } from '../../src/api/objects.ts'
import { compareTaskStates } from '../../src/api/spec.ts'
import { SeededRandom } from '../../src/lib/random.ts'
import { leftBehind } from '../sim/cluster/cluster-checkers.ts'
import { quickOrFull } from '../support/soak.ts'
import { imageOf, nanos, replicatedSpec, SmallCluster } from './support/small-cluster.ts'

const SEEDS = quickOrFull(3, 20)
const STEPS = 25

class History {
  readonly cluster: SmallCluster
  readonly random: SeededRandom
  readonly trace: string[] = []
  /** images that each service has had */
  readonly images = new Map<string, string[]>()
  version = 1

  constructor(cluster: SmallCluster, seed: number) {
    this.cluster = cluster
    this.random = new SeededRandom(seed)
  }

  pick<T>(items: readonly T[]): T {
    return items[this.random.below(items.length)]!
  }

  async setImage(service: string, image: string): Promise<void> {
    this.images.set(service, [...(this.images.get(service) ?? []), image])
    this.trace.push(image)
    await this.cluster.setImage(service, image)
  }

  /** One of the service's last images, perhaps the current one. It exists by now. */
  async again(service: string): Promise<void> {
    const image = this.pick((this.images.get(service) ?? ['ok']).slice(-3))
    this.cluster.push(image)
    await this.setImage(service, image)
  }

  async step(): Promise<void> {
    const { cluster, random } = this
    const node = this.pick(['n1', 'n2', 'n3', 'n4'])
    const service = this.pick(['web', 'first', 'agent'])
    const actions: Readonly<Record<string, () => Promise<void>>> = {
      elect: async () => cluster.elect(),
      scale: () => cluster.scale(this.pick(['web', 'first']), random.below(9)),
      update: () => this.setImage(service, `ok:v=${++this.version}`),
      fail: () => this.setImage(service, `crash=200:v=${++this.version}`),
      miss: () => this.setImage(service, `missing:v=${++this.version}`),
      again: () => this.again(service),
      rollBack: () => cluster.rollBack(service),
      force: () => cluster.force(service),
      drain: () => cluster.setAvailability(node, 'drain'),
      pause: () => cluster.setAvailability(node, 'pause'),
      activate: () => cluster.setAvailability(node, 'active'),
      down: () => cluster.takeDown(node),
      up: () => cluster.bringBack(node),
      wait: () => cluster.clock.advance(random.below(6_000)),
    }
    const name = this.pick([
      'elect',
      'elect',
      'wait',
      'wait',
      'miss',
      'again',
      'again',
      'again',
      ...Object.keys(actions),
    ])
    this.trace.push(`${name} ${node} ${service}`)
    await actions[name]!()
    await cluster.clock.advance(random.below(400))
  }

  /** Ends all faults and gives every service a final spec that works. */
  async calm(): Promise<void> {
    const { cluster } = this
    for (const node of ['n1', 'n2', 'n3', 'n4']) {
      await cluster.setAvailability(node, 'active')
      await cluster.bringBack(node)
    }
    await cluster.scale('web', 6)
    await cluster.scale('first', 4)
    for (const service of ['web', 'first', 'agent']) {
      const sound = (this.images.get(service) ?? []).filter((image) => !image.startsWith('crash'))
      const image = sound.length > 0 && this.random.below(2) === 0 ? this.pick(sound) : `ok:v=${++this.version}`
      cluster.push(image)
      await this.setImage(service, image)
    }
  }
}

/** Checks every event for impossible states. */
function watchForImpossible(cluster: SmallCluster, fail: (what: string) => void): void {
  cluster.store.subscribe((events) => {
    for (const { kind, old, new: next } of events) {
      if (next?.kind === 'service' && old?.kind === 'service' && old.updateStatus?.State !== next.updateStatus?.State) {
        const text = leftBehind(next, cluster.store)
        if (text) fail(text)
      }
      if (next?.kind !== 'task') continue
      const firstStates = next.placement && next.nodeId ? ['assigned'] : ['new', 'pending']
      if (kind === 'create' && !firstStates.includes(next.status.state))
        fail(`${next.id} was born ${next.status.state}`)
      if (old?.kind !== 'task') continue
      if (compareTaskStates(next.status.state, old.status.state) < 0) fail(`${next.id}: observed state fell`)
      if (compareTaskStates(next.desiredState, old.desiredState) < 0) fail(`${next.id}: desired state fell`)
      if (old.nodeId && old.nodeId !== next.nodeId) fail(`${next.id} moved`)
    }
  })
}

function untidy(cluster: SmallCluster): string | undefined {
  for (const [service, slots] of [
    ['web', 6],
    ['first', 4],
  ] as const) {
    const live = cluster.tasks(service).filter((task) => task.desiredState !== 'shutdown')
    const taken = new Set(live.map((task) => task.slot))
    if (live.length !== slots || taken.size !== slots)
      return `${service} has ${live.length} tasks in ${taken.size} slots`
  }
  const agents = new Set(cluster.running('agent').map((task) => task.nodeId))
  if (agents.size !== 4 || cluster.running('agent').length !== 4) return `agent runs on ${[...agents].join(' ')}`
  const wanted = (task: Task) => cluster.service(task.serviceId).spec.TaskTemplate?.ContainerSpec?.Image
  const stray = (task: Task) => task.status.state !== 'running' || imageOf(task) !== wanted(task)
  const all = ['web', 'first', 'agent'].flatMap((id) =>
    cluster.tasks(id).filter((task) => task.desiredState !== 'shutdown'),
  )
  return all.some(stray) ? 'a task is not what it should be' : undefined
}

t.test(`${SEEDS} random histories end in the state of the specs`, async (t) => {
  for (let seed = 1; seed <= SEEDS; seed++) {
    const cluster = await SmallCluster.start({ nodes: 4, seed })
    const history = new History(cluster, seed)
    const broken: string[] = []
    watchForImpossible(cluster, (what) => broken.push(what))
    const UpdateConfig = { Parallelism: 2, Monitor: nanos(500), FailureAction: 'rollback' as const }
    const RollbackConfig = { Monitor: nanos(200) }
    await cluster.create('web', replicatedSpec(5, { UpdateConfig, RollbackConfig }))
    await cluster.create(
      'first',
      replicatedSpec(3, { UpdateConfig: { ...UpdateConfig, Order: 'start-first' }, RollbackConfig }),
    )
    await cluster.create('agent', {
      ...replicatedSpec(1, { UpdateConfig: { Monitor: nanos(100) } }),
      Mode: { Global: {} },
    })
    for (let n = 0; n < STEPS; n++) await history.step()
    await history.calm()
    const quiet = () => cluster.until(() => untidy(cluster) === undefined, 'order', 300_000)
    await quiet().catch(() => broken.push(untidy(cluster) ?? 'too late'))
    await cluster.clock.advance(30_000)
    const disorder = untidy(cluster)
    if (disorder) broken.push(`later: ${disorder}`)
    const problems = cluster.loops.flatMap((loop) => [...loop.problems().values()])
    t.same(broken, [], `seed ${seed}: ${broken.length > 0 ? history.trace.join(', ') : 'in order'}`)
    t.same(problems, [], `seed ${seed}: no key is stuck`)
    await cluster.stop()
  }
})
