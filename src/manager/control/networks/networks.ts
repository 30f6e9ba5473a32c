// Cluster networks: create, remove if unused, list. The allocator chooses subnets and VXLAN ids.

import { isNodeLocal } from '../../../api/networks/node-local-network.ts'
import type { Network } from '../../../api/objects.ts'
import { labelWarnings } from '../../../api/settings/warnings.ts'
import type { NetworkSpec } from '../../../api/spec.ts'
import { validateNetworkSpec } from '../../../api/validation/object-checks.ts'
import { invalidArgument, managerRefusal, refusal } from '../../../api/validation/refusal.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import { formatCidr, parseCidr } from '../../../lib/ip/cidr.ts'
import { formatTime, parseTime } from '../../../lib/time/clock.ts'
import { ProposedSubnets } from '../../addresses/proposed-subnets.ts'
import { reportedRoutes } from '../../addresses/reported-routes.ts'
import { allocateNetwork, type NetworkAllocation } from '../../addresses/subnets.ts'
import { redactedText, wholeView } from '../../rbac/scoped-view.ts'
import { checkUnused } from '../../specs/in-use.ts'
import { objectsOf, specsOfReleases } from '../../specs/release-needs.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { type Change, MAX_CHANGES_PER_ENTRY, type StoreView, type Transaction } from '../../store/types.ts'
import { type ControlContext, proposeRemoval } from '../context.ts'
import { equalsOne, type Filters, hasLabels } from '../filters.ts'

/** @returns the new network's id */
export async function createNetwork(context: ControlContext, spec: NetworkSpec): Promise<string> {
  const isLocal = isNodeLocal({ spec })
  if (isLocal) validateNodeLocal(spec)
  else validateNetworkSpec(spec)
  const now = formatTime(context.clock.wallMs())
  const network: Network = {
    kind: 'network',
    id: context.objectId,
    meta: { version: 0, createdAt: now, updatedAt: now },
    spec,
    allocated: isLocal ? { vni: 0, subnets: [] } : undefined,
  }
  const whole = wholeView(context.view)
  const proposed = ProposedSubnets.of(whole)
  let release: (() => void) | undefined
  const build = (view: StoreView): Transaction | undefined => {
    release?.()
    if (view.get('network', network.id) !== undefined) return undefined
    if (view.byName('network', spec.Name ?? '') !== undefined) throw nameTaken(spec.Name ?? '')
    if (isLocal) return [{ kind: 'create', object: network }]
    const ingress = spec.Ingress ? view.ingressNetwork() : undefined
    if (ingress !== undefined) {
      throw managerRefusal('ALREADY_EXISTS', `ingress network (${ingress.id}) is already present`)
    }
    const allocation = allocateNetwork(whole, network.id, spec, {
      avoid: reportedRoutes(whole),
      proposed: proposed.tree,
    })
    if (allocation.kind === 'refused')
      throw notAllocated({ ...allocation, message: redactedText(view, allocation.message) })
    const object = { ...network, allocated: allocation.allocated }
    release = proposed.reserve(object)
    return [{ kind: 'create', object }]
  }
  await proposeCurrent(context, build).finally(() => release?.())
  return network.id
}

/** Validates a node-local network, with libnetwork's error texts. @throws {CodedError} FORBIDDEN, INVALID_ARGUMENT */
function validateNodeLocal(spec: NetworkSpec): void {
  const forbidden = (message: string) => new CodedError('FORBIDDEN', message)
  const { Options: options = {} } = spec.DriverConfiguration ?? {}
  if (spec.Ingress) throw forbidden('Ingress network can only be global scope network')
  validateNetworkSpec({ ...spec, DriverConfiguration: {} })
  if (spec.EnableIPv4 === false) throw refusal('IPv4 cannot be disabled in a Swarm scoped network')
  if (spec.ConfigFrom) {
    const reason = 'are not supported if the network depends on a configuration network'
    const isConfigured = hasIpam(spec) || spec.EnableIPv6 || Object.keys(spec.Labels ?? {}).length > 0
    if (isConfigured) throw forbidden(`user-specified configurations ${reason}`)
    if (Object.keys(options).length > 0) throw forbidden(`network driver options ${reason}`)
  }
}

function hasIpam({ IPAMOptions: { Driver: driver, Configs: configs = [] } = {} }: NetworkSpec): boolean {
  return (
    configs.length > 0 || (driver?.Name || 'default') !== 'default' || Object.keys(driver?.Options ?? {}).length > 0
  )
}

const SETTINGS_IGNORED =
  'nodes ignore the subnets and options of this network: give them to a network with --config-only on each node, and name that with --config-from'

/** Warnings about a new network: settings without effect, and subnets that overlap with routes of the nodes. */
export function networkWarnings(view: StoreView, id: string): readonly string[] {
  const network = view.get('network', id)
  return network ? [...labelWarnings('network', network.spec.Labels), ...addressWarnings(view, network)] : []
}

