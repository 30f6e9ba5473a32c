// A whole simulated cluster: production's managers and workers on simulated machines, network and time, with users and faults, all from
// one seed. A phase without faults is followed by one with faults. Then all faults end, and the cluster has to converge.

import { SeededRandom } from '../../src/lib/random.ts'
import { AvailabilityWatch } from './checks/cluster-availability.ts'
import { CauseWatch } from './checks/cluster-causes.ts'
import { Client } from './checks/cluster-client.ts'
import { complaints } from './checks/cluster-convergence.ts'
import { ExternalWatch } from './checks/cluster-external.ts'
import { HoldWatch } from './checks/cluster-holds.ts'
import { HookWatch } from './checks/cluster-hooks.ts'
import { KillWatch } from './checks/cluster-kills.ts'
import { StartingTasksWatch } from './checks/cluster-names.ts'
import { checkProblems, ProblemWatch } from './checks/cluster-problems.ts'
import { WaitReasons } from './checks/cluster-wait-reasons.ts'
import { Waits } from './checks/cluster-waits.ts'
import { renumberMachine } from './cluster/cluster-addresses.ts'
import { DataPlaneWatch } from './cluster/cluster-data-plane.ts'
import { requireSafeStep, watchPublicCluster } from './cluster/cluster-encryption.ts'
import type { SimMachine } from './cluster/cluster-machine.ts'
import { type ClusterProfile, drawClusterProfile } from './cluster/cluster-profile.ts'
import { type Marks, SimulatedCluster } from './cluster/simulated-cluster.ts'
import { BackupOperator } from './data/backup-operator.ts'
import { CopyOperator } from './data/copy-operator.ts'
import { DataAdvice } from './data/data-advice.ts'
import { DataChecker } from './data/data-checker.ts'
import { DataCommands } from './data/data-commands.ts'
import { DataOperator } from './data/data-operator.ts'
import { checkWaysBack } from './data/data-ways.ts'
import { WrongClocks } from './faults/cluster-clocks.ts'
import { cutAllButOneManager, cutLeader, cutMostWorkers, cutWorkersInTurn } from './faults/cluster-cuts.ts'
import { WorkerDamage } from './faults/cluster-damage.ts'
import { loseMajority, rejoinStranded, resetEstranged } from './faults/cluster-disaster.ts'
import { ClusterFaults } from './faults/cluster-faults.ts'
import { PowerCuts } from './faults/cluster-power-cuts.ts'
import { rebootWorker } from './faults/cluster-reboot.ts'
import { Rewinds } from './faults/cluster-rewinds.ts'
import { SetBacks } from './faults/cluster-set-backs.ts'
import { stallLeader, stallWorker } from './faults/cluster-stall.ts'
import { playScenario } from './scenarios/cluster-scenarios.ts'
import { drawDisruption } from './users/cluster-disruptions.ts'
import { admit, type Formation, formCluster } from './users/cluster-formation.ts'
import { type Operation, Operator, type OperatorContext } from './users/cluster-operator.ts'
import { PlainContainerOperator } from './users/cluster-plain-containers.ts'
import { RbacUsers } from './users/cluster-rbac.ts'
import { Pipelines } from './users/cluster-releases.ts'
import { Requests } from './users/cluster-requests.ts'
import { ClusterViolation, stackOf } from './world/cluster-violation.ts'

export interface ClusterSimulationOptions {
  readonly seed: number
  /** `drawClusterProfile` by default */
  readonly drawProfile?: (random: SeededRandom) => ClusterProfile
  /** replaces values that the seed would choose */
  readonly profile?: Partial<ClusterProfile>
  readonly onTrace?: (line: string) => void
}

export interface ClusterSimulationResult {
  /** digest of all events; two runs of one seed have the same */
  readonly digest: string
  readonly failure: Error | undefined
  /** the end of the log */
  readonly lastEvents: readonly string[]
  readonly virtualMs: number
  readonly entries: number
  readonly operations: number
  readonly acknowledged: number
  readonly machines: number
  readonly marks: Marks
  /** time from the end of the faults until the cluster has converged */
  readonly convergedMs: number
}

/** Time limit for the convergence. */
const CONVERGENCE_MS = 600_000
/** … after which this many checks must succeed. */
const STABLE_LOOKS = 10
const LOOK_MS = 1_000
const AVAILABILITY_LOOK_MS = 100
/** longer than the monitor periods, at whose end a command may exit */
const AT_REST_MS = 10_000
/** Mean time between two drains, failures of the registry, or their ends. */
const DISRUPTION_MS = 10_000
/** Mean time between two commands to the machines themselves. */
const MACHINE_COMMAND_MS = 2_000

