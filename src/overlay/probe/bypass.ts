// Builds the desired state that this node applies. It consists of the leader's records, with the field `doubt` set on those end points that
// this node should avoid because their task is dead or the tunnel to their node is broken, and `contact` on those whose node is down.

import {
  type Contact,
  type DataPlaneKey,
  type Doubt,
  hasServed,
  type OverlayEndpoint,
  type Peer,
} from '../../api/data-plane.ts'
import { overlayMtu, underlayMtu } from '../kernel/mtu.ts'
import { type DesiredState, encryptionStage } from '../records/desired-state.ts'
import { type Findings, NO_FINDINGS } from './path-watch.ts'

type ContactWith = (peer: Peer) => Contact | undefined

export class Bypass {
  readonly #contactWith: ContactWith
  readonly #records: () => DesiredState
  readonly #endpoints = new Map<string, OverlayEndpoint>()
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
    this.#update(ids)
    const mayConcernAll = this.#findings.paths.length > 0 && ids.length < keys.length
    return mayConcernAll ? [...keys, ...this.avoid(this.#findings)] : keys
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
    const changed: DataPlaneKey[] = []
    for (const id of ids) {
      const endpoint = records.endpoints.get(id)
      const doubt = endpoint && hasServed(endpoint) ? (endpoint.doubt ?? doubtOf(endpoint)) : undefined
      const contact = endpoint?.lost ? contactOf(endpoint.nodeNumber) : undefined
      const before = this.#endpoints.get(id)
      if (doubt !== before?.doubt || contact !== before?.contact) changed.push({ kind: 'end-point', id })
      const marks = (doubt ?? contact) && { ...(doubt && { doubt }), ...(contact && { contact }) }
      if (endpoint) this.#endpoints.set(id, marks ? { ...endpoint, ...marks } : endpoint)
      else this.#endpoints.delete(id)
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
