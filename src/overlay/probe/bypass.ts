// Builds the desired state that this node applies. It consists of the leader's records, with the field `doubt` set on those end points that
// this node should avoid because their task is dead or the tunnel to their node is broken. Those whose node is down also get `contact` and
// `superseded`.

import {
  type Contact,
  type DataPlaneKey,
  type Doubt,
  hasServed,
  type OverlayEndpoint,
  type Peer,
} from '../../api/networks/data-plane.ts'
import { SetMap } from '../../lib/collections/set-map.ts'
import { overlayMtu, underlayMtu } from '../kernel/mtu.ts'
import { type DesiredState, encryptionStage } from '../records/desired-state.ts'
import { isSuperseded } from '../rules/ending.ts'
import { type Findings, NO_FINDINGS } from './path-watch.ts'

type ContactWith = (peer: Peer) => Contact | undefined

export class Bypass {
  readonly #contactWith: ContactWith
  readonly #records: () => DesiredState
  readonly #endpoints = new Map<string, OverlayEndpoint>()
  readonly #idsOfService = new SetMap()
  #findings = NO_FINDINGS

  constructor(records: () => DesiredState, contactWith: ContactWith) {
    this.#records = records
    this.#contactWith = contactWith
  }

  /** The desired state, with `doubt` set on the end points that this node avoids. It is a live view, not a copy. */
  get state(): DesiredState {
    return { ...this.#records(), endpoints: this.#endpoints }
  }

  /** Call this after each change of the records. Returns `keys`, plus the keys of other end points whose marks have changed. */
  follow(keys: readonly DataPlaneKey[]): readonly DataPlaneKey[] {
    const ids = keys.flatMap(({ kind, id }) => (kind === 'end-point' ? [id] : []))
    const named = new Set(ids)
    const all = [...keys, ...this.#update(ids).filter(({ id }) => !named.has(id))]
    const mayConcernAll = this.#findings.paths.length > 0 && ids.length < keys.length
    return mayConcernAll ? [...all, ...this.avoid(this.#findings)] : all
  }

  /** Applies new findings. Returns the keys of the end points whose marks have changed. */
  avoid(findings: Findings): readonly DataPlaneKey[] {
    this.#findings = findings
    return this.#update(this.#records().endpoints.keys())
  }

  #update(ids: Iterable<string>): readonly DataPlaneKey[] {
    const records = this.#records()
    const doubtOf = doubts(records, this.#findings)
    const contactOf = contacts(records, this.#contactWith)
    const changed = new Set<string>()
    const services = new Set<string>()
    for (const id of ids) {
      const endpoint = records.endpoints.get(id)
      const doubt = endpoint && hasServed(endpoint) ? (endpoint.doubt ?? doubtOf(endpoint)) : undefined
      const contact = endpoint?.lost ? contactOf(endpoint.nodeNumber) : undefined
      const before = this.#endpoints.get(id)
      if (doubt !== before?.doubt || contact !== before?.contact) changed.add(id)
      const superseded = endpoint?.single && before?.superseded
      const marks = (doubt ?? contact ?? superseded) && {
        ...(doubt && { doubt }),
        ...(contact && { contact }),
        ...(superseded && { superseded }),
      }
      const known = endpoint ?? before
      if (!known) continue
      const service = `${known.serviceId}/${known.networkId}`
      services.add(service)
      if (endpoint) {
        this.#endpoints.set(id, marks ? { ...endpoint, ...marks } : endpoint)
        this.#idsOfService.add(service, id)
      } else {
        this.#endpoints.delete(id)
        this.#idsOfService.delete(service, id)
      }
    }
    for (const service of services) for (const id of this.#markSuperseded(service)) changed.add(id)
    return [...changed].map((id) => ({ kind: 'end-point', id }))
  }

  /** Returns the ids of the end points whose mark has changed. It depends on all end points of the service. */
  #markSuperseded(service: string): readonly string[] {
    const ids = [...this.#idsOfService.of(service)]
    const all = ids.map((id) => this.#endpoints.get(id)!)
    const changed: string[] = []
    for (const [at, id] of ids.entries()) {
      const endpoint = all[at]!
      if (!endpoint.single) continue
      const superseded = isSuperseded(endpoint, all)
      if (superseded === (endpoint.superseded ?? false)) continue
      this.#endpoints.set(id, { ...endpoint, superseded })
      changed.push(id)
    }
    return changed
  }
}

function contacts(
  { self, peers }: DesiredState,
  contactWith: ContactWith,
): (nodeNumber: number) => Contact | undefined {
  let byNumber: ReadonlyMap<number, Peer> | undefined
  return (nodeNumber) => {
    if (nodeNumber === self?.number) return 'answers'
    byNumber ??= new Map([...peers.values()].map((peer) => [peer.number, peer]))
    const peer = byNumber.get(nodeNumber)
    return peer && contactWith(peer)
  }
}

function doubts(
  { self, peers, networks }: DesiredState,
  { paths, deadTasks }: Findings,
): (endpoint: OverlayEndpoint) => Doubt | undefined {
  if (!self || paths.length + deadTasks.length === 0) return () => undefined
  const numberOf = (nodeId: string): number | undefined => peers.get(nodeId)?.number
  const dead = new Set(deadTasks.flatMap(({ nodeId, taskIds }) => taskIds.map((id) => `${numberOf(nodeId)} ${id}`)))
  const carried = new Map(paths.map((path) => [`${numberOf(path.nodeId)} ${path.encrypted}`, path.carriedBytes]))
  const underlay = underlayMtu(peers.values())
  return (endpoint) => {
    if (dead.has(`${endpoint.nodeNumber} ${endpoint.taskId}`)) return 'dead'
    const network = networks.get(endpoint.networkId)
    const encrypted = endpoint.encrypted || network?.encrypted === true
    const bytes = carried.get(`${endpoint.nodeNumber} ${encrypted}`)
    if (!network || bytes === undefined) return undefined
    if (bytes === 0) return 'silent'
    const mtu = overlayMtu({ ...network, encrypted }, underlay, self.address, encryptionStage({ self, peers }))
    return bytes < mtu ? 'narrow' : undefined
  }
}
