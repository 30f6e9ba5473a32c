// Plays a folder case whose data is carried between Compose's folder and a volume. It sends the requests of `up`, and keeps its own list of
// writes, because the ledger knows data by one name.

import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Task } from '../../../src/api/objects.ts'
import type { MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import type { CarryPlanJson, CarryRequest } from '../../../src/api/volumes/carry.ts'
import { startService, stopService } from '../../../src/manager/control/services/stop-service.ts'
import { carryData, planCarries } from '../../../src/manager/control/stacks/carry-data.ts'
import { moveVolume } from '../../../src/manager/control/volumes/volumes.ts'
import { foldersOfStack } from '../../../src/manager/tasks/compose-folders.ts'
import type { Write } from '../machine/simulated-volumes.ts'
import type { CaseNode } from './case-node.ts'
import type { CarryStep } from './folder-case.ts'
import type { FolderGuard } from './folder-guard.ts'
import { has } from './folder-ledger.ts'
import { companySpec, mainSpec, OF_UP } from './folder-specs.ts'
import { deploy } from './folder-steps.ts'
import type { FolderWorld } from './folder-world.ts'

const VOLUME = 'shop_dir-data'
const Labels = { [STACK_LABEL]: 'shop' } as const
const CUT_MS = 40_000
const QUIET: CarryStep = { before: 'nothing', during: 'nothing', seconds: 0 }

export class FolderCarry {
  readonly #world: FolderWorld
  /** the node on which Compose has run */
  readonly #home: CaseNode
  readonly #guard: FolderGuard
  readonly #writes: Write[] = []
  /** the side that the last answered carry has left; undefined while a request may have changed that */
  #outdated: string | undefined

  constructor(world: FolderWorld, guard: FolderGuard) {
    this.#world = world
    this.#guard = guard
    this.#home = world.cluster.nodes.at(-1)!
    guard.lacksData = () => this.#writes.some((write) => !has(this.#home.folders.at(world.source), write))
    for (const node of world.cluster.nodes) {
      node.volumes.onStart = (task) => this.#starts(node, task)
      node.volumes.onWrite = (_, write) => this.#writes.push(write)
      node.volumes.onFolder = () => {}
    }
  }

  async play(): Promise<void> {
    const world = this.#world
    for (const step of world.given.carries ?? []) {
      world.trace(`STEP ${JSON.stringify(step)}`)
      await this.#prepare(step)
      await this.#up(!this.#isInVolume, step)
      await this.#work()
      await this.#repair()
      if (world.failure) return
    }
    const refusal = await this.#up(!this.#isInVolume, QUIET)
    await this.#work()
    await this.#work()
    const running = world.cluster.nodes.flatMap(({ volumes }) => [...volumes.running.values()])
    const idle = this.#specs(false).find(({ Name }) => !running.some(({ serviceName }) => serviceName === Name))
    if (refusal || idle) world.breach('carry-ends', refusal || `${idle?.Name} does not run`)
    await this.#guard.leave()
  }

  /** What `up` reads from the stack's record. */
  get #isInVolume(): boolean {
    return foldersOfStack(this.#world.cluster.store, 'shop')[0]!.IsInVolume
  }

  #starts(node: CaseNode, task: Task): void {
    for (const { name } of dataMounts(task)) {
      const found = node.volumes.contentsOf(name)
      const lacking = this.#writes.filter((write) => !has(found, write)).length
      const what = `${task.serviceName}.${task.slot} starts on ${node.name} with ${name}`
      if (name === this.#outdated) this.#world.breach('carry-keeps-writes', `${what}, which the data has left`)
      if (lacking > 0) this.#world.breach('carry-keeps-writes', `${what}, which lacks ${lacking} writes`)
    }
  }

  async #prepare({ before }: CarryStep): Promise<void> {
    const world = this.#world
    if (before === 'drain') await world.updateNode(this.#home.name, { Availability: 'drain' })
    if (before === 'roll back') await this.#deploy(!this.#isInVolume)
    if (before.startsWith('down')) await this.#guard.down()
    await this.#work()
    if (before === 'drain') await world.updateNode(this.#home.name, { Availability: 'active' })
    if (!before.endsWith('lose the disk')) return
    this.#home.powerOff()
    await world.clock.advance(5_000)
    this.#home.folders.unmount()
    this.#home.powerOn()
    await world.settle()
  }

  /** Resolves with the refusal; empty if the services have their new specs. */
  async #up(IsToVolume: boolean, step: CarryStep): Promise<string> {
    const world = this.#world
    const { cluster, source: Path } = world
    const Services = this.#specs(false).map(({ Name = '' }) => Name)
    const Writers = Services.filter((name) => name !== 'shop_reader')
    const sides = { Name: './data', Path, NodeID: this.#home.name, IsFile: false, Volume: VOLUME, IsToVolume }
    const request = { Carries: [{ ...sides, Labels, Writers, KeepsFolder: false, LeavesVolume: false }], Services }
    if (cluster.store.servicesOfStack('shop').length === 0) await this.#guard.up()
    let plans: readonly CarryPlanJson[] = []
    const unplanned = await world.command(`up: plan ${IsToVolume ? 'data' : 'folder'}`, async () => {
      plans = await planCarries(cluster.maintenance(), 'shop', request)
    })
    if (unplanned) return unplanned
    for (const { MovesFirst, NodeID } of plans) {
      if (!MovesFirst) continue
      await world.command('up: move', () => moveVolume(cluster.maintenance(), MovesFirst, NodeID))
      await this.#work()
    }
    await this.#forServices('stop', stopService)
    await world.settle()
    const refusal = await this.#carry(request, step)
    if (!refusal) this.#outdated = IsToVolume ? Path : VOLUME
    if (!refusal && step.during !== 'kill up') await this.#deploy(IsToVolume)
    await this.#forServices('start', startService)
    return refusal
  }

  /** Resolves with the refusal. A request that an election leaves without an answer counts as refused. */
  async #carry(request: CarryRequest, { during, seconds }: CarryStep): Promise<string> {
    const world = this.#world
    const client = new AbortController()
    let refusal = 'no answer'
    this.#outdated = undefined
    world.trace('$ up: carry')
    carryData({ ...world.cluster.maintenance(), signal: client.signal }, 'shop', request).then(
      () => {
        refusal = ''
      },
      (error: unknown) => {
        refusal = String(error)
      },
    )
    await world.clock.advance(seconds * 1_000)
    if (during === 'kill up') client.abort()
    await this.#disturb(during)
    await this.#work()
    await this.#work()
    client.abort()
    world.trace(refusal ? `refused: ${refusal}` : 'carried')
    return refusal
  }

  async #disturb(fault: CarryStep['during']): Promise<void> {
    const { cluster, clock } = this.#world
    const home = this.#home
    if (fault === 'election') await clock.wait(cluster.elect(), CUT_MS)
    if (fault === 'cut') await clock.wait(cluster.cut([home.name], CUT_MS), 2 * CUT_MS)
    if (fault === 'start') await this.#forServices('start', startService)
    if (fault === 'reboot') {
      home.powerOff()
      await clock.advance(5_000)
      home.powerOn()
    }
    if (fault === 'restart swarmd') {
      home.killSwarmd()
      await clock.advance(1_000)
      home.startSwarmd()
    }
  }

  async #repair(): Promise<void> {
    this.#home.folders.mount()
    await this.#work()
  }

  async #work(): Promise<void> {
    await this.#world.settle()
    for (const { volumes } of this.#world.cluster.nodes) volumes.work()
  }

  async #deploy(isOnVolume: boolean): Promise<void> {
    const world = this.#world
    for (const spec of this.#specs(isOnVolume))
      if (world.cluster.store.byName('service', spec.Name!))
        await world.updateService('mounts', (own) => ({ ...own, ...spec }), spec.Name)
      else await deploy(world, spec)
  }

  async #forServices(verb: string, change: typeof stopService | typeof startService): Promise<void> {
    const world = this.#world
    for (const { id, spec } of world.cluster.store.servicesOfStack('shop'))
      await world.command(`service ${verb} ${spec.Name}`, () => change(world.cluster.request(), id))
  }

  #specs(isOnVolume: boolean): readonly ServiceSpec[] {
    const { given, main } = this.#world
    const specs = [mainSpec(given, main), companySpec(given) ?? []]
      .flat()
      .map((spec) => ({ ...spec, Labels: { ...spec.Labels, ...OF_UP } }))
    return isOnVolume ? specs.map(onVolume) : specs
  }
}

function onVolume({ TaskTemplate: task, ...spec }: ServiceSpec): ServiceSpec {
  const Mounts = (task?.ContainerSpec?.Mounts ?? []).map(
    ({ BindOptions: _, ...mount }): MountSpec => ({
      ...mount,
      Type: 'volume',
      Source: VOLUME,
      VolumeOptions: { Labels },
    }),
  )
  return { ...spec, TaskTemplate: { ...task, ContainerSpec: { ...task?.ContainerSpec, Mounts } } }
}
