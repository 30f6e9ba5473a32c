// The operator after the faults. They bring every machine back into the cluster, remove the nodes that are gone, and then do what
// `volume check` and the errors of waiting tasks tell them, one command at a time. That has to be enough for all services to run.

import { pinsLevel } from '../../../src/api/cluster/rollout.ts'
import { dataMounts } from '../../../src/api/mounts/data-mounts.ts'
import type { Task } from '../../../src/api/objects.ts'
import { WRITERS_LABEL } from '../../../src/api/volumes/labels.ts'
import { errorMessage } from '../../../src/lib/errors.ts'
import { matchingVolumes } from '../../../src/manager/control/volumes/volumes.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'
import type { SimMachine } from '../cluster/cluster-machine.ts'
import { admit, type Formation } from '../users/cluster-formation.ts'
import type { Operation } from '../users/cluster-operator.ts'
import type { DataCommands } from './data-commands.ts'
import { choicesIn } from './data-divergences.ts'

/** How long the operator lets the cluster act on the last command before they believe its advice. */
const TIMEOUT_MS = 8_000
/** Giving data up cannot be undone, so it comes last. */
const GIVE_UP_AFTER_MS = 40_000

export class DataAdvice {
  readonly #formation: Formation
  readonly #commands: DataCommands
  #isBusy: () => boolean = () => false
  #actedMs: number | undefined
  #checkedMs = 0
  /** why the last command that has failed did so, until the operator acts on it */
  #refusal = ''
  /** the services that the operator has scaled to 0 to choose a volume */
  readonly #stopped = new Set<string>()
  /** the times of the failed copies that the operator has asked for again; a refusal leaves the problem as it is */
  readonly #retried = new Set<string>()

  constructor(options: Formation & { readonly commands: DataCommands }) {
    this.#formation = options
    this.#commands = options.commands
  }