export function simulateCluster(options: ClusterSimulationOptions): Promise<ClusterSimulationResult> {
  return new ClusterSimulation(options).run()
}

class ClusterSimulation {
  readonly #cluster: SimulatedCluster
  readonly #requests: Requests
  readonly #random: SeededRandom
  readonly #formation: Formation
  readonly #client: Client
  readonly #clientRandom: SeededRandom
  readonly #availability: AvailabilityWatch
  readonly #waits: Waits
  readonly #reasons: WaitReasons
  readonly #holds: HoldWatch
  readonly #problems: ProblemWatch
  readonly #operator: Operator
  readonly #faults: ClusterFaults
  readonly #rewinds: Rewinds
  readonly #checker: DataChecker
  readonly #dataOperator: DataOperator
  readonly #advice: DataAdvice
  readonly #machineRandom: SeededRandom
  readonly #plainContainers: PlainContainerOperator
  readonly #starting: StartingTasksWatch
  readonly #rbacRandom: SeededRandom
  readonly #damage: WorkerDamage | undefined
  readonly #setBacks: SetBacks | undefined
  readonly #rbacUsers: RbacUsers | undefined
  readonly #pipelines: Pipelines | undefined
  readonly #backups: BackupOperator | undefined
  readonly #copies: CopyOperator | undefined
  readonly #clocks: WrongClocks | undefined
  readonly #powerCuts: PowerCuts | undefined
  #phase: 'forming' | 'calm' | 'stall' | 'storm' | 'healed' = 'forming'
  #openFirewall: () => void = () => {}
  #lateMs = 0
  #changedMs = 0
  #convergedMs = 0

