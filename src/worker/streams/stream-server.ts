// Serves the node streams that managers request: logs, probes, tunnels to this node's API, and commands.

import type { Duplex } from 'node:stream'
import type { ManagerAddress, ManagerMessage } from '../../api/dispatcher.ts'
import { LogSearch } from '../../api/logs/log-search.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Connection, type Dialer, isUnreachable } from '../../lib/net/connection.ts'
import type { Executor } from '../executor.ts'
import { dialManager, type ManagerRoute } from '../session/dial-manager.ts'
import { serveStream, serveTunnel, spliced } from './node-stream.ts'
import { type CommandParts, serveCommand } from './serve-command.ts'
import { type StreamSourceOptions, streamSource } from './stream-source.ts'

export interface StreamServerOptions extends Omit<StreamSourceOptions, 'search'>, CommandParts {
  readonly executor: StreamSourceOptions['executor'] & Pick<Executor, 'fetchImage'>
  readonly dialer: Dialer
  readonly localApi: (() => Promise<Duplex>) | undefined
  readonly log: Log
}

type OpenStream = Extract<ManagerMessage, { kind: 'open-stream' }>

const STREAMS_MAX = 128

export class StreamServer {
  readonly #options: StreamServerOptions & StreamSourceOptions
  #streams = 0

  constructor(options: StreamServerOptions) {
    this.#options = { ...options, search: new LogSearch(options.clock) }
  }

  /**
   * Connects to the manager that wants the stream, and serves the stream until it ends.
   * @param leader the address of the session's leader, and the follower that relays to it, if any
   */
  async serve({ streamId, request, manager }: OpenStream, leader: ManagerRoute, signal: AbortSignal): Promise<void> {
    const { localApi, volumes, log } = this.#options
    const connection = await this.#dial(manager, leader, signal)
    if (connection instanceof CodedError) {
      log.warn({ streamId, err: connection.message }, 'could not open a node stream')
      return
    }
    // Links do not count here: they have their own limit, and a transfer also works without a link.
    const weight = request.kind === 'volume' && request.order.kind === 'link' ? 0 : 1
    const full = this.#streams >= STREAMS_MAX
    const source = (inner: AbortSignal) => (full ? exhausted() : streamSource(this.#options, request, inner))
    this.#streams += weight
    try {
      if (request.kind === 'tunnel' && localApi && !full) {
        await serveTunnel(connection, streamId, async (tunnel) => spliced(tunnel, await localApi(), signal))
      } else if (request.kind === 'volume' && volumes && !full) {
        await serveTunnel(connection, streamId, (tunnel) => serveCommand(this.#options, request.order, tunnel, signal))
      } else await serveStream(connection, streamId, source, signal)
    } finally {
      this.#streams -= weight
    }
  }

  async #dial(
    follower: ManagerAddress | undefined,
    leader: ManagerRoute,
    signal: AbortSignal,
  ): Promise<Connection | CodedError> {
    const dial = (route: ManagerRoute) => dialManager(this.#options.dialer, { ...route, path: '/bulk', signal })
    if (!follower) return dial(leader)
    const direct = await dial({ manager: follower })
    return isUnreachable(direct) ? dial({ manager: follower, via: leader.via ?? leader.manager }) : direct
  }
}

/** A stream that only reports to the manager that this node serves too many streams. */
async function* exhausted(): AsyncIterable<Uint8Array> {
  yield* []
  throw new CodedError('STREAMS_EXHAUSTED', `this node already serves ${STREAMS_MAX} streams`)
}
