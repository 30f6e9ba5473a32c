// Runs the steps of plan-setup.ts.

import type { EncryptionJson } from '../../../../api/networks/cluster-encryption.ts'
import type { NetworkCheckJson } from '../../../../api/networks/network-check.ts'
import type { InfoJson, NodeJson, SwarmJson } from '../../../../api/responses/docker-json.ts'
import { CLUSTER } from '../../../../api/settings/cluster.ts'
import { CLUSTER_NAME_LABEL } from '../../../../api/settings/written.ts'
import { poll } from '../../../../lib/async/poll.ts'
import { assert } from '../../../../lib/errors.ts'
import { printValue } from '../../../../lib/go-text/template/value.ts'
import type { Context } from '../../../command.ts'
import type { ApiClient } from '../../../docker/client.ts'
import { CliError, ignoreCliError } from '../../../line/cli-error.ts'
import { type HostFacts, readRestic } from '../hosts/host-facts.ts'
import type { HostShell } from '../hosts/host-shell.ts'
import { inParallel } from '../hosts/in-parallel.ts'
import { changeNode, nodeName, nodeReference, rememberLogin } from '../hosts/node-logins.ts'
import { grantSocketAccess } from '../hosts/socket-access.ts'
import { awaitMember, setDockerSocket } from '../hosts/socket-owner.ts'
import { isReachable, isReady } from '../node-state.ts'
import { installPackage, installWireguard, stagePackage } from '../package/install-package.ts'
import type { HostPackage } from '../package/package-source.ts'
import { persist } from '../persist.ts'
import { saveContext } from '../saved-context.ts'
import { resticWarning } from './check-hosts.ts'
import type { EncryptionPlan } from './plan-encryption.ts'
import type { Role, SetupStep } from './plan-setup.ts'

export interface SetupOptions {
  readonly context: Context
  readonly contextName: string
  /** by login */
  readonly shells: ReadonlyMap<string, HostShell>
  readonly packageOf: (host: HostFacts) => HostPackage
  readonly encryption: EncryptionPlan
  /** a client of a manager; undefined if there is no cluster yet */
  readonly manager: ApiClient | undefined
}

const POLL_MS = 200
const READY_MS = 120_000
/** The data plane of a new node needs a moment, so a problem counts only if it stays. */
const NETWORK_MS = 20_000
/** A node detects a newly installed WireGuard within 30 s. */
const ENCRYPTION_MS = 60_000
const NOTE_MS = 10_000

/** The line that announces a step; undefined for one that is only bookkeeping. */
export function stepText(step: SetupStep): string | undefined {
  const { login, engine, userWithoutAccess } = step.host
  switch (step.kind) {
    case 'install':
      return `${login}: install swarmctl${engine ? '' : ' and the Docker Engine'}`
    case 'wireguard':
      return `${login}: set up WireGuard`
    case 'docker-socket':
      return `${login}: put swarmd at /var/run/docker.sock`
    case 'init':
      return `${login}: start the cluster at ${step.address}`
    case 'join':
      return `${login}: join as a ${step.role} at ${step.address}`
    case 'promote':
      return `${login}: become a manager`
    case 'grant':
      return `${login}: add ${userWithoutAccess} to the group docker, which has the rights of root, for the context`
    case 'reserve':
    case 'remember':
      return undefined
  }
}

export class SetupRun {
  readonly #options: SetupOptions
  #manager: ApiClient | undefined
  /** by login */
  readonly #nodeIds = new Map<string, string>()
  /** The logins of the hosts whose kernels have no WireGuard. */
  readonly withoutWireguard: string[] = []
  /** by login */
  readonly #clients = new Map<string, ApiClient>()

  constructor(options: SetupOptions) {
    this.#options = options
    this.#manager = options.manager
  }

