// Ends open TCP connections with lost tasks at this node's end, so that a program which waits on one gets an error. It closes the sockets
// of containers with `ss --kill`, which does nothing on a kernel without CONFIG_INET_DIAG_DESTROY.

import { groupBy } from '../../lib/collections/group-by.ts'
import { errorMessage } from '../../lib/errors.ts'
import { shortAddress } from '../../lib/ip/cidr.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type DataPlaneConfig, gatewayIpv6 } from '../records/data-plane-config.ts'
import type { LocalAttachment } from '../records/desired-state.ts'
import {
  type Connection,
  clientTerm,
  closedIn,
  closingCalls,
  originOf,
  peerTerm,
  reversed,
  socketTerm,
  Translations,
} from '../rules/open-connections.ts'
import type { FlowFlush, FlowListings } from '../rules/stale-flows.ts'
import { ClientPrompter } from './client-prompter.ts'
import { type Commands, problemOf } from './commands.ts'

/** @param connections as the tasks on that node see them */
export type OnEnded = (nodeNumber: number, connections: readonly Connection[]) => void

export interface ConnectionEnderOptions {
  readonly commands: Commands
  readonly config: DataPlaneConfig
  readonly locals: () => Iterable<LocalAttachment>
  readonly onEnded: OnEnded
  readonly clock: Clock
  readonly log: Log
}

export class ConnectionEnder {
  readonly #options: ConnectionEnderOptions
  readonly #prompter: ClientPrompter

  constructor(options: ConnectionEnderOptions) {
    this.#options = options
    this.#prompter = new ClientPrompter(options.commands, options.config.hostTable, options.clock)
  }

  /**
   * Call this when conntrack has forgotten the connections. Never rejects.
   * @param listings what conntrack knew before that
   */
  async end(flushes: readonly FlowFlush[], listings: FlowListings): Promise<void> {
    const lost = flushes.filter((flush) => flush.kind === 'replaced')
    const told = flushes.flatMap((flush) => (flush.kind === 'ended' ? flush.connections : []))
    if (lost.length + told.length === 0) return
    const { onEnded, log } = this.#options
    const [host, dataPlane] = [new Translations(listings.host), new Translations(listings.dataPlane)]
    const nodeOf = new Map(lost.map(({ address, nodeNumber }) => [shortAddress(address), nodeNumber]))
    const balanced = dataPlane.to(new Set(nodeOf.keys()))
    const origins = balanced.map((one) => originOf(one, host, dataPlane))
    const inside = origins.flatMap(({ connection, isOutside }) => (isOutside ? [] : [connection]))
    const outside = origins.flatMap(({ connection, isOutside }) => (isOutside ? [connection] : []))
    const terms = this.#terms(
      [...inside, ...told.map((one) => dataPlane.before(one) ?? one)],
      lost.filter(({ ending }) => ending !== 'balanced'),
    )
    try {
      const [closed] = await Promise.all([this.#close(terms), this.#prompter.prompt(outside)])
      const ended = [...balanced.map(({ server }) => server), ...closed.map(reversed)]
      for (const [number, own] of groupBy(ended, ([address]) => nodeOf.get(address)))
        if (number !== undefined) onEnded(number, own)
      if (closed.length + balanced.length > 0)
        log.info(
          { balanced: balanced.length, sockets: closed.length },
          'ended connections with tasks that were replaced',
        )
    } catch (error) {
      log.warn({ reason: errorMessage(error) }, 'could not end connections with tasks that were replaced')
    }
  }

  /** The terms of the filter for each container, by the path of its network namespace. */
  #terms(
    connections: readonly Connection[],
    peers: readonly Extract<FlowFlush, { kind: 'replaced' }>[],
  ): ReadonlyMap<string, readonly string[]> {
    const { locals, config } = this.#options
    const byAddress = groupBy(connections, ([address]) => address)
    const byNetwork = groupBy(peers, ({ networkId }) => networkId)
    const terms = new Map<string, readonly string[]>()
    for (const { sandbox, networkId, addresses } of locals()) {
      if (!sandbox) continue
      const own = addresses.flatMap((one) => (one.includes(':') ? [one] : [one, gatewayIpv6(config, one)]))
      terms.set(sandbox, [
        ...(terms.get(sandbox) ?? []),
        ...own.flatMap((address) => byAddress.get(shortAddress(address)) ?? []).map(socketTerm),
        ...(byNetwork.get(networkId) ?? []).map(({ address, ending }) =>
          (ending === 'all' ? peerTerm : clientTerm)(address),
        ),
      ])
    }
    return terms
  }

  async #close(terms: ReadonlyMap<string, readonly string[]>): Promise<readonly Connection[]> {
    const { commands, log } = this.#options
    let closed: readonly Connection[] = []
    for (const [sandbox, own] of terms)
      for (const call of closingCalls(own)) {
        const result = await commands.host('nsenter', [`--net=${sandbox}`, ...call])
        // The container may have ended meanwhile.
        if (result.status !== 0) log.debug({ sandbox, reason: problemOf(result) }, 'could not close sockets')
        closed = closed.concat(closedIn(result.stdout))
      }
    return closed
  }
}
