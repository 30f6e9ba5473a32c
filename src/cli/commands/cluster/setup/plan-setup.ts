// Decides what `cluster create` and `cluster add` do. The steps follow from the state of the hosts and the cluster, so a second run
// continues the first. Pure.

import type { NodeJson } from '../../../../api/responses/docker-json.ts'
import { SSH_LABEL } from '../../../../api/settings/written.ts'
import { DEFAULT_DATA_PATH_PORT } from '../../../../api/validation/defaults.ts'
import { compareText } from '../../../../lib/text/compare-text.ts'
import type { HostFacts } from '../hosts/host-facts.ts'
import { leadsTo, nodeName, nodeReference } from '../hosts/node-logins.ts'
import type { PackageFile } from '../package/package-source.ts'
import type { SavedContext } from '../saved-context.ts'
import { type AddressPool, checkPool } from './address-pool.ts'
import { checkClocks, checkIdentities, checkNewHost, hostWarnings, withoutRepeats } from './check-hosts.ts'
import { type AddressChoice, chooseAddresses, namedAddress } from './choose-addresses.ts'
import { type EncryptionPlan, planEncryption } from './plan-encryption.ts'
import type { Placed, Reach } from './reach.ts'
import { triedAddresses } from './tried-addresses.ts'

export type Role = 'manager' | 'worker'

export type Goal =
  | {
      readonly kind: 'create'
      readonly name: string
      readonly managers: number | undefined
      readonly pool?: AddressPool
    }
  | { readonly kind: 'add'; readonly role: Role }

export interface ClusterFacts {
  /** undefined if the cluster was set up by hand */
  readonly name: string | undefined
  /** the value of its setting for encryption */
  readonly encryption?: string | undefined
  /** its feature level */
  readonly level: number
  readonly nodes: readonly NodeJson[]
  readonly dataPort: number | undefined
  readonly pool?: AddressPool
  readonly clockAheadMs: HostFacts['clockAheadMs']
}

export interface Situation {
  readonly goal: Goal
  /** the listed hosts that have answered, in the order of the command line */
  readonly hosts: readonly HostFacts[]
  /** why each of the other listed hosts, or their cluster, has not */
  readonly failures: readonly string[]
  /** For `create`, the cluster that a listed host manages. */
  readonly cluster: ClusterFacts | undefined
  /** For `create`, the context with the cluster's name; for `add`, the context in use. */
  readonly context: SavedContext | undefined
  readonly advertise: readonly string[]
  /** the result of the test of addresses; undefined if there was none */
  readonly reach?: Reach | undefined
  /** the value of --encrypt; undefined without the flag */
  readonly encrypt?: boolean | undefined
  /** whether swarmd is to be put at /var/run/docker.sock */
  readonly takesSocket?: boolean
  readonly files: readonly PackageFile[]
  /** the version of this swarmctl */
  readonly version: string
}

export type SetupStep =
  | { readonly kind: 'install' | 'wireguard' | 'docker-socket'; readonly host: HostFacts }
  /** Saves the context with this one host, so that a later run with other hosts makes no second cluster. */
  | { readonly kind: 'reserve'; readonly host: HostFacts }
  | {
      readonly kind: 'init'
      readonly host: HostFacts
      readonly address: string
      readonly name: string
      readonly pool: AddressPool
    }
  | { readonly kind: 'join'; readonly host: HostFacts; readonly address: string; readonly role: Role }
  | { readonly kind: 'promote' | 'remember' | 'grant'; readonly host: HostFacts }

export interface SetupPlan {
  /** If there are findings, there are no steps. */
  readonly findings: readonly string[]
  readonly warnings: readonly string[]
  readonly steps: readonly SetupStep[]
  readonly encryption: EncryptionPlan
  /** The logins that the context has at the end; empty if no context is written. */
  readonly contextLogins: readonly string[]
}

