// Builds the desired state that this node applies. It consists of the leader's records, with the field `doubt` set on those end points that
// this node should avoid because their task is dead or the tunnel to their node is broken.

import type { DataPlaneKey, Doubt, OverlayEndpoint } from '../../api/data-plane.ts'
import { overlayMtu, underlayMtu } from '../kernel/mtu.ts'
import type { DesiredState } from '../records/desired-state.ts'
import { type Findings, NO_FINDINGS } from './path-watch.ts'

export class Bypass {
  readonly #records: () => DesiredState
  readonly #endpoints = new Map<string, OverlayEndpoint>()
  #findings = NO_FINDINGS

  constructor(records: () => DesiredState) {
    this.#records = records
  }

  /** The desired state, with `doubt` set on the end points that this node avoids. It is a live view, not a copy. */
  get state(): DesiredState {
    return { ...this.#records(), endpoints: this.#endpoints }
  }

  /** Call this after each change of the records. Returns `keys`, plus the keys of other end points whose doubt has changed. */
  follow(keys: readonly DataPlaneKey[]): readonly DataPlaneKey[] {
    const ids = keys.flatMap(({ kind, id }) => (kind === 'end-point' ? [id] : []))
    this.#update(ids)
    const mayConcernAll = this.#findings.paths.length > 0 && ids.length < keys.length
    return mayConcernAll ? [...keys, ...this.avoid(this.#findings)] : keys
  }

  /** Applies new findings. Returns the keys of the end points whose doubt has changed. */
  avoid(findings: Findings): readonly DataPlaneKey[] {
    this.#findings = findings
    return this.#update(this.#records().endpoints.keys())
  }

  #update(ids: Iterable<string>): readonly DataPlaneKey[] {
    const records = this.#records()
    const doubtOf = doubts(records, this.#findings)
    const changed: DataPlaneKey[] = []
    for (const id of ids) {
      const endpoint = records.endpoints.get(id)
      const doubt = endpoint?.serving ? (endpoint.doubt ?? doubtOf(endpoint)) : undefined
      if (doubt !== this.#endpoints.get(id)?.doubt) changed.push({ kind: 'end-point', id })
      if (endpoint) this.#endpoints.set(id, doubt ? { ...endpoint, doubt } : endpoint)
      else this.#endpoints.delete(id)
    }
    return changed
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
    return bytes < overlayMtu({ ...network, encrypted }, underlay, self.address) ? 'narrow' : undefined
  }
}