function addressWarnings(view: StoreView, network: Network): readonly string[] {
  const hasSettings = hasIpam(network.spec) || Object.keys(network.spec.DriverConfiguration?.Options ?? {}).length > 0
  if (isNodeLocal(network) && hasSettings) return [SETTINGS_IGNORED]
  return (network.allocated?.subnets ?? []).flatMap(({ subnet }) => {
    const cidr = parseCidr(subnet)
    const [hidden] = cidr ? reportedRoutes(view).overlapping(cidr) : []
    if (!hidden) return []
    const hostname = hidden.node.description.Hostname ?? hidden.node.id
    const text = `subnet ${subnet} overlaps with the route ${formatCidr(hidden.cidr)} of node ${hostname}: containers on the network cannot reach the addresses behind it`
    return [text]
  })
}

/**
 * The error for a network that cannot be allocated. Swarm would create the network and leave its tasks waiting; swarmd
 * refuses it with the errors of Docker's local network drivers.
 */
function notAllocated({ code, message }: Extract<NetworkAllocation, { kind: 'refused' }>): CodedError {
  const forbidden = code === 'SUBNET_OVERLAP' || code === 'VNI_TAKEN'
  return forbidden ? new CodedError('FORBIDDEN', message) : invalidArgument(message)
}

export function nameTaken(name: string): CodedError {
  return new CodedError('CONFLICT', `network with name ${name} already exists`)
}

/**
 * @param id full id; the caller has looked up the name, because only the caller knows the engine's own networks too
 * @param stopped ids of attachments whose container has stopped; they are removed with the network
 */
export async function removeNetwork(
  context: ControlContext,
  id: string,
  stopped: ReadonlySet<string> = new Set(),
): Promise<void> {
  const isKnown = context.view.get('network', id) !== undefined || context.removal?.id === id
  if (!isKnown) throw managerRefusal('NOT_FOUND', `network ${id} not found`)
  let isComplete = false
  while (!isComplete) {
    isComplete = true
    await proposeRemoval(context, 'network', id, (network, view) => {
      checkUnused(view, network, stopped)
      const attachments = view.tasksUsingNetwork(id).filter((task) => stopped.has(task.id))
      // The network comes last, so that no attachment outlives it if the removal needs several transactions.
      const changes = [...attachments, network].map(
        (one): Change => ({ kind: 'remove', objectKind: one.kind, id: one.id }),
      )
      isComplete = changes.length <= MAX_CHANGES_PER_ENTRY
      return changes.slice(0, MAX_CHANGES_PER_ENTRY)
    })
  }
}

export interface PruneOptions {
  readonly filters: Filters
  /** only networks that were created before this time; undefined: all */
  readonly untilMs: number | undefined
  /** ids of attachments whose container has stopped */
  readonly stopped: ReadonlySet<string>
}

export const PRUNE_FILTERS = ['until', 'label', 'label!']

/**
 * Removes unused networks, except the ingress network and networks that a stored release still needs.
 * @returns names of the removed networks
 */
export async function pruneNetworks(
  context: ControlContext,
  { filters, untilMs, stopped }: PruneOptions,
): Promise<readonly string[]> {
  const removed: string[] = []
  const needed = objectsOf(context.view, specsOfReleases(context.view))
  for (const network of context.view.list('network')) {
    const { Name: name = '', Labels: labels, Ingress: ingress } = network.spec
    const isYoung = untilMs !== undefined && parseTime(network.meta.createdAt) > untilMs
    const excluded = filters.has('label!') && hasLabels(filters, 'label!', labels)
    if (ingress || needed.has(network.id) || isYoung || excluded || !hasLabels(filters, 'label', labels)) continue
    try {
      await removeNetwork(context, network.id, stopped)
      removed.push(name)
    } catch (error) {
      if (!['FAILED_PRECONDITION', 'NOT_FOUND', 'NO_SUCH_OBJECT'].includes(errorCode(error) ?? '')) throw error
    }
  }
  return removed
}

export const NETWORK_FILTERS = ['dangling', 'driver', 'id', 'label', 'name', 'scope', 'type']

/** /networks matches any part of a name or id; other listings match only the beginning. */
export function listNetworks(view: StoreView, filters: Filters): readonly Network[] {
  const containsOne = (name: string, text: string) => filters.get(name)?.some((value) => text.includes(value)) ?? true
  const dangling = filters.get('dangling')?.[0]
  return view
    .list('network')
    .filter(
      (network) =>
        containsOne('name', network.spec.Name ?? '') &&
        containsOne('id', network.id) &&
        equalsOne(filters, 'driver', network.spec.DriverConfiguration?.Name ?? 'overlay') &&
        equalsOne(filters, 'scope', 'swarm') &&
        equalsOne(filters, 'type', 'custom') &&
        hasLabels(filters, 'label', network.spec.Labels) &&
        (dangling === undefined || isTrue(dangling) === (view.servicesUsingNetwork(network.id).length === 0)),
    )
}

function isTrue(value: string): boolean {
  return value === '1' || value.toLowerCase() === 'true'
}
