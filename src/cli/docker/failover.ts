// Sends each request to a manager of the context that answers. A request goes to a second manager only if that is safe: the request only
// reads, or no byte of it was sent.

import { IncomingMessage } from 'node:http'
import { type Duplex, Readable } from 'node:stream'
import { CLUSTER_HEADER, NO_LEADER_HEADER } from '../../api/rbac/api-address.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { Address } from './address.ts'
import { ConnectionError, SilenceError } from './connection-error.ts'
import { type ApiRequest, DaemonLink, readAll } from './daemon-link.ts'
import { firstAnswer } from './first-answer.ts'

/** An answer that has been read to its end. */
export interface WholeAnswer extends Pick<IncomingMessage, 'statusCode' | 'statusMessage' | 'headers'> {
  readonly body: string
}

/** After this time without an answer, the manager is pinged. If the ping also takes this long, another manager is tried. */
const SUSPECT_AFTER_MS = 2_000

export class Failover {
  readonly #links: readonly DaemonLink[]
  readonly #clock: Clock
  readonly #clusterId: string | undefined
  #chosen: Promise<DaemonLink> | undefined

  /** @param waitClock times the pauses between attempts. Its timers must keep the process alive, because there may be no open connection. */
  constructor(address: Address, clock: Clock, waitClock: Clock) {
    this.#links = [address.host, ...(address.others ?? [])].map((host) => new DaemonLink({ ...address, host }, clock))
    this.#clock = waitClock
    this.#clusterId = address.clusterId
  }

  /** @throws {ConnectionError} */
  async send(request: ApiRequest): Promise<IncomingMessage | Duplex> {
    const [first, ...others] = this.#links
    if (first && others.length === 0 && this.#clusterId === undefined) return first.send(request)
    for (let left = this.#links.length; ; left--) {
      const answer = await this.#attempt(request, left > 0)
      if (answer) return answer
    }
  }

  /** @throws {ConnectionError} */
  async read(request: ApiRequest): Promise<WholeAnswer> {
    const response = (await this.send(request)) as IncomingMessage
    const { statusCode, statusMessage, headers } = response
    return { statusCode, statusMessage, headers, body: await readAll(response) }
  }

  /**
   * Sends the request once, to the chosen manager.
   * @returns the answer; undefined if the request must be sent again
   */
  async #attempt(request: ApiRequest, mayRepeat: boolean): Promise<IncomingMessage | Duplex | undefined> {
    const choice = this.#chosen ?? this.#choose()
    const link = await choice
    let isSent = false
    // A request whose body is a stream is never repeated, because the stream cannot be read a second time.
    const isRepeatable = (): boolean =>
      mayRepeat &&
      !request.signal?.aborted &&
      !(request.body instanceof Readable) &&
      (request.method === 'GET' || !isSent)
    const [abandoned, settled] = [new AbortController(), new AbortController()]
    void this.#switchIfSilent(link, settled.signal, isRepeatable, abandoned)
    const signal = request.signal ? AbortSignal.any([request.signal, abandoned.signal]) : abandoned.signal
    try {
      return await link.send({ ...request, signal }, () => {
        isSent = true
      })
    } catch (error) {
      if (!(error instanceof ConnectionError) || request.signal?.aborted) throw error
      if (this.#chosen === choice) this.#chosen = undefined
      if (isRepeatable()) return undefined
      if (!isSent || request.method === 'GET' || error instanceof SilenceError) throw error
      throw new ConnectionError(
        `${error.message}\nThe request was not repeated on another manager, because ${link.host} may have carried it out.`,
      )
    } finally {
      settled.abort()
    }
  }

  /** Abandons a request to an unresponsive manager as soon as another manager answers. */
  async #switchIfSilent(
    link: DaemonLink,
    settled: AbortSignal,
    isRepeatable: () => boolean,
    abandoned: AbortController,
  ): Promise<void> {
    for (;;) {
      await sleep(this.#clock, SUSPECT_AFTER_MS, settled)
      if (settled.aborted || !isRepeatable()) return
      const links = [link, ...this.#links.filter((other) => other !== link)]
      const greet = (one: DaemonLink, lost: AbortSignal) => this.#greet(one, AbortSignal.any([lost, settled]))
      const chosen = await firstAnswer(links, greet, this.#clock, SUSPECT_AFTER_MS).catch(() => link)
      if (settled.aborted) return
      if (chosen === link) continue
      this.#chosen = Promise.resolve(chosen)
      if (isRepeatable()) abandoned.abort()
      return
    }
  }

  #choose(): Promise<DaemonLink> {
    this.#chosen = firstAnswer(this.#links, this.#greet, this.#clock).catch((error: unknown) => {
      this.#chosen = undefined
      throw error
    })
    return this.#chosen
  }

  /**
   * Pings a manager, and resolves with its link if it answers. A refusal counts as an answer, so that a client with a revoked certificate
   * does not move on to a manager that has not yet learned of the revocation.
   */
  readonly #greet = async (link: DaemonLink, signal: AbortSignal): Promise<DaemonLink> => {
    const answer = await link.send({ method: 'GET', path: '/_ping', signal })
    if (!(answer instanceof IncomingMessage)) return link
    await readAll(answer)
    const { [CLUSTER_HEADER]: clusterId = this.#clusterId } = answer.headers
    if (this.#clusterId !== undefined && clusterId !== this.#clusterId) {
      throw new ConnectionError(
        'it manages another cluster now; "swarmctl cluster create" with the present managers saves the context again',
      )
    }
    // The only address gets the request in any state, for example to unlock it.
    if (this.#links.length === 1) return link
    const { swarm = 'active/manager' } = answer.headers
    if (swarm !== 'active/manager') throw new ConnectionError(`it is not a manager (${String(swarm)})`)
    // A manager without a leader is delayed, so that it is chosen only if no other manager answers in this time.
    if (answer.headers[NO_LEADER_HEADER] !== undefined) await sleep(this.#clock, SUSPECT_AFTER_MS, signal)
    return link
  }
}
