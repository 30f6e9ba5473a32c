// Knows all kernel entries that should exist. Only the entries of changed records are updated, so that the cost
// of a change does not depend on the number of records. A change of a network, a node's address or the smallest
// MTU also updates the entries of records that depend on it.

import type { DataPlaneKey, OverlayNetwork, Peer } from '../../api/networks/data-plane.ts'
import { atOnce, type Steps } from '../../lib/async/slices.ts'
import { SetMap } from '../../lib/collections/set-map.ts'
import { type DataPlaneConfig, gatewayBlock, gatewayNetwork } from '../records/data-plane-config.ts'
import { type DesiredState, EMPTY_STATE, encryptionStage, type LocalAttachment } from '../records/desired-state.ts'
import {
  type DeriveContext,
  deriveBase,
  deriveEndpoint,
  deriveLocal,
  deriveNetwork,
  derivePeer,
  deriveService,
} from './derive.ts'
import { type EntryMap, entryKey, isIpv6, type KernelEntry, sameEntry } from './entry.ts'
import { underlayMtu } from './mtu.ts'

/**
 * `before` has the removed entries and the old versions of changed ones. `after` has the added entries and the new
 * versions of changed ones.
 */
export interface KernelChange {
  readonly before: EntryMap
  readonly after: EntryMap
}

interface Claim {
  readonly subject: string
  readonly entry: KernelEntry
}

const BASE = 'base'

export class DesiredKernel {
  readonly #config: DataPlaneConfig
  readonly #ipv6: boolean
  readonly #entries = new Map<string, KernelEntry>()
  /**
   * For each entry's key, the record whose entry is used. Several records may want an entry with the same key, for
   * example while an address moves to another task. The latest entry is used, and the others are in `#waiting`.
   */
  readonly #owners = new Map<string, string>()
  readonly #waiting = new Map<string, readonly Claim[]>()
  readonly #keysOf = new Map<string, readonly string[]>()
  /** End points by their network (`network/ID`) and by their node (`node/NUMBER`). */
  readonly #endpointsOf = new SetMap()
  /** Node numbers by node id. */
  readonly #numbers = new Map<string, number>()
  /** Keys in `#endpointsOf` under which each end point is listed. */
  readonly #groupsOf = new Map<string, readonly string[]>()
  readonly #locals = new Map<string, LocalAttachment>()
  #state: DesiredState = EMPTY_STATE
  #hasAddress = true
  #around: DeriveContext
  #encryptedEndpoints = new Set<string>()

  constructor(config: DataPlaneConfig, ipv6 = true) {
    this.#config = config
    this.#ipv6 = ipv6
    this.#around = this.#look()
    this.#collect(() => this.#put(BASE, deriveBase(this.#around)))
  }

  get entries(): EntryMap {
    return this.#entries
  }

  get surroundings(): DeriveContext {
    return this.#around
  }

  get locals(): ReadonlyMap<string, LocalAttachment> {
    return this.#locals
  }

  /** @param changed keys of the records that changed since the last call; `undefined`: any record may have changed */
  apply(state: DesiredState, changed: readonly DataPlaneKey[] | undefined): KernelChange {
    return atOnce(this.applySteps(state, changed))
  }

  /**
   * Like `apply`, but in steps, between which other work can run. No other method may be called before the last step.
   * If records change between two steps, their keys must be passed to the next call.
   */
  *applySteps(state: DesiredState, changed: readonly DataPlaneKey[] | undefined): Steps<KernelChange> {
    this.#state = state
    const keys = changed ?? this.#everything()
    for (const key of keys) {
      if (key.kind !== 'end-point') continue
      this.#group(key.id)
      yield
    }
    const before = this.#around
    // a change of a peer, a network or this node's own record may affect the entries of all other records
    const wide =
      changed === undefined ||
      keys.some(({ kind }) => kind === 'peer' || kind === 'overlay-network') ||
      !sameSelf(before.self, this.#state.self)
    this.#around = wide ? this.#look() : { ...before, encryptedGateway: this.#encryptedEndpoints.size > 0 }
    const all = changed === undefined || this.#changedForAll(before)
    const concerned = all ? this.#everything() : this.#withDependents(keys)
    for (const key of keys) if (key.kind === 'peer') this.#note(key.id)
    this.#touched = new Map()
    const subjects = new Set<string>()
    for (const key of concerned) subjects.add(`${key.kind}/${key.id}`)
    for (const subject of subjects) {
      this.#derive(subject)
      yield
    }
    if (all || before.encryptedGateway !== this.#around.encryptedGateway || gatewayChanged(before, this.#around)) {
      this.#put(BASE, deriveBase(this.#around))
    }
    const networks = new Set(keys.filter(({ kind }) => kind === 'overlay-network').map(({ id }) => id))
    for (const local of this.#locals.values()) {
      if (all || networks.has(local.networkId)) this.#putLocal(local)
    }
    yield
    return yield* this.#difference()
  }

  /** Sets `DeriveContext.hasAddress`, in steps like `applySteps`. */
  hasAddressSteps(hasAddress: boolean): Steps<KernelChange> {
    this.#hasAddress = hasAddress
    return this.applySteps(this.#state, undefined)
  }

  attach(...locals: readonly LocalAttachment[]): KernelChange {
    return this.#collect(() => {
      for (const local of locals) {
        this.#locals.set(local.endpointId, local)
        this.#putLocal(local)
      }
    })
  }