  /** Neighbouring steps of one kind run at once, except that managers join one by one. @throws {CliError} */
  async take(steps: readonly SetupStep[]): Promise<void> {
    const batches: SetupStep[][] = []
    for (const step of steps) {
      const last = batches.at(-1)
      if (last?.[0] && last[0].kind === step.kind && ![last[0], step].some(changesManagers)) last.push(step)
      else batches.push([step])
    }
    for (const [at, batch] of batches.entries()) {
      // The next host's login and its swarmctl start while this one joins. Its own step reports a failure.
      const [next] = batches[at + 1] ?? []
      if (next?.kind === 'join' && batch[0] && !restartsSwarmd(batch[0]))
        void this.#clientOf(next.host).version().catch(ignoreCliError)
      await inParallel(batch, (step) => this.#take(step))
    }
  }

  /** Waits until the hosts are ready as nodes, and tests the network. @returns what does not work */
  async check(hosts: readonly HostFacts[]): Promise<readonly string[]> {
    const ids = hosts.map((host) => this.#nodeId(host))
    const unready = async (): Promise<readonly string[]> => {
      const nodes = await this.#read<readonly NodeJson[]>('/nodes')
      return nodes
        .filter((node) => ids.includes(node.ID) && !hasJoined(node))
        .map((node) =>
          isReady(node)
            ? `node ${nodeName(node)} has not become a manager: the other managers must reach its port 2377/tcp`
            : `node ${nodeName(node)} is not ready: ask "swarmctl why ${nodeReference(node, nodes)}"`,
        )
    }
    let problems = await this.#untilNone(READY_MS, unready)
    if (problems.length === 0 && this.#options.encryption.need !== 'automatic')
      problems = await this.#untilNone(ENCRYPTION_MS, () => this.#encryptionProblems())
    if (problems.length > 0) return problems
    return this.#untilNone(
      NETWORK_MS,
      async () => (await this.#read<NetworkCheckJson>('/swarmd/network-check')).Problems,
    )
  }

  /** Asks for problems until there are none, and names the first if that takes a while. @returns those that remain */
  async #untilNone(withinMs: number, find: () => Promise<readonly string[]>): Promise<readonly string[]> {
    const { clock, stderr } = this.#options.context
    let problems: readonly string[] = []
    const note = clock.setTimer(NOTE_MS, () => problems[0] && stderr.write(`Waiting: ${problems[0]}\n`))
    try {
      await poll(clock, { everyMs: POLL_MS, withinMs }, async () => {
        problems = await find()
        return problems.length === 0
      })
    } finally {
      note.cancel()
    }
    return problems
  }

  /** Gives the cluster's setting for encryption this value; undefined removes it. */
  setEncryption(value: string | undefined): Promise<void> {
    return persist(this.#options.context.clock, async () => {
      const { Spec, Version } = await this.#cluster().json<SwarmJson>('GET', '/swarm')
      const { [CLUSTER.encryption.label]: before, ...others } = Spec.Labels ?? {}
      if (before === value) return
      const body = { ...Spec, Labels: { ...others, ...(value && { [CLUSTER.encryption.label]: value }) } }
      await this.#cluster().text('POST', '/swarm/update', { query: { version: printValue(Version?.Index ?? 0) }, body })
    })
  }

  /** What keeps the cluster from having the encryption that its setting asks for. */
  async #encryptionProblems(): Promise<readonly string[]> {
    const status = await this.#read<EncryptionJson>('/swarmd/encryption')
    if (status.Stage === (status.IsWanted ? 'on' : 'off')) return []
    return [...status.Obstacles, `the encryption is not ${status.IsWanted ? 'on' : 'off'} yet`]
  }

