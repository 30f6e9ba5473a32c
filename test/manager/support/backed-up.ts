// A SmallCluster with the leader's real backup runs, on a model of the repository.

import { PassThrough } from 'node:stream'
import type { Test } from 'tap'
import type { BackupRun } from '../../../src/api/backups/records.ts'
import { parseSnapshot } from '../../../src/api/backups/snapshot-tags.ts'
import type { BackupCommand } from '../../../src/api/messages/backup-commands.ts'
import type { NodeCommand } from '../../../src/api/messages/node-command.ts'
import type { Tunnel } from '../../../src/api/messages/tunnel.ts'
import type { Repository, Volume } from '../../../src/api/objects.ts'
import type { StatusJson } from '../../../src/api/observe/problems.ts'
import type { Labels } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { atOnce } from '../../../src/lib/async/slices.ts'
import { newAgeKey } from '../../../src/lib/crypto/age-file.ts'
import { CodedError } from '../../../src/lib/errors.ts'
import type { Clock } from '../../../src/lib/time/clock.ts'
import { BackupRunner } from '../../../src/manager/backups/backup-runner.ts'
import { changeRepository, requireRepository } from '../../../src/manager/backups/repository.ts'
import { changePassword } from '../../../src/manager/control/backups/change-password.ts'
import { requestRun } from '../../../src/manager/control/backups/runs.ts'
import type { MaintenanceContext } from '../../../src/manager/control/volumes/volume-maintenance.ts'
import { Links } from '../../../src/manager/links/links.ts'
import { NodeCommands, type OpenCommand } from '../../../src/manager/links/node-commands.ts'
import { clusterStatus } from '../../../src/manager/problems/find-problems.ts'
import { recordDamage } from '../../../src/manager/store/record-damage.ts'
import { type StoreView, updateTo } from '../../../src/manager/store/types.ts'
import { newVolume, updated } from '../../../src/manager/volumes/claims/binding.ts'
import { applyBackupCommand } from '../../../src/worker/backups/node-backups.ts'
import { SIMULATED_STEPS, SimulatedBackups } from '../../sim/machine/simulated-backups.ts'
import { SimulatedEngine } from '../../sim/machine/simulated-engine.ts'
import { SimulatedRepository, sealedWith } from '../../sim/machine/simulated-repository.ts'
import { SimulatedVolumes } from '../../sim/machine/simulated-volumes.ts'
import { aRepository } from '../../support/objects.ts'
import { LeaderLoops } from './leader-loops.ts'
import { listed } from './problem-watch.ts'
import { SmallCluster } from './small-cluster.ts'
import { random } from './volume-cluster.ts'

export const MINUTE_MS = 60_000
export const HOUR_MS = 60 * MINUTE_MS
export const DAY_MS = 24 * HOUR_MS

const REPOSITORY = 'a'.repeat(64)

/** A cluster of one node. Days pass on the wall clock alone, and only the test starts runs unless it elects a leader with a schedule. */
export class BackedUp extends NodeCommands {
  readonly c: SmallCluster
  readonly repository = new SimulatedRepository()
  readonly disk: SimulatedVolumes
  readonly sent: NodeCommand[] = []
  before: (command: NodeCommand) => unknown = () => undefined
  aheadMs = 0
  /** what the last change of the password has named */
  otherKeyIds: readonly string[] = []
  readonly restic: SimulatedBackups

  constructor(c: SmallCluster) {
    const { clock } = c
    super(() => Promise.reject(new Error('no tunnel is needed')), clock)
    this.c = c
    this.disk = new SimulatedVolumes(new SimulatedEngine({ clock, description: {} }), clock, random)
    this.restic = new SimulatedBackups({ host: 'n1', repository: this.repository, volumes: this.disk, clock, random })
  }

  static async start(t: Test, hasRepository = true): Promise<BackedUp> {
    const made = new BackedUp(await SmallCluster.start({ nodes: 1 }))
    await made.c.changeNode('n1', ({ description }) => ({
      role: 'manager',
      description: { ...description, VolumeProblem: '', ResticProblem: '' },
    }))
    await made.label({ 'io.swarmctl.backups.schedule': 'never', 'io.swarmctl.backups.history': 'days=5' })
    await made.addVolume('shop_data', { [STACK_LABEL]: 'shop' })
    if (hasRepository) await made.init(t)
    return made
  }

  async init(t: Test): Promise<void> {
    const { clock: own } = this.c
    this.repository.addKey('first')
    const access = {
      address: '/srv/backups',
      password: 'p',
      environment: {},
      id: REPOSITORY,
      keyId: this.repository.addKey('p'),
    }
    const setAt = new Date(own.wallMs()).toISOString()
    await this.c.write([{ kind: 'create', object: aRepository({ access, servedUntilMs: own.wallMs(), setAt }) }])
    this.repository.id = REPOSITORY
    const clock: Clock = {
      nowMs: () => own.nowMs(),
      wallMs: () => own.wallMs() + this.aheadMs,
      setTimer: (delayMs, fire) => own.setTimer(delayMs, fire),
    }
    const shared = { ...this.c.context(random), commands: this, clock }
    const loops = { surveyor: { catchUp: async () => {} }, keeper: { isBusy: () => false }, links: new Links(shared) }
    LeaderLoops.start(t, () => [new BackupRunner({ ...shared, ...loops, steps: SIMULATED_STEPS })])
  }

