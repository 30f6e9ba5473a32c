// The start that `cluster upgrade` and `cluster reboot` share: it reads the cluster, logs in to all nodes and checks them, shows the plan,
// and makes the backup. Nothing is changed before `roll`.

import { ROLLOUT_COMMANDS, type Rollout, type RolloutKind, rolloutOf } from '../../../../api/cluster/rollout.ts'
import type { NodeJson } from '../../../../api/responses/docker-json.ts'
import { poll } from '../../../../lib/async/poll.ts'
import { SystemRandom } from '../../../../lib/random.ts'
import { formatTime } from '../../../../lib/time/clock.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type Flag, type Flags, positiveDurationType, switchType } from '../../../line/flags.ts'
import { HostError, type HostShell, keepHostError, type RunOptions } from '../hosts/host-shell.ts'
import { inParallel } from '../hosts/in-parallel.ts'
import { nodeName, openNodes, sshFlag } from '../hosts/node-logins.ts'
import { ShellOpener } from '../hosts/open-shells.ts'
import { isReady } from '../node-state.ts'
import { type ClusterState, nodeOf } from './cluster-state.ts'
import { firstBackup } from './first-backup.ts'
import { flawsOf, majorityRisks } from './flaws.ts'
import { lookScript, parseLook } from './host-scripts.ts'
import { ManagerAccess } from './manager-access.ts'
import { type HostState, inOrder } from './next-step.ts'
import { type Hosts, type RolloutOptions, RolloutRun, refuseOtherRollout } from './rollout-run.ts'

export const ROLLOUT_FLAGS: readonly Flag[] = [
  { name: 'dry-run', type: switchType, help: 'Only check the hosts and show the steps' },
  { name: 'force', type: switchType, help: 'Accept what is broken now, and wait for no job, update or move' },
  sshFlag,
  {
    name: 'timeout',
    type: positiveDurationType,
    help: 'Stop when a wait makes no progress for this long',
    shownDefault: '5m, and 15m for a machine that reboots',
  },
]

/** The scripts of one kind of rollout; see host-scripts.ts. */
export interface HostWork {
  /** defines `needs_change` */
  needs(nodeId: string): string
  change(nodeId: string, bootId: string): string
  readonly undo?: Hosts['undo']
}

type RollOptions = Pick<RolloutOptions, 'pinId' | 'endsPin'> & { readonly ownNodeId?: string | undefined }

const POLL_MS = 500
/** An interrupted run may have left the managers in an election, or the only one in a reboot. */
const FIRST_READ_MS = 30_000
const NANOS_PER_MS = 1e6

export class Fleet {
  readonly state: ClusterState
  readonly managers: ManagerAccess
  /** the present time, for names of files */
  readonly timestamp: string
  /** the same command's rollout that has not ended */
  readonly interrupted: Rollout | undefined
  readonly #context: Context
  readonly #flags: Flags
  readonly #kind: RolloutKind
  readonly #opener: ShellOpener
  readonly #shells = new Map<string, HostShell>()
  readonly #leftOut = new Map<string, string>()
  /** as of the last change, because it cannot be read while a locked manager is missing from the majority */
  #unlockKey = ''

  private constructor(context: Context, flags: Flags, kind: RolloutKind, managers: ManagerAccess, state: ClusterState) {
    const stored = rolloutOf(state.swarm.Spec)
    this.state = state
    this.managers = managers
    this.timestamp = `${formatTime(context.clock.wallMs()).slice(0, 19).replace(/[-:]/g, '')}Z`
    this.interrupted = stored?.kind === kind ? stored : undefined
    this.#context = context
    this.#flags = flags
    this.#kind = kind
    this.#opener = new ShellOpener(context)
  }

  /** @throws {CliError} */
  static async read(context: Context, flags: Flags, kind: RolloutKind): Promise<Fleet> {
    const client = await context.client()
    await client.version()
    const managers = new ManagerAccess(client, context.clock)
    let state = await managers.read()
    await poll(context.clock, { everyMs: POLL_MS, withinMs: FIRST_READ_MS }, async () => {
      if (typeof state !== 'string' && !state.nodes.some(({ Status }) => Status?.State === 'unknown')) return true
      state = await managers.read()
      return false
    })
    if (typeof state === 'string') throw new CliError(state)
    return new Fleet(context, flags, kind, managers, state)
  }