export function planSetup(situation: Situation): SetupPlan {
  const { goal, cluster, files, encrypt, reach } = situation
  const repeats = withoutRepeats(situation.hosts)
  const hosts = repeats.distinct
  const fresh = hosts.filter(({ membership }) => membership.kind === 'none')
  const members = hosts.flatMap((host) => placed(host, nodeOf(cluster, host)?.Status?.Addr))
  const managers = chooseManagers(situation)
  const choice = addressesOf(situation, fresh, members, managers)
  const encryption = planEncryption({
    asked: encrypt,
    cluster: cluster && { setting: cluster.encryption, level: cluster.level },
    addresses: [...memberAddresses(cluster), ...choice.addresses.values()],
    placed: fresh.flatMap((host) => placed(host, choice.addresses.get(host.login))),
    reach,
  })
  const findings = [
    ...situation.failures,
    ...repeats.findings,
    ...hosts.flatMap((host) => checkMembership(situation, host)),
    ...fresh.flatMap((host) => checkNewHost(host, files, cluster?.dataPort ?? DEFAULT_DATA_PATH_PORT)),
    ...checkIdentities(hosts),
    ...checkClocks(cluster ? fresh : hosts, cluster?.clockAheadMs),
    ...choice.findings,
    ...members.flatMap((member) => checkAddress(situation, member)),
    ...checkContext(situation),
    ...(goal.kind === 'create' && cluster?.name === goal.name ? checkPool(goal.pool ?? {}, cluster.pool ?? {}) : []),
  ]
  if (findings.length > 0) return { findings, warnings: [], steps: [], encryption, contextLogins: [] }
  const contextLogins = contextLoginsOf(situation, managers)
  const steps: readonly SetupStep[] = [
    ...fresh.filter((host) => needsPackage(situation, host)).map((host) => ({ kind: 'install', host }) as const),
    ...(encryption.need === 'none' || encryption.need === 'ended'
      ? []
      : cluster?.encryption === 'on'
        ? fresh
        : hosts
    ).map((host) => ({ kind: 'wireguard', host }) as const),
    ...(situation.takesSocket ? hosts : []).map((host) => ({ kind: 'docker-socket', host }) as const),
    ...membershipSteps(situation, managers, choice.addresses),
    // A stored login stays, because all admins share it, and this one may be an alias of one machine.
    ...hosts
      .filter((host) => nodeOf(cluster, host)?.Spec.Labels?.[SSH_LABEL] === undefined)
      .map((host) => ({ kind: 'remember', host }) as const),
    ...managers
      .filter(({ login, userWithoutAccess }) => userWithoutAccess !== '' && contextLogins.includes(login))
      .map((host) => ({ kind: 'grant', host }) as const),
  ]
  return {
    findings,
    warnings: [...fresh.flatMap(hostWarnings), ...clusterWarnings(situation, managers, steps), ...encryption.warnings],
    steps,
    encryption,
    contextLogins,
  }
}

function placed(host: HostFacts, address: string | undefined): readonly Placed[] {
  return address ? [{ host, address }] : []
}

function addressesOf(
  { cluster, advertise: wanted, reach, encrypt }: Situation,
  fresh: readonly HostFacts[],
  members: readonly Placed[],
  managers: readonly HostFacts[],
): AddressChoice {
  const guess = chooseAddresses(fresh, memberAddresses(cluster), wanted)
  if (!reach) return guess
  const dataPort = cluster?.dataPort ?? DEFAULT_DATA_PATH_PORT
  const encrypts = encrypt ?? (cluster && cluster.encryption === 'on')
  const logins = managers.map(({ login }) => login)
  const tried = triedAddresses(guess, { reach, fresh, members, managers: logins, wanted, dataPort, encrypts })
  // Unlisted nodes were not tested, so the test cannot show that another network would work.
  const isPartial = members.length < (cluster?.nodes.length ?? 0)
  return isPartial ? { addresses: guess.addresses, findings: guess.findings } : tried
}

