// Refuses the workers below `OLDEST_LEVEL`, which would ignore hooks or a database's label in silence, and notes that in their nodes'
// records (tasks/refused-node.ts).

import { UPGRADE_THIS_NODE } from '../../api/cluster/oldest-version.ts'
import { OLDEST_LEVEL } from '../../api/feature-levels.ts'
import { SESSION_CLOSE } from '../../api/messages/dispatcher.ts'
import type { Node } from '../../api/objects.ts'
import { decode } from '../../lib/encoding/codec.ts'
import type { Log } from '../../lib/log.ts'
import type { Connection } from '../../lib/net/connection.ts'
import { type Clock, formatTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { isRefused, REFUSED } from '../tasks/refused-node.ts'
import type { NodeChange } from './node-writes.ts'

export interface RefusedNodesOptions {
  readonly view: StoreView
  readonly sessions: ReadonlyMap<string, unknown>
  /** Changes the node's record. If the write fails, the node must still go down as a silent one; its next attempt is noted again. */
  readonly write: (nodeId: string, change: NodeChange) => void
  /** Called before a node is written as down. */
  readonly onDown: (nodeId: string) => void
  readonly clock: Clock
  readonly log: Log
}

/** The little that is read of an older `hello`. */
interface OldWorker {
  readonly featureLevel: number
  readonly hostname: string | undefined
  readonly version: string | undefined
}

const MAX_TEXT = 255

export class RefusedNodes {
  readonly #options: RefusedNodesOptions

  constructor(options: RefusedNodesOptions) {
    this.#options = options
  }

  /**
   * Closes the connection if it comes from an older worker, or from the witness of one. Call this before the message is parsed, because the
   * parser knows only the current forms.
   * @param first the connection's first message
   * @returns whether the connection was closed
   */
  refuses(nodeId: string, connection: Connection, first: Uint8Array): boolean {
    const { view, sessions } = this.#options
    const message = fieldsOf(fieldsOf(decode(first))[1])
    const worker = oldWorkerOf(message)
    if (!worker && !(message.kind === 'witness' && isRefused(view.get('node', nodeId)))) return false
    // With this code, every released worker logs the reason, keeps its containers, and tries again after a pause. A witness gives up.
    connection.close(SESSION_CLOSE.malformed, UPGRADE_THIS_NODE)
    // Beside a session, this is an old copy of the machine, or the session is about to expire.
    if (worker && !sessions.has(nodeId)) this.#note(nodeId, worker)
    return true
  }

  #note(nodeId: string, worker: OldWorker): void {
    const { view, sessions, write, onDown, clock, log } = this.#options
    if (!isRefused(view.get('node', nodeId))) {
      log.warn({ nodeId, version: worker.version }, 'refused a node whose swarmd is too old')
      onDown(nodeId)
    }
    const now = formatTime(clock.wallMs())
    write(nodeId, (node) => (sessions.has(nodeId) ? undefined : refused(node, worker, now)))
  }
}

function refused(node: Node, { featureLevel, hostname, version }: OldWorker, now: string): Node {
  const { SwarmdVersion: _before, ...description } = node.description
  return {
    ...node,
    // A node that has just joined has no host name yet.
    description: {
      ...(hostname && { Hostname: hostname }),
      ...description,
      ...(version && { SwarmdVersion: version }),
    },
    status: { ...node.status, state: 'down', message: REFUSED },
    downSince: node.downSince || now,
    manager: node.manager && { ...node.manager, featureLevel },
  }
}

function oldWorkerOf({ kind, featureLevel, description }: Readonly<Record<string, unknown>>): OldWorker | undefined {
  if (kind !== 'hello' || typeof featureLevel !== 'number' || featureLevel >= OLDEST_LEVEL) return undefined
  const { Hostname, SwarmdVersion } = fieldsOf(description)
  return { featureLevel, hostname: textOf(Hostname), version: textOf(SwarmdVersion) }
}

function fieldsOf(value: unknown): Readonly<Record<string, unknown>> {
  return typeof value === 'object' && value !== null ? (value as Readonly<Record<string, unknown>>) : {}
}

function textOf(value: unknown): string | undefined {
  return typeof value === 'string' ? value.slice(0, MAX_TEXT) : undefined
}
