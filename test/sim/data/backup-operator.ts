// An operator who turns backups on, runs them and restores from them at any moment, while the store is slow, down, full or locked by
// another program. After the faults, a backup has to succeed.

import { deserialize } from 'node:v8'
import type { RestoreRequest } from '../../../src/api/backups/restore-json.ts'
import { tagsOf } from '../../../src/api/backups/snapshot-tags.ts'
import { STATE_FILE } from '../../../src/api/backups/state-keys.ts'
import type { BackupState } from '../../../src/api/kinds/backup-archive.ts'
import { BACKUPS } from '../../../src/api/settings/backups.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import { formatTime, parseTime } from '../../../src/lib/time/clock.ts'
import { lastStates } from '../../../src/manager/backups/last-states.ts'
import { recoveredState } from '../../../src/manager/backups/recovered-state.ts'
import { backupOf, repositoryOf, requireRepository } from '../../../src/manager/backups/repository.ts'
import { changePassword } from '../../../src/manager/control/backups/change-password.ts'
import { restoreVolumes, stopRestore } from '../../../src/manager/control/backups/restore.ts'
import { requestRun } from '../../../src/manager/control/backups/runs.ts'
import { setRepository } from '../../../src/manager/control/backups/set-repository.ts'
import { createService } from '../../../src/manager/control/services/services.ts'
import { proposeCurrent } from '../../../src/manager/store/propose-current.ts'
import { storingCopy } from '../../../src/manager/store/stack-record.ts'
import { Store } from '../../../src/manager/store/store.ts'
import { type StoreView, updateTo } from '../../../src/manager/store/types.ts'
import { aCopy } from '../../support/a-copy.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { sealedWith } from '../machine/simulated-repository.ts'
import type { Formation } from '../users/cluster-formation.ts'
import type { Operation } from '../users/cluster-operator.ts'
import { BackupWatch } from './backup-watch.ts'
import type { DataCommands } from './data-commands.ts'

const DAY_MS = 24 * 3_600_000
const FAULT_MS = 15_000
/** how often the operator asks for the last backup again */
const ASK_EVERY_MS = 20_000
export const ACCESS = { address: '/mnt/backups', environment: {} }
const REPAIR = { forgets: false }
const COPY = 'drill'
const FIRST_PASSWORD = 'secret'
/** well-formed; the simulator does not encrypt */
export const keysFor = (password: string) => ({
  recipient: 'age1ql3z7hjy54pw3hyww5ayyfg7zqgvc7w3j2elw8zmrj2kg5sfn9aqmcac8p',
  sealedIdentity: sealedWith(password),
})

export class BackupOperator {
  readonly #cluster: SimulatedCluster
  readonly #formation: Formation
  readonly #commands: DataCommands
  readonly #random: SeededRandom
  /** While this holds, no task may be stopped. */
  readonly #isCalm: () => boolean
  readonly #watch: BackupWatch
  /** the ids of the runs that were asked for after the faults */
  readonly #lastRuns = new Set<string>()
  #askedMs = Number.NEGATIVE_INFINITY

  constructor(options: Formation & { readonly commands: DataCommands; readonly isCalm: () => boolean }) {
    const { cluster, commands, random } = options
    this.#cluster = cluster
    this.#formation = options
    this.#commands = commands
    this.#random = random
    this.#isCalm = options.isCalm
    this.#watch = new BackupWatch(cluster, commands.checker)
    const { repository, clock } = cluster
    repository.isAppendOnly = random.float() < 0.15
    const longAgoMs = clock.wallMs() - 900 * DAY_MS
    repository.add(['nightly'], longAgoMs)
    repository.add(
      tagsOf({ clusterId: 'other', writer: 'other', runId: 'r', number: 1 }, { kind: 'state', uses: [] }),
      longAgoMs,
    )
  }

