// Answers a container's DNS query if the name belongs to one of the container's networks. The caller forwards all other queries.

import { formatAddress, type IpAddress, parseAddress } from '../../lib/ip/cidr.ts'
import type { EngineNames } from '../driver/engine-names.ts'
import {
  CLASS_ANY,
  CLASS_IN,
  encodeAliased,
  encodeName,
  encodeRecord,
  type Query,
  RCODE,
  type Reply,
  TYPE,
} from './message.ts'
import {
  type ExternalHost,
  type Found,
  leadsSomewhere,
  type NameTable,
  named,
  VIRTUAL_TTL_SECONDS,
} from './name-table.ts'

/** The part of a reply that can be cached, since it is the same for all containers on the same networks. */
export interface OwnAnswer extends Pick<Reply, 'rcode' | 'records'> {
  /** Set if the addresses of this host must follow `records`, which is then its CNAME record or empty; see `externalAnswer`. */
  readonly external?: ExternalHost
}

/** What the name servers say about the host of an external service. */
export interface HostAnswer {
  readonly rcode: number
  readonly ttlSeconds: number
  readonly addresses: readonly IpAddress[]
  /** Set if no name server has given this answer. */
  readonly isUnanswered?: true
}

/** That answer without the refused addresses. */
export interface Resolved extends Omit<HostAnswer, 'addresses'> {
  readonly allowed: readonly string[]
  /** For each address that was left out: a text such as "127.0.0.1 is a loopback address". */
  readonly refusals: readonly string[]
}

/** An alias that only one container knows (`--link`). */
export interface Link {
  readonly alias: string
  readonly target: string
  /** The network on which `target` is looked up: the cluster's id of the network, or the engine's id if it is no cluster network. */
  readonly networkId: string
}

/** The names that a container can resolve. */
export interface NameScope {
  /**
   * Ids of the container's cluster networks, sorted by network name. The ingress and egress networks have no DNS names and are left out.
   */
  readonly networkIds: readonly string[]
  /** Ids of the container's user-defined engine networks, sorted by network name. As in Docker, they are searched after `networkIds`. */
  readonly engineNetworkIds: readonly string[]
  readonly links: readonly Link[]
  /** Name of the container's stack; empty if the container is not a task of a stack. */
  readonly stack: string
  /** Id of the container's service; undefined if it is no task. */
  readonly serviceId?: string | undefined
  /** Id of the container's task while it is not ready; otherwise undefined. */
  readonly startingTaskId?: string | undefined
}

export interface Names {
  readonly cluster: NameTable
  readonly engine: EngineNames
}

/**
 * The query types that this server answers itself for the name of a container or service. An MX query gets an empty answer, so that mail
 * goes to the name's address. All other types are forwarded, as in Docker: a container's alias may equal a public domain, and a program may
 * need the other records of that domain.
 */
const OWN_TYPES: ReadonlySet<number> = new Set([TYPE.A, TYPE.AAAA, TYPE.MX])

/** Returns this server's own answer to the query, or `undefined` if the query must be forwarded to other name servers. */
export function answerOf(
  names: Names,
  scope: NameScope,
  query: Pick<Query, 'name' | 'type' | 'class'>,
): OwnAnswer | undefined {
  const { name, type } = query
  if (query.class !== CLASS_IN && query.class !== CLASS_ANY) return undefined
  const address = reverseAddress(name)
  if (address !== undefined) {
    const local = names.engine.findName(scope.engineNetworkIds, address)
    const owners = names.cluster.findNames(scope.networkIds, address) ?? (local === undefined ? undefined : [local])
    return owners && reverseAnswer(owners, type)
  }
  if (!OWN_TYPES.has(type) && !(type === TYPE.CNAME && names.cluster.hasExternals)) return undefined
  const found = find(names, scope, name)
  if (found.kind === 'external') {
    const records = type === TYPE.MX ? [] : cnameOf(names, scope, found.target)
    return { rcode: RCODE.NOERROR, records, ...((type === TYPE.A || type === TYPE.AAAA) && { external: found.target }) }
  }
  if (found.kind === 'unknown' || type === TYPE.CNAME) return undefined
  if (found.kind === 'nonexistent') return { rcode: RCODE.NXDOMAIN, records: [] }
  const records = found.addresses.filter((each) => type === each.type)
  return { rcode: RCODE.NOERROR, records: records.map(({ record }) => record) }
}