  detach(endpointId: string): KernelChange {
    return this.#collect(() => {
      this.#locals.delete(endpointId)
      this.#put(`local/${endpointId}`, [])
    })
  }

  #putLocal(local: LocalAttachment): void {
    this.#put(`local/${local.endpointId}`, deriveLocal(local, this.#around))
  }

  #changedForAll(before: DeriveContext): boolean {
    const after = this.#around
    return (
      !sameSelf(before.self, after.self) ||
      before.underlayMtu !== after.underlayMtu ||
      before.encryption !== after.encryption ||
      gatewayChanged(before, after) ||
      before.encryptedGateway !== after.encryptedGateway
    )
  }

  #look(): DeriveContext {
    const { self, networks, peers } = this.#state
    const gateway = gatewayNetwork(networks.values())
    return {
      config: this.#config,
      ipv6: this.#ipv6,
      self,
      hasAddress: this.#hasAddress,
      networks,
      peersByNumber: new Map([...peers.values()].map((peer): [number, Peer] => [peer.number, peer])),
      gateway,
      block: self && gateway && gatewayBlock(this.#config, gateway, self.number),
      underlayMtu: underlayMtu(peers.values()),
      encryption: encryptionStage(this.#state),
      encryptedGateway: this.#encryptedEndpoints.size > 0,
    }
  }

  /** Keys of all records, both in the current state and in the previous one. */
  #everything(): readonly DataPlaneKey[] {
    const { peers, networks, endpoints, services } = this.#state
    // `#keysOf` misses removed records that had no kernel entry, so the keys of `#numbers` and `#groupsOf` are added below.
    const known = [...this.#keysOf.keys()].flatMap((subject) => recordKey(subject) ?? [])
    return [
      ...known,
      ...[...this.#numbers.keys(), ...peers.keys()].map((id) => ({ kind: 'peer', id }) as const),
      ...[...networks.keys()].map((id) => ({ kind: 'overlay-network', id }) as const),
      ...[...this.#groupsOf.keys(), ...endpoints.keys()].map((id) => ({ kind: 'end-point', id }) as const),
      ...[...services.keys()].map((id) => ({ kind: 'overlay-service', id }) as const),
    ]
  }

  #withDependents(keys: readonly DataPlaneKey[]): readonly DataPlaneKey[] {
    return keys.flatMap((key): readonly DataPlaneKey[] => {
      if (key.kind === 'peer') {
        const numbers = new Set([this.#numbers.get(key.id), this.#state.peers.get(key.id)?.number])
        return [key, ...[...numbers].flatMap((number) => this.#endpointsIn(`node/${number}`))]
      }
      if (key.kind !== 'overlay-network') return [key]
      const services = [...this.#state.services.entries()].filter(([, { networkId }]) => networkId === key.id)
      return [
        key,
        ...this.#endpointsIn(`network/${key.id}`),
        ...services.map(([id]) => ({ kind: 'overlay-service', id }) as const),
      ]
    })
  }

  #endpointsIn(group: string): readonly DataPlaneKey[] {
    return [...this.#endpointsOf.of(group)].map((id) => ({ kind: 'end-point', id }))
  }

  /** Remembers a peer's number, so that the node's end points are still found after the peer's record was removed. */
  #note(nodeId: string): void {
    const peer = this.#state.peers.get(nodeId)
    if (peer) this.#numbers.set(nodeId, peer.number)
    else this.#numbers.delete(nodeId)
  }

  /** Updates the groups in `#endpointsOf` after a change of an end point. */
  #group(id: string): void {
    for (const group of this.#groupsOf.get(id) ?? []) this.#endpointsOf.delete(group, id)
    const endpoint = this.#state.endpoints.get(id)
    const isEncrypted = endpoint?.encrypted || this.#state.networks.get(endpoint?.networkId ?? '')?.encrypted
    if (isEncrypted) this.#encryptedEndpoints.add(id)
    else this.#encryptedEndpoints.delete(id)
    if (!endpoint) {
      this.#groupsOf.delete(id)
      return
    }
    const groups = [`network/${endpoint.networkId}`, `node/${endpoint.nodeNumber}`]
    this.#groupsOf.set(id, groups)
    for (const group of groups) this.#endpointsOf.add(group, id)
  }

  #derive(subject: string): void {
    const key = recordKey(subject)
    if (!key) return
    this.#put(subject, this.#entriesOf(key))
  }

  #entriesOf({ kind, id }: DataPlaneKey): readonly KernelEntry[] {
    switch (kind) {
      case 'peer': {
        const peer = this.#state.peers.get(id)
        return peer ? derivePeer(peer, this.#around) : []
      }
      case 'overlay-network': {
        const network = this.#state.networks.get(id)
        return network ? deriveNetwork(network, this.#around) : []
      }
      case 'end-point': {
        const endpoint = this.#state.endpoints.get(id)
        return endpoint ? deriveEndpoint(endpoint, this.#around) : []
      }
      case 'overlay-service': {
        const service = this.#state.services.get(id)
        return service ? deriveService(service, this.#around) : []
      }
    }
  }

  #touched = new Map<string, KernelEntry | undefined>()

  #collect(work: () => void): KernelChange {
    this.#touched = new Map()
    work()
    return atOnce(this.#difference())
  }

  /** Returns the entries that have changed since `#touched` was emptied. */
  *#difference(): Steps<KernelChange> {
    const before = new Map<string, KernelEntry>()
    const after = new Map<string, KernelEntry>()
    for (const [key, old] of this.#touched) {
      const now = this.#entries.get(key)
      if (old && now && sameEntry(old, now)) continue
      if (old) before.set(key, old)
      if (now) after.set(key, now)
      yield
    }
    return { before, after }
  }

  #put(subject: string, derived: readonly KernelEntry[]): void {
    const entries = this.#ipv6 ? derived : derived.filter((entry) => !isIpv6(entry))
    const keys = entries.map(entryKey)
    for (const key of this.#keysOf.get(subject) ?? []) if (!keys.includes(key)) this.#claim(key, subject, undefined)
    if (keys.length === 0) this.#keysOf.delete(subject)
    else this.#keysOf.set(subject, keys)
    for (const [at, key] of keys.entries()) this.#claim(key, subject, entries[at])
  }

  #claim(key: string, subject: string, entry: KernelEntry | undefined): void {
    const old = this.#entries.get(key)
    const owner = this.#owners.get(key)
    if (!this.#touched.has(key)) this.#touched.set(key, old)
    const waiting = this.#waiting.get(key)?.filter((claim) => claim.subject !== subject) ?? []
    if (entry) {
      // If this record's entry is already in `#waiting` and has not changed, it stays there and does not displace the entry in use.
      if (this.#waiting.get(key)?.some((claim) => claim.subject === subject && sameEntry(claim.entry, entry))) return
      if (old && owner !== undefined && owner !== subject)
        this.#setWaiting(key, [...waiting, { subject: owner, entry: old }])
      else this.#setWaiting(key, waiting)
      this.#entries.set(key, entry)
      this.#owners.set(key, subject)
      return
    }
    if (owner !== subject) {
      this.#setWaiting(key, waiting)
      return
    }
    const next = waiting.pop()
    this.#setWaiting(key, waiting)
    if (next) {
      this.#entries.set(key, next.entry)
      this.#owners.set(key, next.subject)
    } else {
      this.#entries.delete(key)
      this.#owners.delete(key)
    }
  }

  #setWaiting(key: string, claims: readonly Claim[]): void {
    if (claims.length > 0) this.#waiting.set(key, claims)
    else if (this.#waiting.size > 0) this.#waiting.delete(key)
  }
}

function recordKey(subject: string): DataPlaneKey | undefined {
  const slash = subject.indexOf('/')
  const kind = subject.slice(0, slash)
  const id = subject.slice(slash + 1)
  if (kind === 'peer' || kind === 'overlay-network' || kind === 'end-point' || kind === 'overlay-service') {
    return { kind, id }
  }
  return undefined
}

function sameSelf(a: DeriveContext['self'], b: DeriveContext['self']): boolean {
  return a?.number === b?.number && a?.address === b?.address && a?.dataPathPort === b?.dataPathPort
}

function gatewayChanged(before: DeriveContext, after: DeriveContext): boolean {
  const text = (network: OverlayNetwork | undefined) => (network ? JSON.stringify(network) : '')
  return text(before.gateway) !== text(after.gateway)
}
