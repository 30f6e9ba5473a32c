// A user who copies a stack with `--data-from`: again and again, with new data, from a backup, and until the copy is promoted or removed.
// Meanwhile the volumes of both stacks move. After the faults, the user fills the copy once more, and then removes it.

import type { DataFromRequest } from '../../../src/api/rbac/stack-copy.ts'
import type { ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { poll } from '../../../src/lib/async/poll.ts'
import { SeededRandom } from '../../../src/lib/random.ts'
import { backupOf, repositoryOf } from '../../../src/manager/backups/repository.ts'
import { requestRun } from '../../../src/manager/control/backups/runs.ts'
import { setRepository } from '../../../src/manager/control/backups/set-repository.ts'
import { fillCopy } from '../../../src/manager/control/copies/data-from.ts'
import { removeService } from '../../../src/manager/control/services/services.ts'
import { promoteCopy, requireCopy } from '../../../src/manager/control/stacks/change-copy.ts'
import { deployWithObjects } from '../../../src/manager/control/stacks/release-objects.ts'
import { removeCopy } from '../../../src/manager/control/stacks/remove-copy.ts'
import { removeHistory } from '../../../src/manager/control/stacks/store-release.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import { hasEnded } from '../../../src/manager/tasks/slots.ts'
import { copyOf } from '../../../src/manager/tasks/stack-copies.ts'
import type { Formation } from '../users/cluster-formation.ts'
import type { Operation, OperatorContext } from '../users/cluster-operator.ts'
import { CALLER } from '../users/cluster-releases.ts'
import { ACCESS, keysFor } from './backup-operator.ts'
import { CopyWatch, SOURCE } from './copy-watch.ts'
import type { DataCommands } from './data-commands.ts'
import { drawStack } from './data-stacks.ts'

const PASSWORD = 'secret'
const TASKS_END = { everyMs: 500, withinMs: 30_000 }
/** how often the user tries again after the faults */
const ASK_EVERY_MS = 20_000

export class CopyOperator {
  readonly #formation: Formation
  readonly #commands: DataCommands
  readonly #isCalm: () => boolean
  readonly #watch: CopyWatch
  /** decides the services, which all stacks have in common */
  readonly #filesSeed: number
  /** the ids of the fills that were asked for after the faults */
  readonly #lastFills = new Set<string>()
  #hasRepeated = false
  #askedMs: number | undefined
  /** The user gives one command at a time, but does not wait for a fill or a release. */
  #isBusy: () => boolean = () => false

  constructor(options: Formation & { readonly commands: DataCommands; readonly isCalm: () => boolean }) {
    this.#formation = options
    this.#commands = options.commands
    this.#isCalm = options.isCalm
    this.#watch = new CopyWatch(options.cluster, options.commands.checker, options.isCalm)
    this.#filesSeed = options.random.below(2 ** 31)
  }

  /** Deploys the source, and turns backups on. */
  async begin(): Promise<void> {
    const { cluster } = this.#formation
    this.#give('stack deploy', SOURCE, (context) => this.#deploy(context, SOURCE))
    const isLive = (): boolean => cluster.leader()?.manager?.store.releasesOf(SOURCE).at(-1)?.state === 'live'
    await cluster.until(isLive, 60_000, 'the source runs')
    this.#give('backup init', '', async (context) => {
      await setRepository(context, { Access: { ...ACCESS, password: PASSWORD }, Keys: keysFor(PASSWORD) })
      await requestRun(context)
    })
  }

  operate(): void {
    const { cluster, random } = this.#formation
    const view = cluster.leader()?.manager?.store
    if (!view) return
    const [stack, drawn] = [this.#stack(), random.float()]
    const copy = copyOf(view, stack)
    if (drawn < 0.15 && !this.#isCalm()) this.#move(view)
    else if (this.#isBusy()) return
    else if (drawn < 0.22 && repositoryOf(view)) this.#give('backup run', '', requestRun)
    else if (drawn < 0.8 || !copy)
      this.#up({ ...(random.float() < 0.5 && { Replace: true }), ...(random.float() < 0.25 && { AgoMs: 0 }) })
    else if (drawn < 0.84 && this.#watch.promoted.size === 0)
      this.#give('stack promote', stack, (context) => promoteCopy(context, stack))
    else if (drawn < 0.92) this.#down()
  }

  /** Gives the next command after the faults, if one is due. Returns what the user still waits for. */
  follow(): readonly string[] {
    const { cluster } = this.#formation
    const view = cluster.leader()?.manager?.store
    if (!view) return ['there is no leader to ask']
    const [stack, nowMs] = [this.#stack(), cluster.clock.nowMs()]
    const fill = copyOf(view, stack)?.Fill
    const releases = view.list('release').filter(({ state }) => state === 'running')
    if (fill?.State === 'running') return [`the fill of ${stack} has not ended`]
    if (releases.length > 0) return releases.map((one) => `a release of ${one.stack} has not ended`)
    const isLive = view.releasesOf(stack).at(-1)?.state === 'live'
    if (!this.#hasRepeated && fill?.State === 'done' && this.#lastFills.has(fill.ID) && isLive) {
      this.#hasRepeated = true
      this.#askedMs = -Infinity
    }
    this.#askedMs ??= nowMs
    if (!this.#isBusy() && nowMs - this.#askedMs >= ASK_EVERY_MS && (fill || !this.#hasRepeated)) {
      this.#askedMs = nowMs
      if (this.#hasRepeated) this.#down()
      else this.#up({ Replace: true }, (id) => this.#lastFills.add(id))
    }
    if (!this.#hasRepeated) return [`no repeat has succeeded: ${fill?.Error}`]
    return fill ? [`${stack} is still a copy`] : [...this.#watch.remains(view, stack), ...this.#mendBackups(view)]
  }

  /** The cluster would repeat a failed backup only later. */
  #mendBackups(view: StoreView): readonly string[] {
    const { run, failure } = repositoryOf(view) ?? {}
    if (run?.endedAt === '') return ['a backup runs']
    if (!failure && !view.list('volume').some((volume) => backupOf(view, volume)?.failure)) return []
    if (!this.#isBusy()) this.#give('backup run', '', requestRun)
    return ['a backup has failed']
  }

  /** A promoted copy keeps its name. */
  #stack(): string {
    return `staging${this.#watch.promoted.size + 1}`
  }

  #up(flags: DataFromRequest, onAsk: (fillId: string) => void = () => {}): void {
    const { cluster, random } = this.#formation
    const stack = this.#stack()
    this.#give('up --data-from', `${stack} ${JSON.stringify(flags)}`, async (context) => {
      onAsk(context.objectId)
      if (this.#lastFills.size > 1) cluster.mark('copies: a repeat after the faults is repeated')
      // The services have no network, so they are on the engine's bridge.
      const request = { ...flags, Source: SOURCE, Services: this.#services(stack), AllowsOutside: true }
      const { State } = await fillCopy(context, stack, request)
      cluster.mark(`copies: a request finds the fill ${State}`)
      await this.#deploy({ ...context, objectId: random.id() }, stack)
    })
  }

  #deploy(context: OperatorContext, stack: string): Promise<unknown> {
    return deployWithObjects(context, CALLER, stack, { Services: this.#services(stack).map((Spec) => ({ Spec })) })
  }

  /** Follows cli/commands/stack/remove.ts. */
  #down(): void {
    const stack = this.#stack()
    this.#give('down --volumes', stack, async (context) => {
      const { view, clock, signal } = context
      requireCopy(context, stack)
      await removeHistory(context, stack)
      const services = view.servicesOfStack(stack)
      for (const { id } of services) await removeService(context, id)
      await poll(clock, { ...TASKS_END, signal }, () =>
        services.every(({ id }) => view.tasksOfService(id).every(hasEnded)),
      )
      const { Failed } = await removeCopy(context, stack, async () => [])
      for (const { Name, Reason } of Failed) this.#formation.cluster.trace('', `${Name} stays: ${Reason}`)
    })
  }

  #move(view: StoreView): void {
    const { cluster, requests, random } = this.#formation
    const [volumes, nodes] = [view.list('volume').filter(({ slots }) => slots.length > 0), view.list('node')]
    const volume = volumes[random.below(volumes.length)]
    const leader = cluster.leader()
    if (!volume || !leader) return
    const { text, perform } = this.#commands.move(volume, nodes[random.below(nodes.length)]!.id)
    void requests.track(leader, text, () => perform(requests.contextOf(leader)))
  }

  #services(stack: string): readonly ServiceSpec[] {
    const random = new SeededRandom(this.#filesSeed)
    const own = { [STACK_LABEL]: stack }
    return ['db', 'app'].map((key) => {
      const Name = `${stack}_${key}`
      const { Labels, TaskTemplate, ...spec } = drawStack(Name, random).writer
      const Mounts = (TaskTemplate?.ContainerSpec?.Mounts ?? []).map((mount) => ({
        ...mount,
        VolumeOptions: { Labels: { ...mount.VolumeOptions?.Labels, ...own } },
      }))
      const ContainerSpec = { ...TaskTemplate?.ContainerSpec, Mounts }
      // With the constraint, one worker would often get both services.
      const template = { ...TaskTemplate, ContainerSpec, Placement: {} }
      return { ...spec, Name, Labels: { ...Labels, ...own }, TaskTemplate: template }
    })
  }

  #give(verb: string, subject: string, work: Operation['perform']): void {
    const { cluster, requests } = this.#formation
    const leader = cluster.leader()
    if (!leader) return
    const { manager } = leader
    const { text, perform } = this.#commands.command(verb, subject, work)
    let isOver = false
    this.#isBusy = () => !isOver && leader.manager === manager
    void requests
      .track(leader, text, () => perform(requests.contextOf(leader)))
      .then(() => {
        isOver = true
      })
  }
}
