// Sends the cluster's events to subscribers, and keeps the last 256 for clients that ask for past events, as Docker does.

import type { Clock } from '../../lib/time/clock.ts'
import { containerEvent } from '../../manager/control/events/container-event.ts'
import { duplicateTaskEvent } from '../../manager/control/events/duplicate-task-event.ts'
import { clusterEvent, leadershipEvent } from '../../manager/control/events/events.ts'
import { jobEvents } from '../../manager/control/events/job-events.ts'
import { type OwnedEvent, ownedEvent } from '../../manager/control/events/shown-events.ts'
import type { StoreEvent, StoreView } from '../../manager/store/types.ts'
import type { StateAccess } from './cluster-access.ts'
import { observationOf } from './node-state.ts'

const KEPT_EVENTS = 256

export class EventHub {
  readonly #cluster: StateAccess
  readonly #clock: Clock
  readonly #ofCluster = new EventFeed()
  /** Events of task containers, derived from the store. They are for restricted callers, who get no events from engines. */
  readonly containers: EventFeed = new EventFeed()
  #source: { readonly view: StoreView; readonly stop: () => void } | undefined
  #leaderId: string | undefined

  constructor(cluster: StateAccess, clock: Clock) {
    this.#cluster = cluster
    this.#clock = clock
  }

  get history(): readonly OwnedEvent[] {
    return this.#ofCluster.history
  }

  subscribe(listener: (event: OwnedEvent) => void): () => void {
    return this.#ofCluster.subscribe(listener)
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
        for (const event of events) this.#observe(state.view, event)
      })
      this.#source = { view: state.view, stop }
    }
    const leaderId = observationOf(state).leaderId
    if (leaderId === undefined || leaderId === this.#leaderId) return
    const before = this.#leaderId
    this.#leaderId = leaderId
    if (before === undefined) return
    for (const id of [before, leaderId]) {
      const node = state.view.get('node', id)
      if (node !== undefined)
        this.#ofCluster.tell(ownedEvent(state.view, leadershipEvent(node, id === leaderId, this.#clock.wallMs()), node))
    }
  }

  close(): void {
    this.#source?.stop()
    this.#source = undefined
    this.#leaderId = undefined
  }

  #observe(view: StoreView, event: StoreEvent): void {
    const { old, new: next } = event
    const isTask = old?.kind === 'task' && next?.kind === 'task'
    const nowMs = this.#clock.wallMs()
    const told = isTask ? containerEvent(old, next, nowMs) : clusterEvent(view, event, nowMs)
    if (told) (isTask ? this.containers : this.#ofCluster).tell(ownedEvent(view, told, (next ?? old)!))
    for (const ofRun of jobEvents(event)) this.#ofCluster.tell(ownedEvent(view, ofRun, next!))
    const ofSilence = isTask && duplicateTaskEvent(view, old, next, nowMs)
    if (ofSilence) this.#ofCluster.tell(ownedEvent(view, ofSilence, next))
  }
}

class EventFeed {
  readonly #listeners = new Set<(event: OwnedEvent) => void>()
  readonly #history: OwnedEvent[] = []

  get history(): readonly OwnedEvent[] {
    return [...this.#history]
  }

  subscribe(listener: (event: OwnedEvent) => void): () => void {
    this.#listeners.add(listener)
    return () => this.#listeners.delete(listener)
  }

  tell(event: OwnedEvent): void {
    if (this.#history.push(event) > KEPT_EVENTS) this.#history.shift()
    for (const listener of this.#listeners) listener(event)
  }
}
