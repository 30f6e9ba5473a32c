// Sends the cluster's events to subscribers, and keeps the last 256 for clients that ask for past events, as Docker does.

import type { Clock } from '../../../lib/clock.ts'
import { type ClusterEvent, clusterEvent, leadershipEvent } from '../../../manager/control/events.ts'
import type { StoreView } from '../../../manager/store/types.ts'
import type { StateAccess } from '../access/state-access.ts'
import { sightOf } from '../node-state.ts'

const KEPT_EVENTS = 256

export class EventHub {
  readonly #cluster: StateAccess
  readonly #clock: Clock
  readonly #listeners = new Set<(event: ClusterEvent) => void>()
  readonly #history: ClusterEvent[] = []
  #source: { readonly view: StoreView; readonly stop: () => void } | undefined
  #leaderId: string | undefined

  constructor(cluster: StateAccess, clock: Clock) {
    this.#cluster = cluster
    this.#clock = clock
  }

  get history(): readonly ClusterEvent[] {
    return [...this.#history]
  }

  subscribe(listener: (event: ClusterEvent) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  /**
   * Call this when this node's role or the leader may have changed. On a manager, subscribes to the current store and reports a new leader.
   */
  refresh(): void {
    const state = this.#cluster.state()
    if (state.kind !== 'manager') {
      this.close()
      return
    }
    if (this.#source?.view !== state.view) {
      this.close()
      const stop = state.subscribe((events) => {
        for (const event of events) {
          const told = clusterEvent(state.view, event, this.#clock.wallMs())
          if (told !== undefined) this.#tell(told)
        }
      })
      this.#source = { view: state.view, stop }
    }
    const leaderId = sightOf(state).leaderId
    if (leaderId === undefined || leaderId === this.#leaderId) return
    const before = this.#leaderId
    this.#leaderId = leaderId
    if (before === undefined) return
    for (const id of [before, leaderId]) {
      const node = state.view.get('node', id)
      if (node !== undefined) this.#tell(leadershipEvent(node, id === leaderId, this.#clock.wallMs()))
    }
  }

  close(): void {
    this.#source?.stop()
    this.#source = undefined
    this.#leaderId = undefined
  }

  #tell(event: ClusterEvent): void {
    if (this.#history.push(event) > KEPT_EVENTS) this.#history.shift()
    for (const listener of this.#listeners) listener(event)
  }
}