  constructor({ seed, drawProfile = drawClusterProfile, profile: given, onTrace }: ClusterSimulationOptions) {
    const random = new SeededRandom(seed)
    const profile = { ...drawProfile(random), ...given }
    const cluster = new SimulatedCluster(profile, random, onTrace)
    const { clock, network, machines } = cluster
    const requests = new Requests(cluster, random.fork())
    this.#cluster = cluster
    this.#client = new Client(cluster, () => this.#phase === 'calm')
    this.#availability = new AvailabilityWatch(cluster, this.#client)
    this.#waits = new Waits(cluster, this.#client)
    this.#reasons = new WaitReasons(cluster)
    this.#holds = new HoldWatch(cluster, this.#client)
    this.#problems = new ProblemWatch(this.#client)
    this.#requests = requests
    this.#random = random.fork()
    this.#formation = { cluster, requests, random: random.fork() }
    this.#operator = new Operator(random.fork(), profile, cluster.registry)
    const trace = (host: string, what: string): void => cluster.trace(host, what)
    this.#faults = new ClusterFaults({ clock, random: random.fork(), profile, network, machines, trace })
    this.#rewinds = new Rewinds(cluster, random.fork(), (view) => this.#checker.rewound(view))
    this.#watchDataPlanes()
    this.#checker = new DataChecker(cluster)
    const commands = new DataCommands(cluster, this.#checker)
    this.#dataOperator = new DataOperator({ cluster, commands, rewinds: this.#rewinds, random: random.fork() })
    this.#advice = new DataAdvice({ ...this.#formation, commands })
    this.#machineRandom = random.fork()
    this.#plainContainers = new PlainContainerOperator(cluster, requests, random.fork())
    this.#starting = new StartingTasksWatch(cluster)
    if (profile.hasHooks) new HookWatch(cluster).begin()
    if (profile.hasCauses) new CauseWatch(cluster).begin()
    if (profile.movesOut) new ExternalWatch(cluster, this.#client).begin()
    new KillWatch(cluster).begin(profile.hasCauses === true)
    this.#rbacRandom = random.fork()
    if (Number.isFinite(profile.rbacEveryMs)) this.#rbacUsers = new RbacUsers(cluster, requests, random.fork())
    if (profile.releaseEveryMs) this.#pipelines = new Pipelines(cluster, requests, this.#client, random.fork())
    this.#clientRandom = random.fork()
    if (profile.setsClocks) this.#clocks = new WrongClocks(cluster, random.fork())
    if (profile.damagesWorkers) this.#damage = new WorkerDamage(cluster, random.fork())
    if (profile.setsBack) this.#setBacks = new SetBacks(cluster, random.fork())
    if (profile.resumes) this.#powerCuts = new PowerCuts({ ...this.#formation, random: random.fork() })
    const isCalm = (): boolean => this.#phase !== 'storm'
    if (profile.backupEveryMs)
      this.#backups = new BackupOperator({ ...this.#formation, commands, isCalm, random: random.fork() })
    if (profile.copiesStack) {
      const isUndisturbed = (): boolean => this.#phase === 'calm'
      this.#copies = new CopyOperator({ ...this.#formation, commands, isCalm: isUndisturbed, random: random.fork() })
    }
    cluster.observers.add((event, view) => {
      this.#changedMs = clock.nowMs()
      if (profile.hasClient) this.#availability.observe(event, view)
      const kind = event.new?.kind
      if (kind === 'volume' || kind === 'node') checkWaysBack(view)
    })
  }

  async run(): Promise<ClusterSimulationResult> {
    const cluster = this.#cluster
    const unhandled = (error: unknown) =>
      cluster.fail(new ClusterViolation('nothing fails unseen', `unhandled: ${stackOf(error)}`))
    process.on('unhandledRejection', unhandled)
    process.on('uncaughtException', unhandled)
    try {
      await formCluster(this.#formation)
      await this.#calm()
      await this.#storm()
      await this.#converge()
      await this.#clocks?.mislead()
      if (this.#clocks) await this.#converge()
    } catch (error) {
      cluster.fail(error)
    } finally {
      // Machines that continue to run would disturb the next simulation.
      this.#phase = 'healed'
      for (const machine of [...cluster.machines, ...cluster.clones]) machine.powerOff()
      await cluster.clock.advance(100)
      process.off('unhandledRejection', unhandled)
      process.off('uncaughtException', unhandled)
    }
    const { transcript, failure, marks } = cluster
    return {
      digest: transcript.digest(),
      failure,
      lastEvents: failure ? transcript.end(60) : [],
      virtualMs: Math.round(cluster.clock.nowMs()),
      entries: cluster.checkers.highestIndex,
      operations: this.#requests.made,
      acknowledged: this.#requests.acknowledged,
      machines: cluster.machines.length,
      marks,
      convergedMs: this.#convergedMs,
    }
  }

  async #calm(): Promise<void> {
    const cluster = this.#cluster
    const {
      calmMs,
      stallsLeader,
      rebootsWorker,
      volumeOperationShare,
      rbacEveryMs,
      releaseEveryMs = 0,
      backupEveryMs = 0,
    } = cluster.profile
    const isOnlyData = volumeOperationShare === 1
    this.#phase = 'calm'
    if (!this.#rbacUsers) this.#lookLater(1)
    if (cluster.profile.hasClient) {
      await this.#playScenario()
      this.#disruptLater()
    }
    this.#lateMs = cluster.clock.nowMs() + calmMs / 3
    if (this.#copies) await this.#copies.begin()
    if (this.#copies) this.#letAskLater(this.#copies, cluster.profile.operationEveryMs)
    else this.#operateLater(0)
    if (!isOnlyData) this.#commandMachineLater()
    if (this.#rbacUsers) this.#letAskLater(this.#rbacUsers, rbacEveryMs)
    else if (this.#pipelines) this.#letAskLater(this.#pipelines, releaseEveryMs)
    if (this.#backups) this.#letAskLater(this.#backups, backupEveryMs)
    await cluster.advance(calmMs)
    this.#phase = 'stall'
    this.#availability.forget()
    cluster.registry.isDown = false
    if (stallsLeader) {
      await stallLeader(cluster, this.#random)
      await stallWorker(cluster, this.#random)
    }
    if (cluster.profile.cutsCables) {
      await cutWorkersInTurn(this.#formation, this.#random)
      await cutAllButOneManager(cluster, this.#random)
      await cutLeader(cluster)
      await cutMostWorkers(cluster, this.#random)
    }
    if (rebootsWorker) await rebootWorker(cluster, this.#random)
    if (!isOnlyData && this.#machineRandom.float() < 0.5) await renumberMachine(cluster, this.#machineRandom)
    await this.#powerCuts?.cutCalmly()
  }

  async #storm(): Promise<void> {
    const cluster = this.#cluster
    const { stormMs, rewinds, losesMajority } = cluster.profile
    const view = cluster.leader()?.manager?.store
    if (view) this.#rewinds.backUp(view)
    this.#openFirewall()
    this.#phase = 'storm'
    cluster.trace('', 'faults begin')
    this.#faults.begin()
    this.#clocks?.begin()
    this.#damage?.begin(() => this.#phase === 'storm')
    this.#setBacks?.begin(() => this.#phase === 'storm')
    this.#powerCuts?.begin(() => this.#phase === 'storm')
    for (let left = rewinds; left >= 0; left--) {
      await cluster.advance(stormMs / (rewinds + 1))
      const backups = left > 0 && this.#backups && this.#rbacRandom.float() < 0.6 ? this.#backups : undefined
      if (backups?.recoveredState()) await this.#rewinds.recover(() => backups.recoveredState()!)
      else if (left > 0) await this.#rewinds.rewind()
    }
    const heal = (): void => {
      this.#phase = 'healed'
      cluster.trace('', 'everything is healed')
      cluster.registry.isDown = false
      this.#faults.heal()
      this.#clocks?.heal()
      this.#setBacks?.heal()
    }
    if (!losesMajority) return heal()
    await loseMajority({ ...this.#formation, heal, onRewound: (first) => this.#checker.rewound(first) })
  }

  async #converge(): Promise<void> {
    const cluster = this.#cluster
    const { clock, machines, checkers } = cluster
    const startMs = clock.nowMs()
    const orphans = new Set<string>()
    let wellSinceMs = startMs
    for (let looks = 0; looks < STABLE_LOOKS; ) {
      await cluster.advance(LOOK_MS)
      resetEstranged(cluster)
      rejoinStranded(cluster)
      const open = [
        ...(cluster.profile.volumeOperationShare > 0 ? this.#advice.follow() : []),
        ...complaints(machines, orphans),
        ...this.#checker.complaints(),
        ...this.#plainContainers.complaints(),
        ...(this.#rbacUsers?.watch.complaints() ?? []),
        ...(this.#pipelines?.watch.complaints() ?? []),
        ...(this.#pipelines?.objects.complaints() ?? []),
        ...(this.#pipelines?.oneOffs.complaints() ?? []),
        ...(this.#powerCuts?.complaints() ?? []),
        ...(this.#copies?.follow() ?? []),
        ...this.#requests.hanging(),
      ]
      open.push(...(this.#backups?.follow(open.length === 0) ?? []))
      if (open.length === 0) {
        if (looks++ === 0) wellSinceMs = clock.nowMs()
        continue
      }
      looks = 0
      if (clock.nowMs() - startMs > CONVERGENCE_MS)
        throw new ClusterViolation('convergence', open.slice(0, 12).join('; '))
    }
    this.#convergedMs = Math.round(wellSinceMs - startMs)
    for (const { manager } of machines) if (manager) checkers.finish(manager.store)
    for (const { manager } of machines) if (manager?.isLeader) checkProblems(manager, clock.wallMs())
  }

  #watchDataPlanes(): void {
    const cluster = this.#cluster
    const { machines, clock } = cluster
    const watch = new DataPlaneWatch()
    this.#openFirewall = watchPublicCluster(cluster)
    // After a rewind, managers do not know tasks of lost entries until their nodes return.
    cluster.observers.add((event) => {
      if (cluster.rewinds === 0) watch.observe(event, machines, clock.nowMs())
      if (cluster.rewinds === 0) requireSafeStep(event, machines)
    })
    cluster.onStopSignal = (taskId) => {
      const store = cluster.leader()?.manager?.store
      if (this.#phase === 'calm' && store) watch.stopSignal(taskId, store, machines, clock.nowMs())
    }
  }

  #lookLater(number: number): void {
    const cluster = this.#cluster
    cluster.clock.setTimer(AVAILABILITY_LOOK_MS, () => {
      if (this.#phase === 'storm' || this.#phase === 'healed') return
      if (this.#phase === 'calm') cluster.guard(() => this.#look(number))
      this.#lookLater(number + 1)
    })
  }

  #look(number: number): void {
    const { profile, clock } = this.#cluster
    const leader = this.#cluster.leader()?.manager
    if (!leader) return
    // Pipelines do not say which services they are about to change, so no number of replicas is known to be the lowest.
    // A fill stops the tasks of its copy.
    if (!this.#pipelines && !this.#copies) this.#availability.look(leader.store)
    if (!this.#pipelines) this.#starting.look(leader.store)
    if (number % 10 === 0) this.#reasons.look(leader.store)
    if (!profile.hasClient) return
    this.#client.look()
    this.#holds.look(leader.store)
    // These two are costly, and see little that is new while the store is at rest.
    const slowdown = clock.nowMs() - this.#changedMs > AT_REST_MS ? 10 : 1
    if (number % (2 * slowdown) === 0) this.#waits.look(leader.store)
    if (number % (10 * slowdown) === 0) this.#problems.look(leader, clock.wallMs())
  }

  #playScenario(): Promise<void> {
    return playScenario({
      cluster: this.#cluster,
      client: this.#client,
      waits: this.#waits,
      pipelines: this.#pipelines,
      random: this.#clientRandom,
      ask: (leader, operation) => this.#ask(leader, operation),
      setCalm: (isCalm) => {
        this.#phase = isCalm ? 'calm' : 'stall'
      },
    })
  }

  #disruptLater(): void {
    const cluster = this.#cluster
    cluster.clock.setTimer(2 * DISRUPTION_MS * this.#clientRandom.float(), () => {
      if (this.#phase === 'healed') return
      const leader = this.#phase === 'stall' ? undefined : cluster.leader()
      if (leader) void this.#ask(leader, drawDisruption(cluster, leader.manager!.store, this.#clientRandom))
      this.#disruptLater()
    })
  }

  /** Plain containers come and go at any time. While faults last, workers also get new addresses. */
  #commandMachineLater(): void {
    const cluster = this.#cluster
    const random = this.#machineRandom
    cluster.clock.setTimer(2 * MACHINE_COMMAND_MS * random.float(), () => {
      if (this.#phase === 'healed') return
      const machine = cluster.machines[random.below(cluster.machines.length)]!
      const mayRenumber = this.#phase === 'storm' && machine.files?.role === 'worker' && !machine.busy
      if (mayRenumber && random.float() < 0.15) {
        cluster.trace(machine.host, 'gets a new address')
        void machine.renumber()
      } else this.#plainContainers.operate()
      this.#commandMachineLater()
    })
  }

  #letAskLater(users: RbacUsers | Pipelines | BackupOperator | CopyOperator, meanMs: number): void {
    this.#cluster.clock.setTimer(2 * meanMs * this.#rbacRandom.float(), () => {
      if (this.#phase === 'healed') return
      users.operate()
      this.#letAskLater(users, meanMs)
    })
  }

  #operateLater(meanMs: number): void {
    const { clock, profile } = this.#cluster
    clock.setTimer(-Math.log(1 - this.#random.float()) * meanMs, () => {
      if (this.#phase === 'healed') return
      if (this.#phase !== 'stall') this.#operate()
      this.#operateLater(profile.operationEveryMs)
    })
  }

  #operate(): void {
    const { machines, clock, profile } = this.#cluster
    // Sometimes users ask a former leader that does not know of its loss yet.
    const leaders = machines.filter(({ manager, isStalled }) => manager?.isLeader && !isStalled)
    const leader = leaders[this.#random.below(leaders.length)]
    if (!leader) return
    const mayJoin = (this.#phase !== 'calm' || clock.nowMs() > this.#lateMs) && this.#random.float() < profile.joinShare
    const idle = mayJoin ? machines.find(({ on, files }) => on && !files) : undefined
    if (idle) {
      void this.#requests.track(leader, `${idle.host} joins anew`, () => admit(this.#formation, leader, idle, 'worker'))
      return
    }
    const context = this.#requests.contextOf(leader)
    void this.#ask(leader, this.#draw(context), context)
  }

  /** Never rejects. */
  async #ask(leader: SimMachine, operation: Operation, context = this.#requests.contextOf(leader)): Promise<void> {
    const { scope, image, text, perform } = operation
    if (scope.kind === 'node') this.#availability.forget()
    if (scope.kind !== 'service') {
      await this.#requests.track(leader, text, () => perform(context))
      // A look between the request and its entry has seen the nodes as they were.
      if (scope.kind === 'node') this.#availability.forget()
      return
    }
    const before = context.view.byName('service', scope.name)
    if (before && image) this.#availability.updating(scope.name, before, image)
    else this.#availability.changing(scope.name)
    await this.#requests.track(leader, text, () => perform(context))
    this.#availability.changed(scope.name)
    const after = context.view.byName('service', scope.name)
    if (after) this.#waits.begin(after, before)
  }

  #draw(context: OperatorContext): Operation {
    const calm = this.#phase === 'calm'
    if (this.#random.float() >= this.#cluster.profile.volumeOperationShare) return this.#operator.draw(context, calm)
    return this.#dataOperator.draw(context.view, calm)
  }
}
