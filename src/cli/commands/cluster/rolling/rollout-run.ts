// Runs the steps of next-step.ts, until all nodes are done or one of them waits for too long.

import {
  PIN_LABEL,
  REBOOT_MS,
  ROLLOUT_COMMANDS,
  ROLLOUT_LABEL,
  type Rollout,
  type RolloutKind,
  rolloutOf,
} from '../../../../api/cluster/rollout.ts'
import { type Clock, formatTime, sleep } from '../../../../lib/time/clock.ts'
import { limitText } from '../../../../lib/time/no-progress.ts'
import { CliError } from '../../../line/cli-error.ts'
import { longestCheckWaitMs } from '../../check-wait.ts'
import { nodeName } from '../hosts/node-logins.ts'
import { type ClusterState, nodeOf, servicesOnlyOn } from './cluster-state.ts'
import { toleratedOf } from './flaws.ts'
import { type Attempts, type HostState, nextNodeId, nextStep, type Reach, type Step } from './next-step.ts'

/** A label with the value undefined is removed. */
export type LabelChanges = Readonly<Record<string, string | undefined>>

/** A request that may succeed later returns the reason of its failure as text. */
export interface Managers {
  read(): Promise<ClusterState | string>
  /** Fails if the cluster's spec has changed since `state` was read. */
  relabel(state: ClusterState, changes: LabelChanges): Promise<string | undefined>
  /** @returns the ids of the services that begin to move */
  rebalance(
    subject: { readonly Services: readonly string[] } | { readonly Nodes: readonly string[] },
  ): Promise<readonly string[] | string>
}

/** The same goes for the hosts. */
export interface Hosts {
  look(nodeId: string): Promise<HostState>
  /** Starts the change, which then goes on without the client. It does nothing on a host that is changed already. */
  change(nodeId: string, bootId: string): Promise<string | undefined>
  unlock(nodeId: string): Promise<string | undefined>
  /** Puts the previous package back, and says how that went. */
  undo?(nodeId: string): Promise<string>
}

export interface RolloutOptions {
  readonly kind: RolloutKind
  readonly runId: string
  readonly reach: Reach
  readonly managers: Managers
  readonly hosts: Hosts
  readonly clock: Clock
  readonly isForced: boolean
  /** how long a wait may last without progress; undefined: the defaults */
  readonly timeoutMs: number | undefined
  /** The label that pins the feature level is written together with the rollout's, before any node changes. */
  readonly pinId?: string
  /** whether the pin ends together with the rollout */
  readonly endsPin?: boolean
  readonly say: (node: string, text: string) => void
}

const POLL_MS = 500
export const WAIT_MS = 5 * 60_000
/** A node must stay well for this long, because the managers learn of a failure only after a moment. */
const SETTLE_MS = 3_000

const CHANGING: Readonly<Record<RolloutKind, string>> = {
  upgrade: 'installing the new version',
  rollback: 'installing the old version',
  reboot: 'rebooting',
}

/** An upgrade and its rollback may take over each other's node. @throws {CliError} if one of them meets a reboot, or the reverse */
export function refuseOtherRollout(state: ClusterState, kind: RolloutKind): void {
  const other = rolloutOf(state.swarm.Spec)
  const node = nodeOf(state, other?.turn?.nodeId)
  if (!other || !node || (other.kind === 'reboot') === (kind === 'reboot')) return
  throw new CliError(
    `"${ROLLOUT_COMMANDS[other.kind]}" has not finished with node ${nodeName(node)}: wait for it, or run it again`,
  )
}

export class RolloutRun {
  readonly #options: RolloutOptions
  readonly #names = new Map<string, string>()
  /** undefined until the cluster's label names this run */
  #rollout: Rollout | undefined
  #attempts: Attempts = {}
  /** The reasons for which the present step has waited. Only one that is not among them counts as progress. */
  readonly #reasons = new Set<string>()
  #progressMs: number
  #checkWaitMs = 0
  #wellSinceMs: number | undefined
  #isEnding = false

  constructor(options: RolloutOptions) {
    this.#options = options
    this.#progressMs = options.clock.nowMs()
  }

