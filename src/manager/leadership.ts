// Starts and stops what only the leader runs: the dispatcher, the control loops and role changes. Each term has its own
// scope, and a new term waits until the loops of the previous one have ended.

import { setMaxListeners } from 'node:events'
import { Scope } from '../lib/async/scope.ts'
import { inSlices } from '../lib/async/slices.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Random } from '../lib/random.ts'
import type { Clock } from '../lib/time/clock.ts'
import { Allocator } from './allocator/allocator.ts'
import { BackupRunner } from './backups/backup-runner.ts'
import type { RUN_STEPS } from './backups/run-steps.ts'
import type { VolumeLoops } from './control/volumes/volume-maintenance.ts'
import { createControlLoops } from './control-loops.ts'
import type { Dispatcher } from './dispatcher/dispatcher.ts'
import type { AcmeClient } from './http/acme-client.ts'
import { Links } from './links/links.ts'
import { NodeCommands } from './links/node-commands.ts'
import type { KeyedLoop } from './loop/keyed-loop.ts'
import type { LoopOptions } from './loop/loop-options.ts'
import { type Consensus, RoleManager } from './membership/role-manager.ts'
import { Notifier } from './notify/notifier.ts'
import type { Sender } from './notify/sender.ts'
import { findProblems } from './problems/find-problems.ts'
import { Onsets } from './problems/onsets.ts'
import type { ProblemFacts } from './problems/problem.ts'
import { AcmeOrders } from './proxy/acme-orders.ts'
import { RenewalWatch } from './proxy/renewal-watch.ts'
import { AnswerWatch } from './releases/answer-watch.ts'
import { isRehearsal } from './store/is-rehearsal.ts'
import type { Store } from './store/store.ts'
import type { Proposer } from './store/types.ts'
import { Surveyor } from './volumes/survey/surveyor.ts'
import { VolumeKeeper } from './volumes/volume-keeper.ts'

export interface LeadershipOptions {
  readonly store: Store
  readonly proposer: Proposer
  readonly dispatcher: Dispatcher
  readonly consensus: Consensus
  readonly acme: AcmeClient | undefined
  readonly send: Sender | undefined
  readonly backupSteps: typeof RUN_STEPS
  readonly reachability: ProblemFacts['reachability']
  /** Resolves when a quorum has confirmed the current leader. @throws {CodedError} NO_LEADER */
  readonly readIndex: () => Promise<unknown>
  readonly clock: Clock
  readonly random: Random
  readonly log: Log
}

export class Leadership {
  readonly #options: LeadershipOptions
  #scope: Scope | undefined
  /** Serializes `begin` and `end`: resolves when all earlier calls have finished. */
  #transitions: Promise<void> = Promise.resolve()
  #term: number | undefined
  #loops: readonly KeyedLoop[] = []
  #allocator: Allocator | undefined
  #volumes: VolumeLoops | undefined

  constructor(options: LeadershipOptions) {
    this.#options = options
  }

  /** the term that this manager leads; undefined until its loops run */
  get term(): number | undefined {
    return this.#scope ? this.#term : undefined
  }

  /** the leader's loops; empty if this manager does not lead */
  get loops(): readonly KeyedLoop[] {
    return this.#loops
  }

  get volumes(): VolumeLoops | undefined {
    return this.#volumes
  }

  get allocator(): Allocator | undefined {
    return this.#allocator
  }

  /**
   * @param onFailure called when a loop has failed; the manager must then stop, because a leader needs all its loops
   */
  begin(term: number, signal: AbortSignal, onFailure: (error: unknown) => void): void {
    this.#term = term
    this.#transitions = this.#transitions.then(() => {
      if (this.#term !== term || signal.aborted || this.#scope) return
      const scope = new Scope(signal)
      setMaxListeners(0, scope.signal) // turns off Node.js's warning about too many listeners: every loop listens to this signal
      this.#scope = scope
      this.#options.log.info({ term }, 'leading the cluster')
      this.#spawnLoops(scope)
      void this.#watch(scope, onFailure)
    })
  }

  /** Stops the leader's loops, and resolves when all have ended. */
  async end(): Promise<void> {
    this.#term = undefined
    this.#transitions = this.#transitions.then(async () => {
      const scope = this.#scope
      this.#scope = undefined
      this.#loops = []
      this.#allocator = undefined
      this.#volumes = undefined
      await scope?.close('leadership lost')
    })
    await this.#transitions
  }

  #spawnLoops(scope: Scope): void {
    const { store, proposer, dispatcher, consensus, acme, clock, random, log } = this.#options
    const subscribe = (listener: Parameters<Store['subscribe']>[0]) => store.subscribe(listener)
    const shared = { view: store, subscribe, proposer, clock, random, log }
    this.#allocator = new Allocator()
    const web =
      acme && !isRehearsal(store) ? [new AcmeOrders({ ...shared, acme }), new RenewalWatch({ ...shared, acme })] : []
    const commands = new NodeCommands(
      (nodeId, command) => dispatcher.tunnel(nodeId, undefined, { kind: 'volume', order: command }),
      clock,
    )
    const surveyor = new Surveyor({ ...shared, commands })
    const links = new Links({ ...shared, commands })
    const keeper = new VolumeKeeper({ ...shared, commands, links, surveyor })
    this.#volumes = { commands, links, surveyor, keeper }
    const mustYield = () => dispatcher.areReturning
    const hasSession = (nodeId: string): boolean => dispatcher.hasSession(nodeId)
    const allocator = this.#allocator
    this.#loops = createControlLoops({ ...shared, allocator, volumeKeeper: keeper, mustYield, hasSession })
    const loops = [dispatcher, new RoleManager({ ...shared, consensus }), ...web, surveyor, keeper, ...this.#loops]
    const answers = new AnswerWatch({ ...shared, open: (...stream) => dispatcher.openStream(...stream) })
    const backups = new BackupRunner({ ...shared, commands, links, surveyor, keeper, steps: this.#options.backupSteps })
    for (const loop of [answers, ...loops, backups, ...this.#notifiers(shared)])
      scope.spawn(loop.constructor.name, (signal) => loop.run({ signal }))
  }

  #notifiers(shared: LoopOptions): readonly Notifier[] {
    const { store, send, reachability, readIndex, clock } = this.#options
    const term = this.#term
    const problems = () =>
      inSlices(
        findProblems(store, { nowMs: clock.wallMs(), hasLeader: true, reachability, onsets: Onsets.of(store) }),
        clock,
      )
    const stillLeads = async (): Promise<boolean> => {
      try {
        await readIndex()
      } catch (error) {
        if (error instanceof CodedError) return false
        throw error
      }
      // `readIndex` also succeeds on a follower, which asks the new leader. So check the term too.
      return this.#term === term
    }
    return send && !isRehearsal(store) ? [new Notifier({ ...shared, send, problems, stillLeads })] : []
  }

  async #watch(scope: Scope, onFailure: (error: unknown) => void): Promise<void> {
    try {
      await scope.wait()
    } catch (error) {
      this.#options.log.error(
        { code: errorCode(error), reason: errorMessage(error) },
        'a control loop of the leader failed',
      )
      onFailure(error)
    }
  }
}
