// The sockets of links on the simulator's network. Beside the network's faults, a port may be taken or dropped, and a path may lose
// everything after the ticket while both nodes still reach the leader.

import { Duplex } from 'node:stream'
import { CodedError } from '../../../src/lib/errors.ts'
import type { Connection, PeerIdentity } from '../../../src/lib/net/connection.ts'
import type { PeerSockets } from '../../../src/lib/net/peer-sockets.ts'
import { timedOut } from '../../../src/lib/net/tls.ts'
import type { Random } from '../../../src/lib/random.ts'
import { type Clock, sleep } from '../../../src/lib/time/clock.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import type { SimulatedNetwork } from '../world/network.ts'

export interface SocketsOptions {
  readonly host: string
  readonly network: SimulatedNetwork
  readonly clock: Clock
  readonly random: Random
  readonly mark: (branch: string) => void
  readonly fail: (violation: ClusterViolation) => void
}

export const LINK_FAULTS = ['a port is taken', 'a port is dropped', 'a path loses the data'] as const
export type LinkFault = (typeof LINK_FAULTS)[number]

/** Longer than any simulated transfer with all its waits. */
const LIFE_MS = 120_000
const END = new Uint8Array(0)

export class SimulatedSockets {
  /** the probability of each fault */
  faultRate = 0
  /** happens every time */
  lastingFault: LinkFault | undefined
  /** listeners and sockets */
  open = 0
  readonly #options: SocketsOptions

  constructor(options: SocketsOptions) {
    this.#options = options
  }

  /** For one run of swarmd. */
  of(ip: string, identity: PeerIdentity): PeerSockets {
    const { host, network, clock } = this.#options
    return {
      listen: async (port, accept) => {
        if (this.#happens('a port is taken')) throw new CodedError('EADDRINUSE', 'address in use')
        const onConnection = (connection: Connection): void => accept(this.#socket(connection), connection.peer!.nodeId)
        const [close, closed] = [network.listen(`${ip}:${port}`, onConnection, identity), this.#opened('listener')]
        return () => {
          close()
          closed()
        }
      },
      dial: async (address, nodeId, timeoutMs, signal) => {
        if (!this.#happens('a port is dropped'))
          return this.#socket(
            await network.dialer(host, identity).dial({ address, path: '', nodeId, timeoutMs, signal }),
          )
        await sleep(clock, timeoutMs, signal)
        throw timedOut(address)
      },
    }
  }

  #socket(connection: Connection): Duplex {
    let sent = 0
    let isLossy = false
    const send = (message: Uint8Array, done: (error?: Error) => void): void => {
      if (++sent === 2) {
        isLossy = this.#happens('a path loses the data')
        if (!isLossy) this.#options.mark('links: data passes')
      }
      try {
        if (!isLossy) connection.send(message)
        done()
      } catch (error) {
        done(error as Error)
      }
    }
    const closed = this.#opened('socket')
    const socket = new Duplex({
      read: () => {},
      write: (chunk: Buffer, _encoding, done) => send(chunk, done),
      final: (done) => send(END, done),
      destroy: (error, done) => {
        if (!isLossy) connection.close()
        closed()
        done(error)
      },
    })
    let hasEnded = false
    connection.listen({
      onMessage: (message) => {
        hasEnded = message.length === 0
        socket.push(hasEnded ? null : Buffer.from(message))
      },
      onClose: () => hasEnded || socket.destroy(new Error('connection reset')),
    })
    return socket
  }

  #happens(fault: LinkFault): boolean {
    const happens = fault === this.lastingFault || (this.faultRate > 0 && this.#options.random.float() < this.faultRate)
    if (happens) this.#options.mark(`links: ${fault}`)
    return happens
  }

  #opened(what: string): () => void {
    const { host, clock, fail } = this.#options
    const leak = new ClusterViolation('a link ends with its transfer', `a ${what} of ${host} is still open`)
    const timer = clock.setTimer(LIFE_MS, () => fail(leak))
    this.open++
    return () => {
      this.open--
      timer.cancel()
    }
  }
}