  /** Gives the next command, if one is due. Returns what the operator still waits for. */
  follow(): readonly string[] {
    const { cluster } = this.#formation
    const nowMs = cluster.clock.nowMs()
    const leader = cluster.leader()
    const view = leader?.manager?.store
    this.#actedMs ??= nowMs
    if (!leader || !view) return ['there is no leader to ask']
    const waiting = view
      .list('task')
      .filter(
        (task) => task.desiredState !== 'shutdown' && task.status.state === 'pending' && dataMounts(task).length > 0,
      )
    const chore = this.#chore(leader, view)
    const isChecked = this.#checkedMs > this.#actedMs
    const open = [
      ...(chore ? [`the operator has yet to ${chore.text}`] : []),
      ...(isChecked ? [] : ['the operator has yet to check the volumes']),
      ...this.#commands.problems.filter((problem) => choicesIn(problem).length > 0),
      ...waiting.map(({ serviceName, slot, status }) => `${serviceName}.${slot} waits: ${status.error}`),
    ]
    if (this.#isBusy()) return open
    const calmMs = nowMs - this.#actedMs
    // The operator tries the new version before `--finish`, long enough for a level to rise that is not pinned.
    if (pinsLevel(view.cluster()?.spec) && calmMs < TIMEOUT_MS && !cluster.machines.some(({ isOld }) => isOld))
      return open
    const operation =
      chore ?? (isChecked ? (this.#afterRefusal(waiting) ?? this.#advised(view, waiting, calmMs)) : undefined)
    if (operation) {
      this.#actedMs = nowMs
      this.#give(leader, operation)
    } else if (calmMs >= TIMEOUT_MS && nowMs - this.#checkedMs >= TIMEOUT_MS) {
      this.#checkedMs = nowMs
      this.#give(leader, this.#commands.check())
    }
    return open
  }

  #give(leader: SimMachine, { text, perform }: Operation): void {
    const { requests } = this.#formation
    const { manager } = leader
    let isOver = false
    this.#isBusy = () => !isOver && leader.manager === manager
    void requests
      .track(leader, text, () =>
        perform(requests.contextOf(leader)).catch((error: unknown) => {
          this.#refusal = errorMessage(error)
          throw error
        }),
      )
      .then(() => {
        isOver = true
      })
  }

  #chore(leader: SimMachine, view: StoreView): Operation | undefined {
    const { cluster } = this.#formation
    const commands = this.#commands
    const old = cluster.machines.find(({ isOld }) => isOld)
    if (old) return commands.upgrade(old)
    if (pinsLevel(view.cluster()?.spec)) return commands.pinLevel(false)
    const idle = cluster.machines.find(({ files }) => !files)
    if (idle) return commands.command('swarm join', idle.host, () => admit(this.#formation, leader, idle, 'worker'))
    const stopped = [...this.#stopped].find(
      (name) => view.byName('service', name)?.spec.Mode?.Replicated?.Replicas === 0,
    )
    if (stopped && commands.problems.flatMap(choicesIn).length === 0) return commands.scale(stopped, 1)
    const nodes = view.list('node')
    const gone = nodes.find(({ id }) => !cluster.machineOf(id))
    if (gone) return commands.removeNode(gone, true)
    const closed = nodes.find(({ spec }) => (spec.Availability ?? 'active') !== 'active')
    return closed && commands.setAvailability(closed, 'active')
  }

  /** Removes the cause for which a command was refused. */
  #afterRefusal(waiting: readonly Task[]): Operation | undefined {
    const [, user] = /the service (\S+) runs on \S+ scale it to 0 first/.exec(this.#refusal) ?? []
    const opposed = constrainedIn(this.#refusal)
    this.#refusal = ''
    if (user) {
      this.#stopped.add(user)
      return this.#commands.scale(user, 0)
    }
    // Services with opposite constraints can come to share volumes when their node changes its role. No move helps then.
    const isOther = opposed && !waiting.some(({ serviceName }) => serviceName === opposed)
    return isOther ? this.#commands.removeConstraints(opposed) : undefined
  }

  #advised(view: StoreView, waiting: readonly Task[], calmMs: number): Operation | undefined {
    const { random } = this.#formation
    const commands = this.#commands
    const pick = <T>(items: readonly T[]): T | undefined => items[random.below(items.length)]
    const volumeAt = (reference = '') => {
      const [volume, ...others] = matchingVolumes(view, reference)
      return others.length === 0 ? volume : undefined
    }
    const choices = commands.problems.filter((problem) => choicesIn(problem).length > 0)
    const overrun = view.list('volume').find(({ problem }) => problem?.overrun)
    if (overrun && !this.#retried.has(overrun.problem!.at) && random.float() < 0.5) {
      this.#retried.add(overrun.problem!.at)
      return commands.copy(overrun, '')
    }
    const crowded = waiting.find((task) => isCrowded(view, task))
    if (crowded && (calmMs >= GIVE_UP_AFTER_MS / 2 || random.float() < 0.2))
      return commands.scaleDown(crowded.serviceId)
    const text = pick([...waiting.map(({ status }) => status.error), ...choices]) ?? ''
    const [lost, node] = usableCopyIn(text)
    const recovered = volumeAt(lost)
    const chosen = volumeAt(pick(choicesIn(text)))
    if (recovered && node && (!chosen || random.float() < 0.5)) return commands.recover(recovered, node)
    if (chosen) return commands.use(chosen)
    const [apart, together] = gatheringIn(text)
    const toMove = volumeAt(apart)
    if (toMove && together) return commands.move(toMove, together)
    const moved = volumeAt(/volume move (\S+) NODE/.exec(text)?.[1])
    if (moved) return commands.move(moved, pick(view.list('node'))!.id)
    const constrained = constrainedIn(text) ?? /--constraint-rm \S+ (\S+)` lets it run beside/.exec(text)?.[1]
    if (constrained) return commands.removeConstraints(constrained)
    const hopeless = calmMs >= GIVE_UP_AFTER_MS ? volumeAt(/volume rm --force ([\w./-]+)/.exec(text)?.[1]) : undefined
    if (!hopeless) return undefined
    commands.checker.advisedToGiveUp(hopeless)
    return commands.remove(hopeless, true)
  }
}

/** The arguments of the first `volume move --from-copy` that the text offers without a reservation; empty if there is none. */
export function usableCopyIn(text: string): readonly string[] {
  const offers = text.split('; ').filter((clause) => !clause.includes('cannot take it'))
  return /volume move --from-copy (\S+) ([\w.-]+)/.exec(offers.join('; '))?.slice(1) ?? []
}

/** The arguments of the `volume move` that brings a task's volumes together; empty if the text suggests none. */
export function gatheringIn(text: string): readonly string[] {
  // The cluster leaves it to the user to set other data aside.
  const [, volumes, node] = /on different nodes \((.*?)\).* node (\S+) has other data/.exec(text) ?? []
  const toMove = volumes?.split(', ').find((reference) => !reference.startsWith(`${node}/`))
  if (toMove && node) return [toMove, node]
  return /volume move (\S+) (\S+)` brings/.exec(text)?.slice(1) ?? []
}

/** The service whose constraints keep a volume from a node, if the text names one. */
function constrainedIn(text: string): string | undefined {
  return /(\S+) cannot run there: scheduling constraints/.exec(text)?.[1]
}

/** Whether the task waits because other replicas of its service take the nodes that it needs. */
function isCrowded(view: StoreView, task: Task): boolean {
  const { error, wait } = task.status
  const hasOneWriter = dataMounts(task).some(({ labels }) => labels[WRITERS_LABEL] === '1')
  const isInTheWay =
    /have their own volume|constraints not satisfied \(/.test(error) ||
    (hasOneWriter && error.startsWith('no suitable node'))
  if (hasOneWriter && wait?.For === 'volume' && wait.IsSoleWriter) return true
  if (hasOneWriter && error.includes(' writes to it') && !error.includes('still writes')) return true
  return isInTheWay && (view.get('service', task.serviceId)?.spec.Mode?.Replicated?.Replicas ?? 1) > 1
}