  /** The nodes that the rollout includes, in its order. */
  get nodes(): readonly NodeJson[] {
    const nodeIds = this.state.nodes.map(({ ID }) => ID).filter((id) => !this.#leftOut.has(id))
    return inOrder(this.state.nodes, { nodeIds })
  }

  get hasAllNodes(): boolean {
    return this.#leftOut.size === 0
  }

  /**
   * A node that is down is left out, unless it is its turn, or a rollback can reach it.
   * @throws {CliError} for all nodes that are ready and have no login
   */
  async logIn(): Promise<void> {
    refuseOtherRollout(this.state, this.#kind)
    const { nodes, swarm } = this.state
    const failures = await this.#open()
    const turnId = rolloutOf(swarm.Spec)?.turn?.nodeId
    for (const node of nodes.filter((one) => !isReady(one))) {
      const mayRecover = node.ID === turnId || (this.#kind === 'rollback' && this.#shells.has(node.ID))
      if (!mayRecover || this.#flags.on('force')) this.leaveOut(node, `it is ${node.Status?.State}`)
    }
    const refusals = this.nodes.flatMap(({ ID }) => (ID === turnId ? [] : (failures.get(ID)?.message ?? [])))
    if (refusals.length > 0) throw new CliError(`${refusals.join('\n')}\nNothing was changed.`)
    for (const shell of this.#managerShells()) this.managers.addWay(shell)
  }

  leaveOut(node: NodeJson, why: string): void {
    this.#leftOut.set(node.ID, `node ${nodeName(node)} is left out: ${why}`)
  }

  /** Only the node whose turn it is may have none yet, while it reboots. @throws {HostError} */
  async shell(nodeId: string): Promise<HostShell> {
    const failure = this.#shells.has(nodeId) ? undefined : (await this.#open()).get(nodeId)
    if (failure) throw failure
    return this.#shells.get(nodeId)!
  }

  tryRun(nodeId: string, script: string, options?: RunOptions): Promise<string | HostError> {
    return this.shell(nodeId)
      .then((shell) => shell.run(script, options))
      .catch(keepHostError)
  }

  async look(nodeId: string, needs: string): Promise<HostState> {
    const output = await this.tryRun(nodeId, lookScript(needs))
    return typeof output === 'string' ? parseLook(output) : { kind: 'silent', why: 'it does not answer over ssh' }
  }

  /**
   * Looks at all hosts, and prints what is wrong already.
   * @returns the nodes to change, in their order
   * @throws {CliError} if the managers cannot do without one of them
   */
  async plan(work: HostWork): Promise<readonly NodeJson[]> {
    const { stderr } = this.#context
    const turnId = rolloutOf(this.state.swarm.Spec)?.turn?.nodeId
    const doneIds = this.#kind === 'reboot' ? (this.interrupted?.doneNodeIds ?? []) : []
    const wanted = await inParallel(this.nodes, async (node) => {
      if (node.ID === turnId) return [node]
      const output = await (await this.shell(node.ID)).run(
        `[ -d /run/systemd/system ] || { echo "it has no systemd" >&2; exit 1; }\n${lookScript(work.needs(node.ID))}`,
      )
      const host = parseLook(output)
      return !doneIds.includes(node.ID) && (host.kind !== 'seen' || host.needsChange) ? [node] : []
    })
    const nodes = wanted.flat().sort((a, b) => Number(b.ID === turnId) - Number(a.ID === turnId))
    // An interrupted run, or a rollback, may be about to bring the missing manager back.
    const risks =
      turnId !== undefined || this.#kind === 'rollback' ? [] : nodes.flatMap((node) => majorityRisks(this.state, node))
    if (risks.length > 0) throw new CliError(`${risks.join('\n')}\nNothing was changed.`)
    if (this.interrupted) this.say(`Continuing the ${this.#kind} of ${this.interrupted.startedAt.slice(0, 19)}Z.`)
    const tolerated = this.#flags.on('force') ? undefined : this.interrupted?.tolerated
    for (const { key, size, text, nodeId } of flawsOf(this.state)) {
      if (nodeId === turnId && nodes.some(({ ID }) => ID === nodeId))
        stderr.write(`Warning: ${text}; the ${this.#kind} begins with it, and waits for it. --force leaves it out\n`)
      else if (!tolerated || size <= (tolerated[key] ?? 0))
        stderr.write(`Warning: ${text}; the ${this.#kind} does not wait for that\n`)
    }
    return nodes
  }

  /** Makes the backup, unless an interrupted run is in the middle of a node, and changes node after node. @throws {CliError} */
  async roll(work: HostWork, { ownNodeId, ...pin }: RollOptions): Promise<void> {
    const [context, flags, kind] = [this.#context, this.#flags, this.#kind]
    const { swarm } = this.state
    const failure = await this.#readUnlockKey()
    if (failure !== undefined) throw new CliError(failure)
    if (!this.interrupted?.turn) {
      const managers = this.#managerShells()
      this.say(`Backup: ${await firstBackup(context, { swarm, kind, timestamp: this.timestamp, managers })}`)
    }
    const hosts: Hosts = {
      look: (nodeId) => this.look(nodeId, work.needs(nodeId)),
      change: async (nodeId, bootId) =>
        (await this.#readUnlockKey()) ?? this.change(nodeId, work.change(nodeId, bootId)),
      unlock: (nodeId) => this.#unlock(nodeId),
      ...(work.undo && { undo: work.undo }),
    }
    const timeout = flags.duration('timeout')
    await new RolloutRun({
      kind,
      runId: new SystemRandom().id(),
      reach: { nodeIds: this.nodes.map(({ ID }) => ID), ownNodeId },
      managers: this.managers,
      hosts,
      clock: context.clock,
      isForced: flags.on('force'),
      timeoutMs: timeout === undefined ? undefined : timeout / NANOS_PER_MS,
      say: (node, text) => this.say(`${node}: ${text}`),
      ...pin,
    }).run()
  }

  /**
   * Runs a script that restarts swarmd. Only a manager gets the unlock key, and not for a reboot, which nothing in memory outlasts.
   * @returns why it has failed
   */
  async change(nodeId: string, script: string): Promise<string | undefined> {
    const needsKey = this.#kind !== 'reboot' && nodeOf(this.state, nodeId)?.ManagerStatus
    const output = await this.tryRun(nodeId, script, { input: [Buffer.from(`${needsKey ? this.#unlockKey : ''}\n`)] })
    return typeof output === 'string' ? undefined : output.message
  }

  say(line: string): void {
    this.#context.stdout.write(this.#context.pasteable(`${line}\n`))
  }

  /** @throws {CliError} that names the nodes that were left out */
  requireAllNodes(): void {
    if (this.hasAllNodes) return
    const advice = `When they are back, run "${ROLLOUT_COMMANDS[this.#kind]}" again; remove those that are gone for good.`
    throw new CliError([...this.#leftOut.values(), advice].join('\n'))
  }

  #managerShells(): readonly HostShell[] {
    return this.nodes.flatMap(({ ID, ManagerStatus }) => (ManagerStatus ? (this.#shells.get(ID) ?? []) : []))
  }

  async #open(): Promise<ReadonlyMap<string, HostError>> {
    const failures = new Map<string, HostError>()
    for (const [id, shell] of await openNodes(this.#context, this.#flags, this.state.nodes, this.#opener)) {
      if (shell instanceof HostError) failures.set(id, shell)
      else this.#shells.set(id, shell)
    }
    return failures
  }

  /** @returns why it has failed */
  async #readUnlockKey(): Promise<string | undefined> {
    const answer = await this.managers.unlockKey()
    if (typeof answer === 'string') return answer
    this.#unlockKey = answer.UnlockKey
    return undefined
  }

  async #unlock(nodeId: string): Promise<string | undefined> {
    const body = { UnlockKey: this.#unlockKey }
    try {
      await (await this.shell(nodeId)).client().text('POST', '/swarm/unlock', { body })
      return undefined
    } catch (error) {
      if (error instanceof CliError) return error.message
      throw error
    }
  }
}