  async label(labels: Labels): Promise<void> {
    const cluster = this.c.store.cluster()!
    await this.c.write([
      updateTo({ ...cluster, spec: { ...cluster.spec, Labels: { ...cluster.spec.Labels, ...labels } } }),
    ])
  }

  async addVolume(Name: string, Labels: Labels = {}, storage: Volume['storage'] = 'plain'): Promise<void> {
    this.disk.fill(Name, Labels)
    const { stamp } = this.disk.volumes.get(Name)!
    const object = newVolume(Name, { spec: { Name, Labels }, nodeId: 'n1', storage, presence: 'present', stamp })
    await this.c.write([{ kind: 'create', object }])
  }

  changeVolume(id: string, fields: Partial<Volume>): Promise<unknown> {
    return this.c.write([updated(this.c.store.get('volume', id)!, fields)])
  }

  /** One run on each of the next days; returns the last. */
  async daily(days = 1): Promise<BackupRun> {
    const { store, log, clock } = this.c
    for (let left = days; left > 0; left--) {
      const id = random.id()
      this.aheadMs += DAY_MS
      await clock.wait(
        changeRepository({ view: store, proposer: log }, () => ({ requestedRunId: id })),
        MINUTE_MS,
        'a request',
      )
      await this.c.until(() => this.run?.id === id && this.run.endedAt !== '', 'the end of the run', HOUR_MS)
    }
    return this.run!
  }

  runNow(): Promise<BackupRun> {
    return this.#ask((context) => requestRun(context))
  }

  async repair(forgets = false): Promise<BackupRun> {
    return this.#ask((context) => requestRun(context, { forgets }))
  }

  async changePassword(Password: string, NewPassword: string): Promise<BackupRun> {
    const { keys } = requireRepository(this.c.store)
    const Keys = {
      recipient: (await newAgeKey()).recipient,
      sealedIdentity: sealedWith(keys.sealedIdentity === sealedWith(NewPassword) ? 'again' : NewPassword),
    }
    return this.#ask(async (context) => {
      const changed = await changePassword(context, { Password, NewPassword, Keys, Replaces: keys.sealedIdentity })
      this.otherKeyIds = changed.OtherKeyIDs
      return changed.ID
    })
  }

  async #ask(request: (context: MaintenanceContext) => Promise<string>): Promise<BackupRun> {
    const { clock } = this.c
    const { signal } = new AbortController()
    const context = { ...this.c.context(random), commands: this, objectId: random.id(), signal }
    const id = await clock.wait(request(context as unknown as MaintenanceContext), MINUTE_MS, 'a request')
    await this.c.until(() => this.run?.id === id && this.run.endedAt !== '', 'the end of the run', HOUR_MS)
    return this.run!
  }

  /** Damages a snapshot, and reports that as a restore does. */
  async meetDamage(id: string): Promise<void> {
    this.repository.damage(id)
    await this.reportDamage(requireRepository(this.c.store))
  }

  async reportDamage(before: Repository): Promise<void> {
    const { store: view, log: proposer, clock } = this.c
    const error = new CodedError('REPOSITORY_DAMAGED', 'a pack is damaged')
    await clock.wait(recordDamage({ view, proposer, clock }, before, error), MINUTE_MS, 'the record')
  }

  lastSnapshot(name: string): string {
    const snapshots = [...this.repository.snapshots.values()].flatMap((one) => parseSnapshot(one) ?? [])
    return snapshots.findLast((one) => (one.kind === 'state' ? 'state' : one.name) === name)!.id
  }

  /** Removes snapshots behind the cluster's back. */
  lose(name?: string): void {
    for (const [id, listed] of this.repository.snapshots) {
      const one = parseSnapshot(listed)
      if (!name || (one?.kind === 'volume' && one.name === name)) this.repository.snapshots.delete(id)
    }
  }

  hints(view?: StoreView): readonly string[] {
    return this.status(view).Hints?.map(({ Summary }) => Summary) ?? []
  }

  get run(): BackupRun | undefined {
    return requireRepository(this.c.store).run
  }

  count(name: string): number {
    const snapshots = [...this.repository.snapshots.values()].flatMap((one) => parseSnapshot(one) ?? [])
    return snapshots.filter((one) => (one.kind === 'state' ? 'state' : one.name) === name).length
  }

  problems(laterMs = 0): readonly string[] {
    return listed(this.c, { nowMs: this.c.clock.wallMs() + this.aheadMs + laterMs })
  }

  status(view: StoreView = this.c.store, stacks?: readonly string[]): StatusJson {
    const nowMs = this.c.clock.wallMs() + this.aheadMs
    return atOnce(clusterStatus(view, { nowMs, hasLeader: true, reachability: () => 'reachable' }, stacks))
  }

  override async during<T>(
    _nodeId: string,
    command: NodeCommand,
    signal: AbortSignal,
    talk: (open: OpenCommand) => Promise<T>,
  ): Promise<T> {
    this.sent.push(command)
    await this.before(command)
    const tunnel = new PassThrough()
    const done = applyBackupCommand(this.restic, command as BackupCommand, tunnel as unknown as Tunnel, signal)
      .then((result) => ({ kind: 'done', result }))
      .finally(() => tunnel.end())
    return talk({ tunnel, expect: () => done } as unknown as OpenCommand)
  }
}