  operate(): void {
    const view = this.#cluster.leader()?.manager?.store
    if (!view) return
    const drawn = this.#random.float()
    if (!repositoryOf(view) || drawn < 0.02) this.#give(this.#init())
    else if (drawn < 0.05 && !view.byName('stack', COPY)) this.#give(this.#createCopy())
    else if (drawn < 0.3 || (drawn < 0.65 && this.#isCalm()))
      this.#give(this.#commands.command('backup run', '', requestRun))
    else if (drawn < 0.65) this.#restore(view)
    else if (drawn < 0.84) this.#age()
    else if (drawn < 0.88) this.#give(this.#changePassword())
    else if (drawn < 0.9)
      this.#give(this.#commands.command('backup repair', '', (context) => requestRun(context, REPAIR)))
    else this.#disturb()
  }

  /** A stack with the mark of a copy, and with a volume that no run may store. */
  #createCopy(): Operation {
    const Labels = { [STACK_LABEL]: COPY }
    const Mounts = [{ Type: 'volume', Source: `${COPY}_data`, Target: '/data', VolumeOptions: { Labels } } as const]
    const spec = { Name: `${COPY}_db`, Labels, TaskTemplate: { ContainerSpec: { Image: 'good:0', Mounts } } }
    return this.#commands.command('up --data-from', COPY, async (context) => {
      const { random, clock } = context
      await proposeCurrent(context, (view) => storingCopy(view, COPY, aCopy(), random.id(), clock.wallMs()))
      await createService(context, spec, '')
      this.#cluster.mark('backups: a copy has a volume')
    })
  }

  /** The state with which `backup recover` begins; undefined if the repository has none. */
  recoveredState(): BackupState | undefined {
    const { repository, clock } = this.#cluster
    const listed = this.#watch.snapshots()
    const [snapshot] = lastStates(
      listed.filter((one) => one.kind === 'state').filter((one) => one.clusterId !== 'other'),
    )
    if (!snapshot) return undefined
    const { index, objects } = deserialize(repository.content(snapshot.id).files![STATE_FILE]!) as BackupState
    const view = new Store()
    view.restore(index, objects)
    const { access } = requireRepository(view)
    const given = { snapshot, listed, access, isRehearsal: false, wallMs: clock.wallMs(), random: this.#random }
    const state = recoveredState(view, given)
    const recovered = new Store()
    recovered.restore(state.index, state.objects)
    this.#watch.look(recovered)
    return state
  }

  /** Asks for a backup once all else has converged. Returns what the operator still waits for. */
  follow(isSettled: boolean): readonly string[] {
    const { machines, clock } = this.#cluster
    const view = this.#cluster.leader()?.manager?.store
    if (!view) return []
    const restoring = view.list('volume').filter(({ restore }) => restore)
    const open = [
      ...restoring.map(({ spec, problem }) => `${spec.Name} is still being restored: ${problem?.message}`),
      ...machines.flatMap(({ host, volumes }) =>
        volumes.isPaused && !hasCopies(view) ? `${host} pauses containers` : [],
      ),
    ]
    const { run, failure, damage, keys } = repositoryOf(view) ?? {}
    const failures = view
      .list('volume')
      .flatMap((volume) => (volume.presence === 'present' && backupOf(view, volume)?.failure?.message) || [])
    if (run?.endedAt && this.#lastRuns.has(run.id) && !failure && failures.length === 0) return open
    if (isSettled && run?.endedAt !== '' && clock.nowMs() - this.#askedMs > ASK_EVERY_MS) {
      this.#askedMs = clock.nowMs()
      for (const volume of view.list('volume')) {
        if (!backupOf(view, volume)?.failure?.message.includes('volume rm --force')) continue
        this.#commands.checker.advisedToGiveUp(volume)
        this.#give(this.#commands.remove(volume, true))
      }
      const ask = this.#commands.command('backup run', '', async (context) =>
        this.#lastRuns.add(await requestRun(context, damage && REPAIR)),
      )
      // A restored state may be from before a change of the password.
      const hasKey = keys && (keys.passwordKeyIds ?? []).every((id) => this.#cluster.repository.keys.has(id))
      this.#give(hasKey ? ask : this.#init())
    }
    return [...open, `no backup has succeeded: ${[failure?.message, ...failures].join(', ')} ${JSON.stringify(run)}`]
  }

  /** The user's newest password that the repository knows. */
  #password(): string {
    return (
      [...this.#cluster.repository.keys.values()].findLast((one) => one.startsWith(FIRST_PASSWORD)) ?? FIRST_PASSWORD
    )
  }

  #changePassword(): Operation {
    const [Password, NewPassword] = [this.#password(), `${FIRST_PASSWORD}${this.#random.id()}`]
    return this.#commands.command('backup password', '', (context) => {
      const Replaces = requireRepository(context.view).keys.sealedIdentity
      return changePassword(context, { Password, NewPassword, Keys: keysFor(NewPassword), Replaces })
    })
  }

  #init(): Operation {
    return this.#commands.command('backup init', '', async (context) => {
      const password = this.#password()
      await setRepository(context, { Access: { ...ACCESS, password }, Keys: keysFor(password) })
      await proposeCurrent(context, (view) => {
        const cluster = view.cluster()!
        const Labels = { ...cluster.spec.Labels, [BACKUPS.history.label]: 'days=2' }
        return [updateTo({ ...cluster, spec: { ...cluster.spec, Labels } })]
      })
    })
  }

  #restore(view: StoreView): void {
    const random = this.#random
    const snapshots = this.#watch.snapshots().filter((one) => one.kind === 'volume')
    const snapshot = snapshots[random.below(snapshots.length)]
    const running = view.list('volume').find(({ restore }) => restore && !restore.isForLoss)
    if (running && random.float() < 0.3) {
      const { Name } = running.spec
      this.#give(this.#commands.command('backup restore --stop', Name, (context) => stopRestore(context, { Name })))
      return
    }
    if (!snapshot) return
    const variants = [{}, { Force: true }, { Snapshot: snapshot.id }, { At: formatTime(snapshot.timeMs) }]
    const beside = { Snapshot: snapshot.id, To: `beside${random.below(100)}` }
    const request: RestoreRequest = { Name: snapshot.name, ...(variants[random.below(5)] ?? beside) }
    const subject = JSON.stringify(request)
    this.#give(this.#commands.command('backup restore', subject, (context) => restoreVolumes(context, request)))
  }

  /** Makes all snapshots older, because days would take too long. */
  #age(): void {
    const { snapshots } = this.#cluster.repository
    const byMs = Math.round((1 + 2 * this.#random.float()) * DAY_MS)
    for (const [id, one] of snapshots) snapshots.set(id, { ...one, time: formatTime(parseTime(one.time) - byMs) })
    this.#cluster.trace('', `the snapshots are ${(byMs / DAY_MS).toFixed(1)} days older`)
  }

  #disturb(): void {
    const cluster = this.#cluster
    const { repository, clock } = cluster
    const fault = (['down', 'full', 'slow', undefined] as const)[this.#random.below(4)]
    const lockId = repository.newId()
    if (fault) repository.fault = fault
    else repository.locks.set(lockId, { host: 'laptop', isExclusive: repository.locks.size === 0, isAlive: true })
    cluster.trace('', `the store is ${fault ?? 'locked'}`)
    clock.setTimer(this.#random.float() * FAULT_MS, () => {
      repository.fault = undefined
      repository.locks.delete(lockId)
    })
  }

  #give({ text, perform }: Operation): void {
    const { requests } = this.#formation
    const leader = this.#cluster.leader()
    if (leader) void requests.track(leader, text, () => perform(requests.contextOf(leader)))
  }
}

/** Copies pause containers too, again and again. */
function hasCopies(view: StoreView): boolean {
  return view.list('volume').some(({ copies, problem }) => copies.length > 0 || problem?.action === 'copy')
}