/** Refuses an --advertise-addr that differs from a node's address. That address cannot change, so the flag would have no effect. */
function checkAddress({ advertise, cluster }: Situation, { host, address }: Placed): readonly string[] {
  const named = namedAddress(host, advertise)
  const fits =
    advertise.includes(address) ||
    namedAddress(
      { ...host, outerAddress: undefined, addresses: host.addresses.filter((one) => one.address === address) },
      advertise,
    )
  if (named === undefined || named === address || fits) return []
  const leave =
    cluster?.nodes.length === 1
      ? 'save the cluster with "swarmctl swarm backup", then delete it with "swarmctl swarm leave --force" there'
      : 'take it out with "swarmctl cluster remove"'
  return [
    `${host.login}: it is a node at ${address}, but --advertise-addr names ${named}. Leave the flag out to keep that address. To change it, first ${leave}`,
  ]
}

/** Three managers survive the loss of one. Two survive none, and fail twice as often as one. */
function usualManagers(nodes: number): number {
  return nodes >= 3 ? 3 : 1
}

function nodeOf(cluster: ClusterFacts | undefined, { membership }: HostFacts): NodeJson | undefined {
  return 'nodeId' in membership ? cluster?.nodes.find(({ ID }) => ID === membership.nodeId) : undefined
}

function isManager(node: NodeJson | undefined): boolean {
  return node?.Spec.Role === 'manager'
}

function memberAddresses(cluster: ClusterFacts | undefined): readonly string[] {
  const nodes = (cluster?.nodes ?? []).toSorted((a, b) => Number(isManager(b)) - Number(isManager(a)))
  return nodes.flatMap(({ Status }) => Status?.Addr || [])
}

function needsPackage({ files, version }: Situation, host: HostFacts): boolean {
  return files.length > 0 || host.version !== version || !host.isSwarmdRunning || host.isInstalling || !host.engine
}

function checkMembership({ goal, cluster, failures }: Situation, host: HostFacts): readonly string[] {
  const { login, membership, hostname } = host
  switch (membership.kind) {
    case 'none': {
      const nodes = cluster?.nodes ?? []
      const namesakes = nodes.filter((node) => nodeName(node) === hostname)
      const former = namesakes.find(({ Status }) => Status?.State === 'down') ?? namesakes[0]
      return former
        ? [
            `${login}: the cluster has another node named ${hostname}. If this host was reinstalled, first run "swarmctl cluster remove ${nodeReference(former, nodes)}"; otherwise rename it`,
          ]
        : []
    }
    case 'joining':
      return [
        `${login}: it is still joining a cluster. Wait and try again, or end that with "swarmctl swarm leave --force" there`,
      ]
    case 'unusable':
      return [`${login}: it has the state of a cluster, but cannot use it: ${membership.why}`]
    case 'manager':
    case 'worker': {
      // The host that has not answered may be this node's manager.
      if (!cluster && failures.length > 0) return []
      const leave = 'take it out with "swarmctl cluster remove" there, or with "swarmctl swarm leave"'
      if (!nodeOf(cluster, host)) {
        const where = cluster ? 'another cluster' : 'a cluster that no listed host manages: list a manager too, or'
        return [`${login}: it is a node of ${where}${cluster ? ':' : ''} ${leave}`]
      }
      if (goal.kind === 'add' || cluster?.name === goal.name) return []
      const which = cluster?.name === undefined ? 'another cluster' : `the cluster ${cluster.name}`
      return [`${login}: it is a node of ${which}: extend that with "swarmctl cluster add", or ${leave}`]
    }
  }
}

/** A context of the same name must lead to these hosts. While they have no cluster, any other host of the context may have one. */
function checkContext({ goal, context, cluster, hosts, failures }: Situation): readonly string[] {
  if (goal.kind === 'add' || !context || failures.length > 0) return []
  const others = context.logins.filter((login) => !hosts.some((host) => host.login === login))
  if (others.length < context.logins.length && (cluster || others.length === 0)) return []
  const advice = `choose another name, or remove the context: "docker context rm -f ${goal.name}", or delete ${context.folder}`
  return [
    others.length > 0
      ? `the context ${goal.name} exists, and leads to ${others.join(', ')}. To continue with that cluster, list its hosts in this way; otherwise ${advice}`
      : `the context ${goal.name} exists: ${advice}`,
  ]
}