/**
 * The CNAME record lives as briefly as a virtual address, so that clients notice when the label changes. There is none if the client
 * knows the host as a name of the cluster, since it might follow the record there.
 */
function cnameOf(names: Names, scope: NameScope, { host, port }: ExternalHost): readonly Buffer[] {
  const isOutsideName = port === undefined && !parseAddress(host) && find(names, scope, host).kind === 'unknown'
  const data = isOutsideName ? encodeName(host) : undefined
  return data ? [encodeRecord(TYPE.CNAME, VIRTUAL_TTL_SECONDS, data)] : []
}

/** Completes an answer that has `external`. Only behind a CNAME record do the addresses keep their own time to live. */
export function externalAnswer(query: Query, { records: [cname] }: OwnAnswer, resolved: Resolved): OwnAnswer {
  const { rcode, allowed, ttlSeconds } = resolved
  if (rcode !== RCODE.NOERROR || allowed.length === 0) return { rcode, records: [] }
  const addresses = named(allowed, cname ? ttlSeconds : Math.min(ttlSeconds, VIRTUAL_TTL_SECONDS))
  const records = addresses.map(({ record }) => record)
  return { rcode, records: cname ? encodeAliased(query, cname, records) : records }
}

function find(names: Names, scope: NameScope, name: string): Found {
  for (const { alias, target, networkId } of scope.links) {
    if (alias !== name) continue
    const found = findOn(names, { networkIds: [networkId], engineNetworkIds: [networkId], stack: '' }, target)
    if (found.kind !== 'unknown') return found
  }
  return findOn(names, scope, name)
}

function findOn({ cluster, engine }: Names, scope: Omit<NameScope, 'links'>, name: string): Found {
  const itself = scope.startingTaskId && cluster.findItself(scope.startingTaskId, scope.networkIds, name, scope.stack)
  const found = itself || cluster.find(scope.networkIds, name, scope.stack, scope.serviceId)
  if (leadsSomewhere(found)) return found
  const local = engine.find(scope.engineNetworkIds, name)
  return local ? { kind: 'addresses', addresses: named(local, 0) } : found
}

function reverseAnswer(names: readonly string[], type: number): OwnAnswer {
  if (names.length === 0) return { rcode: RCODE.NXDOMAIN, records: [] }
  const records = type === TYPE.PTR || type === TYPE.ANY ? names.flatMap((name) => encodeName(name) ?? []) : []
  return { rcode: RCODE.NOERROR, records: records.map((data) => encodeRecord(TYPE.PTR, 0, data)) }
}

const REVERSE_V4 = '.in-addr.arpa'
const REVERSE_V6 = '.ip6.arpa'

/** The address in a reverse name such as `5.1.0.10.in-addr.arpa`; `undefined` for other names. */
function reverseAddress(name: string): string | undefined {
  if (name.endsWith(REVERSE_V4)) {
    const parts = name.slice(0, -REVERSE_V4.length).split('.')
    const valid = parts.length === 4 && parts.every((part) => /^(0|[1-9]\d{0,2})$/.test(part) && Number(part) < 256)
    return valid ? parts.toReversed().join('.') : undefined
  }
  if (name.endsWith(REVERSE_V6)) {
    const parts = name.slice(0, -REVERSE_V6.length).split('.')
    if (parts.length !== 32 || !parts.every((part) => /^[0-9a-f]$/.test(part))) return undefined
    return formatAddress({ family: 6, value: BigInt(`0x${parts.toReversed().join('')}`) })
  }
  return undefined
}
