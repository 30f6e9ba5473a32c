// Remembers the connections that this node has ended with the tasks of a node that is down. The resets may not have reached them. A task
// that goes on would wait forever on its end of such a connection, so its node is told as soon as it answers.

import type { Connection } from '../rules/open-connections.ts'

/** The limit for each node. Further connections are not reported. */
const REMEMBERED_MAX = 2_000
/** This many fit into one packet. */
const PER_NOTICE = 20
/** A notice may be lost, so it is sent with this many answered probes. */
const REPETITIONS = 3

export class EndedConnections {
  #connections: readonly Connection[] = []
  #repetitions = 0

  add(connections: readonly Connection[]): void {
    this.#connections = this.#connections.concat(connections).slice(0, REMEMBERED_MAX)
    this.#repetitions = REPETITIONS
  }

  /** The lists for the notices to send now. Call this for each probe that the node has answered. */
  take(): readonly (readonly Connection[])[] {
    const all = this.#connections
    if (--this.#repetitions <= 0) this.#connections = []
    return Array.from({ length: Math.ceil(all.length / PER_NOTICE) }, (_, at) =>
      all.slice(at * PER_NOTICE, (at + 1) * PER_NOTICE),
    )
  }
}