/** The listed hosts that are managers at the end. For a new cluster, the first of them founds it. */
function chooseManagers({ goal, hosts, cluster, context }: Situation): readonly HostFacts[] {
  const present = hosts.filter((host) => isManager(nodeOf(cluster, host)))
  if (goal.kind === 'add') return goal.role === 'manager' ? hosts : present
  const wanted = goal.managers ?? usualManagers(hosts.length)
  if (cluster) {
    const lacking = Math.max(0, wanted - cluster.nodes.filter(isManager).length)
    return [...present, ...hosts.filter((host) => !present.includes(host)).slice(0, lacking)]
  }
  // A killed run may still be founding the cluster on the host that it has reserved. The order of names makes two runs at once agree.
  const reserved = hosts.filter(({ login }) => login === context?.logins[0])
  const others = hosts.filter((host) => !reserved.includes(host)).slice(0, wanted - reserved.length)
  return [...reserved, ...others.toSorted((a, b) => compareText(a.hostname, b.hostname))]
}

function membershipSteps(
  { goal, hosts, cluster }: Situation,
  managers: readonly HostFacts[],
  addresses: ReadonlyMap<string, string>,
): readonly SetupStep[] {
  const workers = hosts.filter((host) => !managers.includes(host))
  return [...managers, ...workers].flatMap((host, at): readonly SetupStep[] => {
    const role = managers.includes(host) ? 'manager' : 'worker'
    const address = addresses.get(host.login)
    if (address === undefined)
      return role === 'manager' && !isManager(nodeOf(cluster, host)) ? [{ kind: 'promote', host }] : []
    if (cluster || at > 0 || goal.kind === 'add') return [{ kind: 'join', host, address, role }]
    return [
      { kind: 'reserve', host },
      { kind: 'init', host, address, name: goal.name, pool: goal.pool ?? {} },
    ]
  })
}

function contextLoginsOf(
  { goal, context, hosts, cluster }: Situation,
  managers: readonly HostFacts[],
): readonly string[] {
  const saved = context?.logins ?? []
  if (goal.kind === 'add' && (saved.length === 0 || managers.length === 0)) return []
  // Another admin may have removed a manager. The only address of a context has just answered to `add`, under whatever alias.
  const stays = (login: string): boolean =>
    (goal.kind === 'add' && saved.length === 1) ||
    (cluster?.nodes ?? []).some((node) => isManager(node) && leadsTo(login, node))
  const unlisted = saved.filter((login) => stays(login) && !hosts.some((host) => host.login === login))
  const listed = managers.map(({ login }) => login)
  const all = [...unlisted, ...listed]
  return [...new Set([...saved.filter((login) => all.includes(login)), ...all])]
}

function clusterWarnings(
  { cluster, files, version }: Situation,
  managers: readonly HostFacts[],
  steps: readonly SetupStep[],
): readonly string[] {
  const nodes = cluster?.nodes ?? []
  const joining = steps.filter(({ kind }) => kind === 'init' || kind === 'join').length
  const count = nodes.filter(isManager).length + managers.filter((host) => !isManager(nodeOf(cluster, host))).length
  const running = nodes.find(({ ManagerStatus }) => ManagerStatus?.Leader)?.Description?.SwarmdVersion
  return [
    ...(count < usualManagers(nodes.length + joining) || count % 2 === 0
      ? [
          `the cluster will have ${count === 1 ? 'one manager' : `${count} managers`}, but it takes three to survive the loss of one, and five for two ("swarmctl node promote NODE")`,
        ]
      : []),
    ...(joining > 0 && files.length === 0 && running !== undefined && running !== version
      ? [`the leader runs ${running}, and new nodes get ${version}; --package installs another version`]
      : []),
  ]
}