  async clusterId(): Promise<string> {
    return (await this.#read<SwarmJson>('/swarm')).ID
  }

  async #take(step: SetupStep): Promise<void> {
    const { context, contextName, shells } = this.#options
    const { host } = step
    const shell = shells.get(host.login)!
    const text = stepText(step)
    if (text !== undefined) context.stdout.write(context.pasteable(`${text}\n`))
    switch (step.kind) {
      case 'install':
        return this.#install(host, shell)
      case 'wireguard':
        if (!(await installWireguard(shell))) this.withoutWireguard.push(host.login)
        return
      case 'docker-socket':
        return this.#takeSocket(host, shell)
      case 'reserve':
        return saveContext(context.config.directory, contextName, [host.login])
      case 'init':
        return named(host, this.#init(step))
      case 'join':
        return named(host, this.#join(host, step.address, step.role))
      case 'promote':
        return persist(context.clock, () =>
          changeNode(this.#cluster(), this.#nodeId(host), (spec) => ({ ...spec, Role: 'manager' })),
        )
      case 'remember':
        return persist(context.clock, () => rememberLogin(this.#cluster(), this.#nodeId(host), host.login))
      case 'grant':
        return grantSocketAccess(shell)
    }
  }

  async #install(host: HostFacts, shell: HostShell): Promise<void> {
    const { context, packageOf } = this.#options
    await installPackage(shell, await stagePackage(shell, packageOf(host)))
    // The checks have judged a restic that was there before. Otherwise the package may have brought one.
    const warning = host.restic === undefined && resticWarning(await readRestic(shell))
    if (warning) context.stderr.write(`WARNING: ${host.login}: ${warning}\n`)
  }

  async #takeSocket({ membership }: HostFacts, shell: HostShell): Promise<void> {
    const isLocked =
      membership.kind === 'manager' && (await this.#read<SwarmJson>('/swarm')).Spec.EncryptionConfig?.AutoLockManagers
    const { UnlockKey = '' } = isLocked ? await this.#read<{ readonly UnlockKey: string }>('/swarm/unlockkey') : {}
    await setDockerSocket(shell, 'swarmd')
    if (membership.kind !== 'none') await awaitMember(shell, UnlockKey, this.#options.context.clock)
  }

  async #init({ host, address, name, pool }: Extract<SetupStep, { kind: 'init' }>): Promise<void> {
    const client = this.#clientOf(host)
    const { setting } = this.#options.encryption
    const body = {
      ListenAddr: listenAddress(address),
      AdvertiseAddr: address,
      ...pool,
      // Set encryption from the start, so that an interrupted run leaves no unencrypted cluster.
      Spec: { Labels: { [CLUSTER_NAME_LABEL]: name, ...(setting && { [CLUSTER.encryption.label]: setting }) } },
    }
    this.#nodeIds.set(host.login, await client.json<string>('POST', '/swarm/init', { body }))
    this.#manager = client
  }

  async #join(host: HostFacts, address: string, role: Role): Promise<void> {
    const { JoinTokens } = await this.#read<SwarmJson>('/swarm')
    const nodes = await this.#read<readonly NodeJson[]>('/nodes')
    const body = {
      ListenAddr: listenAddress(address),
      AdvertiseAddr: address,
      RemoteAddrs: nodes.flatMap(
        ({ ManagerStatus: status }) => (status?.Reachability === 'reachable' && status.Addr) || [],
      ),
      JoinToken: role === 'manager' ? JoinTokens.Manager : JoinTokens.Worker,
    }
    const client = this.#clientOf(host)
    await client.text('POST', '/swarm/join', { body }).catch((error: unknown) => {
      if (!(error instanceof CliError)) throw error
      throw new CliError(
        `${error.message}\n    It must reach ${body.RemoteAddrs.join(' or ')}. If it cannot, open that port, or choose another network with --advertise-addr.`,
      )
    })
    const { Swarm } = await client.json<InfoJson>('GET', '/info')
    this.#nodeIds.set(host.login, Swarm?.NodeID ?? '')
  }

  #clientOf({ login }: HostFacts): ApiClient {
    const client = this.#clients.get(login) ?? this.#options.shells.get(login)!.client()
    this.#clients.set(login, client)
    return client
  }

  #read<T>(path: string): Promise<T> {
    return persist(this.#options.context.clock, () => this.#cluster().json<T>('GET', path))
  }

  #cluster(): ApiClient {
    assert(this.#manager, 'a plan founds the cluster before it uses it')
    return this.#manager
  }

  #nodeId({ login, membership }: HostFacts): string {
    return 'nodeId' in membership ? membership.nodeId : this.#nodeIds.get(login)!
  }
}

function changesManagers(step: SetupStep): boolean {
  if (step.kind === 'docker-socket') return step.host.membership.kind === 'manager'
  return step.kind === 'promote' || (step.kind === 'join' && step.role === 'manager')
}

function restartsSwarmd({ kind }: SetupStep): boolean {
  return kind === 'install' || kind === 'docker-socket'
}

function listenAddress(advertised: string): string {
  return advertised.includes(':') ? '[::]:2377' : '0.0.0.0:2377'
}

function hasJoined(node: NodeJson): boolean {
  return isReady(node) && (node.Spec.Role !== 'manager' || isReachable(node))
}

/** Puts the host's login before the message of a failure. */
async function named({ login }: HostFacts, work: Promise<void>): Promise<void> {
  try {
    await work
  } catch (error) {
    throw error instanceof CliError ? new CliError(`${login}: ${error.message}`) : error
  }
}