  /** @throws {CliError} with the reason why the rollout has stopped */
  async run(): Promise<void> {
    while (!(await this.#advance())) {}
  }

  /** @returns whether the rollout has ended */
  async #advance(): Promise<boolean> {
    const { managers, hosts, reach, runId, isForced } = this.#options
    const cluster = await managers.read()
    if (typeof cluster !== 'string') {
      for (const node of cluster.nodes) this.#names.set(node.ID, nodeName(node))
      this.#checkWaitMs = longestCheckWaitMs(cluster.services, cluster.tasks)
      const stored = rolloutOf(cluster.swarm.Spec)
      if (stored?.runId === runId) this.#adopt(stored)
      else if (this.#isEnding) return true
      else if (this.#rollout) throw new CliError('another run has taken over or ended the rollout, so this one stops')
    }
    const rollout = this.#rollout
    if (!rollout) {
      const failure = typeof cluster === 'string' ? cluster : await this.#claim(cluster)
      if (failure !== undefined) await this.#wait(undefined, 'cluster', [failure])
      return false
    }
    const nodeId = nextNodeId(rollout, cluster, reach)
    const host = nodeId === undefined ? undefined : { nodeId, state: await hosts.look(nodeId) }
    const step = nextStep({ rollout, cluster, host, attempts: this.#attempts, isForced })
    if (step.kind !== 'done') this.#wellSinceMs = undefined
    const failure = await this.#take(step, rollout, cluster)
    if (failure !== undefined) await this.#wait(nodeId, 'cluster', [failure])
    return false
  }

  #adopt(rollout: Rollout): void {
    const before = this.#rollout
    this.#rollout = rollout
    if (JSON.stringify(before) === JSON.stringify(rollout)) return
    this.#attempts = {}
    this.#reasons.clear()
    this.#progressMs = this.#options.clock.nowMs()
  }

  async #claim(cluster: ClusterState): Promise<string | undefined> {
    const { kind, runId, clock, isForced, pinId } = this.#options
    refuseOtherRollout(cluster, kind)
    const stored = rolloutOf(cluster.swarm.Spec)
    const continued = stored?.kind === kind ? stored : undefined
    const rollout: Rollout = {
      kind,
      runId,
      startedAt: continued?.startedAt ?? formatTime(clock.wallMs()),
      // What an interrupted run has broken must not count as broken before.
      tolerated: continued && !isForced ? continued.tolerated : toleratedOf(cluster),
      // A host shows which package it has, but not why it has rebooted.
      doneNodeIds: kind === 'reboot' ? (continued?.doneNodeIds ?? []) : [],
      turn: this.#keptTurn(cluster, stored),
    }
    return this.#store(cluster, rollout, pinId === undefined ? {} : { [PIN_LABEL]: pinId })
  }

  /** --force gives up a node that has not come back. */
  #keptTurn(cluster: ClusterState, stored: Rollout | undefined): Rollout['turn'] {
    const { isForced, reach } = this.#options
    const node = nodeOf(cluster, stored?.turn?.nodeId)
    return !node || (isForced && !reach.nodeIds.includes(node.ID)) ? undefined : stored?.turn
  }

  /** @returns why the step has failed, if it may succeed later */
  async #take(step: Step, rollout: Rollout, cluster: ClusterState | string): Promise<string | undefined> {
    const { managers, hosts, clock, endsPin } = this.#options
    switch (step.kind) {
      case 'wait':
        await this.#wait(nextNodeId(rollout, cluster, this.#options.reach), step.on, step.reasons)
        return undefined
      case 'begin':
        return this.#store(cluster, { ...rollout, turn: { nodeId: step.nodeId, bootId: step.bootId } })
      case 'skip':
        return this.#store(cluster, withDone(rollout, step.nodeId))
      case 'spread': {
        const begun = await managers.rebalance({ Services: step.serviceIds })
        if (typeof begun === 'string') return begun
        this.#attempts = { ...this.#attempts, spreadIds: begun }
        return undefined
      }
      case 'change':
        return this.#change(step, cluster)
      case 'unlock':
        // The pause and the time limit of a wait apply after a success too, in case that the manager stays locked.
        return (await hosts.unlock(step.nodeId)) ?? 'the manager is being unlocked'
      case 'refill': {
        const begun = await managers.rebalance({ Nodes: [step.nodeId] })
        if (typeof begun === 'string') return begun
        this.#attempts = { ...this.#attempts, hasRefilled: true }
        return undefined
      }
      case 'done': {
        this.#wellSinceMs ??= clock.nowMs()
        if (clock.nowMs() - this.#wellSinceMs < SETTLE_MS) return sleep(clock, POLL_MS).then(() => undefined)
        const failure = await this.#store(cluster, withDone(rollout, step.nodeId))
        if (failure === undefined) this.#say(step.nodeId, 'done')
        return failure
      }
      case 'fail':
        throw await this.#giveUp(step.nodeId, step.why)
      case 'end':
        this.#isEnding = true
        if (typeof cluster === 'string') return cluster
        return managers.relabel(cluster, { [ROLLOUT_LABEL]: undefined, ...(endsPin && { [PIN_LABEL]: undefined }) })
    }
  }

  async #change(
    { nodeId, bootId }: Step & { kind: 'change' },
    cluster: ClusterState | string,
  ): Promise<string | undefined> {
    const { kind, hosts, reach } = this.#options
    const alone = kind === 'reboot' && typeof cluster !== 'string' ? servicesOnlyOn(cluster, nodeId) : []
    const names = alone.map(({ Spec }) => Spec.Name).join(', ')
    this.#say(nodeId, `${CHANGING[kind]}${names && `, which interrupts ${names}`}`)
    if (nodeId === reach.ownNodeId)
      this.#say(nodeId, `this is your machine: afterwards, run "${ROLLOUT_COMMANDS[kind]}" again`)
    const failure = await hosts.change(nodeId, bootId)
    if (failure === undefined) this.#attempts = { ...this.#attempts, hasChanged: true }
    return failure
  }

  async #store(
    cluster: ClusterState | string,
    rollout: Rollout,
    others: LabelChanges = {},
  ): Promise<string | undefined> {
    if (typeof cluster === 'string') return cluster
    const failure = await this.#options.managers.relabel(cluster, {
      ...others,
      [ROLLOUT_LABEL]: JSON.stringify(rollout),
    })
    if (failure === undefined) this.#adopt(rollout)
    return failure
  }

  async #wait(nodeId: string | undefined, on: 'node' | 'cluster', reasons: readonly string[]): Promise<void> {
    const { kind, clock, hosts, timeoutMs } = this.#options
    for (const reason of reasons.filter((one) => !this.#reasons.has(one))) {
      this.#reasons.add(reason)
      this.#progressMs = clock.nowMs()
      this.#say(nodeId, `waiting: ${reason}`)
    }
    const limitMs = timeoutMs ?? (kind === 'reboot' && on === 'node' ? REBOOT_MS : WAIT_MS)
    if (clock.nowMs() - this.#progressMs < limitMs + this.#checkWaitMs) return sleep(clock, POLL_MS)
    const why = `nothing has changed for ${limitText(limitMs)}:\n${reasons.map((reason) => `  ${reason}`).join('\n')}`
    if (on === 'node' && nodeId !== undefined && hosts.undo)
      throw await this.#giveUp(nodeId, `${why}\n${await hosts.undo(nodeId)}`)
    const further =
      on === 'node'
        ? 'If the node is gone for good, remove it first.'
        : 'With --force, it accepts missing replicas and copies.'
    const back = kind === 'upgrade' ? ` "${ROLLOUT_COMMANDS.rollback}" returns to the old version.` : ''
    throw new CliError(
      `${this.#stoppedAt(nodeId)}: ${why}\nRemove the cause, and run "${ROLLOUT_COMMANDS[kind]}" again. ${further}${back}`,
    )
  }

  /** The node has its previous package again. Its turn ends when it is back, so that it blocks no other command. */
  async #giveUp(nodeId: string, why: string): Promise<CliError> {
    const { kind, managers, hosts, clock, runId } = this.#options
    for (let waitedMs = 0; waitedMs < 10 * SETTLE_MS; waitedMs += POLL_MS) {
      const host = await hosts.look(nodeId)
      if (host.kind !== 'seen' || !host.needsChange) break
      if (host.membership === 'locked') await hosts.unlock(nodeId)
      const cluster = await managers.read()
      const stored = typeof cluster === 'string' ? undefined : rolloutOf(cluster.swarm.Spec)
      if (typeof cluster !== 'string' && stored?.runId !== runId) break
      if (stored && host.membership === 'active' && !(await this.#store(cluster, { ...stored, turn: undefined }))) break
      await sleep(clock, POLL_MS)
    }
    const back =
      kind === 'upgrade' ? `, or return all nodes to the old version with "${ROLLOUT_COMMANDS.rollback}"` : ''
    return new CliError(
      `${this.#stoppedAt(nodeId)}: ${why}\nRemove the cause and run "${ROLLOUT_COMMANDS[kind]}" again${back}.`,
    )
  }

  #stoppedAt(nodeId: string | undefined): string {
    return `the ${this.#options.kind} has stopped${nodeId === undefined ? '' : ` at node ${this.#names.get(nodeId)}`}`
  }

  #say(nodeId: string | undefined, text: string): void {
    this.#options.say(this.#names.get(nodeId ?? '') ?? 'cluster', text)
  }
}

function withDone(rollout: Rollout, nodeId: string): Rollout {
  return { ...rollout, doneNodeIds: [...rollout.doneNodeIds, nodeId], turn: undefined }
}
