// The checker of data detects what it is for, and allows what users were told. Each test plays a wrong or a right cluster by hand, on the
// engines and disks of simulated machines.

import t from 'tap'
import type { StoreObject, Task, Volume } from '../../../src/api/objects.ts'
import type { Labels, MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import { KEPT_LABEL, WAIT_LABEL } from '../../../src/api/volumes/labels.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { formatTime } from '../../../src/lib/time/clock.ts'
import { Store } from '../../../src/manager/store/store.ts'
import { newVolume } from '../../../src/manager/volumes/claims/binding.ts'
import { aCluster, aNode, aService, aTask, statusOf } from '../../support/objects.ts'
import { issueCertificate } from '../cluster/cluster-certificate.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import { drawDataProfile } from '../cluster/cluster-profile.ts'
import { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { DataChecker } from './data-checker.ts'
import { contentsAt } from './data-contents.ts'
import { FENCE_LABEL, MAX_AGE_LABEL } from './data-recoveries.ts'
import { WRITERS_LABEL } from './data-writers.ts'

type Host = 'm1' | 'w2' | 'w3'

const NAME = 'data'

/** One service `db` with the volume `data`, on three nodes whose ids are their host names. */
class Play {
  readonly cluster: SimulatedCluster
  readonly checker: DataChecker
  readonly #store = new Store()
  readonly #objects = new Map<string, StoreObject>()
  readonly #labels: Labels
  #tasks = 0

  constructor(labels: Labels, spec: ServiceSpec) {
    const random = new SeededRandom(1)
    const profile = { ...drawDataProfile(random), managers: 1, workers: 2, clockOffsetMs: 0, startsOld: false }
    this.cluster = new SimulatedCluster(profile, random)
    this.checker = new DataChecker(this.cluster)
    this.#labels = labels
    this.#store.subscribe((events) => {
      for (const event of events)
        for (const observe of this.cluster.observers) this.cluster.guard(() => observe(event, this.#store))
    })
    const cluster = aCluster()
    this.put(cluster)
    this.put(aService('db', { spec: { Name: 'db', TaskTemplate: this.#template(false), ...spec } }))
    for (const machine of this.cluster.machines) {
      const identity = { nodeId: machine.host, clusterId: cluster.id, certificate: issueCertificate(cluster) }
      machine.files = { ...identity, role: 'worker', raftId: '', joined: false }
      this.put(aNode(machine.host))
    }
  }

  on(host: Host): SimMachine {
    return this.cluster.machineOf(host)!
  }

  put(object: StoreObject): void {
    const version = this.#store.index + 1
    this.#objects.set(object.id, { ...object, meta: { ...object.meta, version } })
    this.#store.restore(version, this.#objects.values())
  }

  drop(id: string): void {
    this.#objects.delete(id)
    this.#store.restore(this.#store.index + 1, this.#objects.values())
  }

  assign(host: Host, given: Partial<Task> = {}, isReader = false): Task {
    const fields = { serviceName: 'db', slot: 1, nodeId: host, spec: this.#template(isReader), ...given }
    const task = aTask(`t${++this.#tasks}`, 'db', { status: statusOf('assigned'), ...fields })
    this.put(task)
    return task
  }

  async start(task: Task): Promise<Task> {
    const { engine } = this.on(task.nodeId as Host)
    engine.start(engine.create(task, {}).containerId)
    await this.pass(2_000)
    return task
  }

  run(host: Host, given: Partial<Task> = {}): Promise<Task> {
    return this.start(this.assign(host, given))
  }

  /** Runs a task for a while, and ends it. */
  async ran(host: Host, given: Partial<Task> = {}): Promise<void> {
    const { id } = await this.run(host, given)
    this.on(host).engine.crash(id, 0)
  }

  pass(durationMs: number): Promise<void> {
    return this.cluster.clock.advance(durationMs)
  }

  /** Returns the notice of a task that starts on the copy. */
  copy(from: Host, to: Host, as = NAME): Partial<Task> {
    const labels = as === NAME ? {} : { [KEPT_LABEL]: NAME }
    this.on(to).volumes.volumes.set(as, { stamp: to, labels, writes: [...contentsAt(this.on(from), NAME)] })
    return this.notice(from)
  }

  notice(from: Host): Partial<Task> {
    const time = formatTime(this.cluster.clock.wallMs())
    return {
      volumeNotice: `runs on a copy 1s old: the volume data on node ${from} was lost, with all writes after ${time}`,
    }
  }

  record(nodeId: Host, given: Partial<Volume> = {}): Volume {
    const slots = [{ service: 'db', serviceId: 'db', slot: 1 }]
    return newVolume('v', { spec: { Name: NAME, Labels: {} }, nodeId, storage: 'plain', slots, ...given })
  }

  setState(host: Host, state: 'ready' | 'down'): void {
    const node = aNode(host)
    const downSince = state === 'down' ? formatTime(this.cluster.clock.wallMs()) : ''
    this.put({ ...node, status: { ...node.status, state }, downSince })
  }

  /** The cluster begins to replace the volume on w2 by its copy on w3. */
  failOver(takenMs = this.cluster.clock.wallMs()): void {
    const copy = { nodeId: 'w3', generation: 1, takenAt: formatTime(takenMs), pauseMs: 0 }
    this.put(this.record('w2'))
    this.put(this.record('w2', { move: { id: 'm', toNodeId: 'w3', cause: 'failover', phase: 'installing', copy } }))
  }

  rewind(): void {
    this.cluster.rewind([])
    this.checker.rewound(this.#store)
  }

  #template(ReadOnly: boolean): Task['spec'] {
    const mount = { Type: 'volume', Source: NAME, Target: '/data', ReadOnly } as const
    return { ContainerSpec: { Mounts: [{ ...mount, VolumeOptions: { Labels: this.#labels } }] } }
  }
}

/** The violation that the checker finds, or `allowed`. */
async function verdict(
  action: (play: Play) => Promise<unknown>,
  labels: Labels = {},
  spec: ServiceSpec = {},
): Promise<string> {
  const play = new Play(labels, spec)
  await action(play).catch((error: unknown) => play.cluster.fail(error))
  await play.pass(2_000)
  return play.cluster.failure?.message ?? 'allowed'
}

t.test('a task starts on the newest data, or says that it does not', async (t) => {
  const afterCopy = (last: (play: Play, notice: Partial<Task>) => Promise<unknown>) =>
    verdict(async (play) => {
      await play.ran('w2')
      const notice = play.copy('w2', 'w3')
      await play.pass(5_000)
      await play.ran('w2')
      await play.pass(5_000)
      await last(play, notice)
    })
  t.equal(await afterCopy((play) => play.run('w2')), 'allowed')
  t.match(await afterCopy((play) => play.run('m1')), /newest data: writer .* an empty data on m1/)
  t.match(await afterCopy((play) => play.run('m1', { serviceName: 'renamed' })), /an empty data on m1/)
  t.match(await afterCopy((play) => play.run('w3')), /an older data on w3/)
  t.match(await afterCopy((play) => play.start(play.assign('m1', {}, true))), /newest data: reader/)
  t.equal(await afterCopy((play, notice) => play.run('w3', notice)), 'allowed')
  t.match(await afterCopy((play) => play.run('w3', play.notice('w2'))), /lacks writes from before its time/)
  const volumeNotice = 'runs without the data of w2/log, on a volume of its own node'
  t.match(
    await afterCopy((play) => play.run('w3', { volumeNotice })),
    /an older data on w3/,
    'a notice about another volume does not count',
  )
  const afterRemoval = (isRefused: boolean) =>
    afterCopy(async (play) => {
      const { refused } = play.checker.removing(play.record('w2'), true)
      if (isRefused) refused?.()
      await play.run('m1')
    })
  t.equal(await afterRemoval(false), 'allowed')
  t.match(await afterRemoval(true), /an empty data on m1/)
})

t.test('a task that is left over on a lost node does not move the claim', async (t) => {
  const found = await verdict(async (play) => {
    const late = play.assign('m1')
    await play.pass(1_000)
    await play.ran('w2')
    await play.start(late)
    await play.run('w2')
  })
  t.equal(found, 'allowed')
})

t.test('a slot keeps its claim while it borrows, and when its node goes', async (t) => {
  const borrowed = (last: Host) =>
    verdict(async (play) => {
      await play.ran('w2')
      await play.ran('w3', { slot: 2 })
      await play.ran('w3', { volumeNotice: 'uses the volume of another replica' })
      await play.run(last)
    })
  t.equal(await borrowed('w2'), 'allowed')
  t.match(await borrowed('w3'), /another data on w3/)
  const retired = (isMoved: boolean) =>
    verdict(async (play) => {
      await play.ran('w2')
      if (isMoved) play.copy('w2', 'w3')
      play.checker.retiring('w2').done?.()
    })
  t.equal(await retired(true), 'allowed')
  t.match(await retired(false), /keeps its claim: w2 is retired/)
})

t.test('a slot whose volume went to another replica keeps the one that it got with a notice', async (t) => {
  const notice = { volumeNotice: 'runs without the data of w2/data, on a volume of its own node' }
  const displaced = ({ heir = 'w2', told = notice as Partial<Task>, last = 'w3', writers = '1', former = 'db' }) =>
    verdict(
      async (play) => {
        await play.ran('w2', { serviceName: former })
        play.put(play.record(heir as Host, { slots: [{ service: 'db', serviceId: 'db', slot: 2 }] }))
        await play.ran('w3', told)
        await play.run(last as Host)
      },
      { [WRITERS_LABEL]: writers },
    )
  t.equal(await displaced({}), 'allowed')
  t.match(await displaced({ last: 'w2' }), /another data on w2/)
  t.match(await displaced({ told: {} }), /an empty data on w3/)
  t.match(await displaced({ told: { volumeNotice: 'runs without its own data' } }), /another data on w3/)
  t.match(await displaced({ heir: 'm1' }), /another data on w3/)
  t.equal(await displaced({ writers: '', former: 'old' }), 'allowed')
  t.match(await displaced({ writers: '' }), /another data on w3/)
})

t.test('a service that is renamed and renamed back has its former slots again', async (t) => {
  const renamedBack = (isGivenUp: boolean, first: Host) =>
    verdict(async (play) => {
      await play.ran('w2', { serviceName: 'a', desiredState: 'shutdown' })
      await play.pass(10_000)
      await play.ran('w3', { serviceName: 'a', desiredState: 'shutdown', slot: 2 })
      if (isGivenUp) play.checker.removing(play.record('w3', { slots: [] }), true)
      await play.ran('w2', { serviceName: 'b', desiredState: 'shutdown', slot: 2 })
      await play.ran(first, { serviceName: 'a' })
      await play.ran('w3', { serviceName: 'a', slot: 2 })
    })
  t.equal(await renamedBack(false, 'w2'), 'allowed')
  t.equal(await renamedBack(true, 'w2'), 'allowed')
  t.match(await renamedBack(false, 'm1'), /an empty data on m1/)
})

t.test('a renamed service may inherit data that a removed service of its name has written last', async (t) => {
  const inherits = (serviceId: string) =>
    verdict(async (play) => {
      await play.ran('w3', { serviceName: 'b', serviceId, slot: 3 })
      await play.ran('w2', { serviceName: 'a', slot: 2 })
      await play.run('w3', { serviceName: 'b', slot: 2 })
    })
  t.equal(await inherits('removed'), 'allowed')
  t.match(await inherits('db'), /another data on w3/)
})

t.test('a replica that began beside another service keeps its own volume when that service goes', async (t) => {
  const afterRemoval = (last: Host) =>
    verdict(async (play) => {
      await play.ran('w2', { slot: 2 })
      await play.ran('w3', { serviceName: 'other', slot: 2 })
      play.drop('db')
      await play.run(last, { serviceName: 'other', slot: 2 })
    })
  t.equal(await afterRemoval('w3'), 'allowed')
  t.match(await afterRemoval('m1'), /an empty data on m1/)
})

t.test('a reader does not start on an empty volume because a writer once was assigned there', async (t) => {
  const found = await verdict(async (play) => {
    await play.ran('w2')
    play.assign('w3', { slot: 2 })
    await play.pass(60_000)
    await play.start(play.assign('w3', {}, true))
  })
  t.match(found, /newest data: reader/)
})

t.test(
  'a running reader has to follow the writer, also with a volume of its own, unless its constraints hold it',
  async (t) => {
    const complaints = async (own: readonly MountSpec[] = [], Constraints: readonly string[] = []) => {
      const play = new Play({}, {})
      const Mounts = [{ Type: 'volume', Source: NAME, Target: '/data', ReadOnly: true } as const, ...own]
      await play.run('w3', { serviceName: 'reader', spec: { ContainerSpec: { Mounts }, Placement: { Constraints } } })
      await play.run('w2')
      return play.checker.complaints()
    }
    const stray = ['reader.1 on w3 reads an empty data, which is written elsewhere']
    t.same(await complaints(), stray)
    t.same(await complaints([{ Type: 'volume', Source: 'notes', Target: '/notes' }]), stray)
    t.same(await complaints([], ['node.id==w3']), [])
  },
)

t.test('a scale down keeps the oldest data, unless the operator has given it up', async (t) => {
  const complaints = async (before: (play: Play) => unknown) => {
    const play = new Play({}, { Mode: { Replicated: { Replicas: 1 } } })
    await play.ran('w2')
    before(play)
    await play.pass(10_000)
    await play.run('w3', { slot: 2 })
    await play.ran('w2')
    return play.checker.complaints()
  }
  const wrong = ["db.2 on w3 is the only replica, and does not have the first one's data"]
  const remove = (play: Play) => play.checker.removing(play.record('w2'), true)
  t.same(await complaints(() => {}), wrong)
  t.same(await complaints(remove), [])
  t.same(await complaints((play) => remove(play).refused?.()), wrong)
})

t.test('after a restore, only data on a node of the cluster counts', async (t) => {
  const restored = (action: (play: Play) => void) =>
    verdict(async (play) => {
      await play.ran('w2')
      play.rewind()
      action(play)
      await play.run('w3')
    })
  t.match(await restored(() => {}), /an empty data on w3/)
  t.equal(await restored((play) => play.drop('w2')), 'allowed')
  t.equal(await restored((play) => play.on('w2').replace()), 'allowed')
})

t.test('a replica that starts on unrelated data after a restore takes no other claim along', async (t) => {
  const found = await verdict(async (play) => {
    await play.ran('w3', { slot: 3 })
    await play.ran('w2')
    await play.ran('w2', { slot: 2 })
    play.drop('w2')
    play.rewind()
    await play.ran('w3', { slot: 2 })
    await play.run('w2')
  })
  t.equal(found, 'allowed')
})

t.test('diverged data has to be named, and then waits for a choice', async (t) => {
  const diverged = (last: (play: Play) => Promise<unknown>) =>
    verdict(async (play) => {
      await play.ran('w2')
      play.copy('w2', 'w3')
      await play.ran('w2')
      play.drop('w2')
      play.rewind()
      await play.pass(120_000)
      await play.ran('w3')
      t.same(play.checker.complaints(), ['volume check does not name the diverged w2/data'])
      play.checker.checked(['run `swarmctl volume use w2/data` or `swarmctl volume use w3/data`'])
      t.same(play.checker.complaints(), [])
      await play.pass(1_000)
      await last(play)
    })
  const chosen = (start: Host) =>
    diverged(async (play) => {
      play.put(aNode('w2'))
      play.checker.choosing(play.record('w2')).done?.()
      await play.run(start)
    })
  t.match(await diverged((play) => play.run('w3')), /waits for a choice/)
  t.equal(await chosen('w2'), 'allowed')
  t.match(await chosen('w3'), /newest data/)
})

t.test('writers overlap only on request', async (t) => {
  const startFirst = { UpdateConfig: { Order: 'start-first' } } as const
  const second = (given: Partial<Task>) => async (play: Play) => {
    await play.run('w2')
    await play.run('w2', given)
  }
  t.equal(await verdict(second({ slot: 2 })), 'allowed')
  t.match(await verdict(second({})), /one writer/)
  t.equal(await verdict(second({}), {}, startFirst), 'allowed')
  t.match(await verdict(second({}), { [WRITERS_LABEL]: '1' }, startFirst), /one writer/)
  const afterScaling = async (play: Play): Promise<void> => {
    play.put({ ...(await play.run('w2')), desiredState: 'remove' })
    await play.pass(100)
    await play.run('w2')
  }
  t.match(await verdict(afterScaling, {}, startFirst), /one writer/)
})

t.test('only `volume rm` deletes the last disk with a write', async (t) => {
  const deleted = (before: (play: Play) => unknown) =>
    verdict(async (play) => {
      await play.ran('w2')
      await before(play)
      await play.pass(1_000)
      play.on('w2').volumes.volumes.delete(NAME)
    })
  const outdated = async (play: Play): Promise<void> => {
    play.copy('w2', 'w3', 'data.moved')
    await play.ran('w2')
  }
  t.match(await deleted(() => {}), /never deleted: data on w2 is gone/)
  t.equal(await deleted((play) => play.copy('w2', 'w3')), 'allowed')
  t.match(await deleted(outdated), /never deleted/)
  t.equal(await deleted((play) => play.checker.removing(play.record('w2'), true)), 'allowed')
  t.match(await deleted((play) => play.checker.removing(play.record('w2'), false)), /never deleted/)
})

t.test('an automatic recovery waits, and takes no copy that is too old', async (t) => {
  const afterReturn = (upMs: number) => async (play: Play) => {
    play.setState('w2', 'down')
    play.setState('w3', 'down')
    await play.pass(60_000)
    play.setState('w3', 'ready')
    await play.pass(upMs)
    play.failOver()
  }
  const waits = { Labels: { [WAIT_LABEL]: '30s' } }
  t.match(await verdict(afterReturn(1_000), {}, waits), /takes over \d+ ms after w3 has returned/)
  t.equal(await verdict(afterReturn(30_000), {}, waits), 'allowed')
  const aged = async (play: Play): Promise<void> => {
    const takenMs = play.cluster.clock.wallMs()
    await play.run('w2')
    await play.pass(40_000)
    play.setState('w2', 'down')
    play.failOver(takenMs)
  }
  t.match(await verdict(aged, { [MAX_AGE_LABEL]: '30s' }), /older than/)
  t.equal(await verdict(aged, { [MAX_AGE_LABEL]: '1m' }), 'allowed')
})

t.test('a fenced holder has stopped before its copy runs', async (t) => {
  const cutOff = async (play: Play): Promise<void> => {
    // The holder's swarmd runs, and reaches nobody.
    play.on('w2').start()
    await play.run('w2')
    const notice = play.copy('w2', 'w3')
    await play.pass(60_000)
    play.failOver()
    await play.run('w3', notice)
  }
  t.equal(await verdict(cutOff), 'allowed')
  t.match(await verdict(cutOff, { [FENCE_LABEL]: 'true' }), /write to the fenced data/)
})
