// Runs this machine's cluster node, at most one at a time. If the node stops because it was removed from the cluster or is a clone, its
// containers are removed; all other errors are reported.

import { once } from 'node:events'
import { poll } from '../lib/async/poll.ts'
import { withinTime } from '../lib/async/within-time.ts'
import { CodedError, errorCode, errorMessage } from '../lib/errors.ts'
import type { Log } from '../lib/log.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { ClusterNode } from './cluster-node.ts'

const REMOVE_CONTAINERS_TIMEOUT_MS = 60_000
const POLL_MS = 5

export interface NodeRunnerOptions {
  /** Removes the data plane of a machine that is in no cluster any more. Never throws. */
  readonly retireDataPlane: () => Promise<void>
  /** called when the node has stopped with an error, except if it was removed from the cluster or is a clone */
  readonly onFailure: (error: unknown) => void
  /** called when a node has started or stopped */
  readonly onChange: () => void
  readonly clock: Clock
  readonly log: Log
}

interface Running {
  readonly node: ClusterNode
  readonly stop: AbortController
  /** Resolves when the node has stopped, for any reason. */
  readonly ended: Promise<void>
}

export class NodeRunner {
  readonly #options: NodeRunnerOptions
  #running: Running | undefined
  #failure: string | undefined
  /** If this machine is a clone of another node, it keeps reporting that to the managers. This controller stops the reports. */
  #reports = new AbortController()

  constructor(options: NodeRunnerOptions) {
    this.#options = options
  }

  get node(): ClusterNode | undefined {
    return this.#running?.node
  }

  /** Text for users: the error with which the last node stopped; undefined if there was none. */
  get failure(): string | undefined {
    return this.#failure
  }

  clearFailure(): void {
    this.#reports.abort()
    this.#failure = undefined
  }

  start(node: ClusterNode): void {
    const stop = new AbortController()
    const ended = (async () => {
      try {
        await node.run({ signal: stop.signal })
      } catch (error) {
        await this.#onFailure(node, error)
      }
    })()
    this.#running = { node, stop, ended }
    this.#options.onChange()
  }

  async stop(): Promise<void> {
    const running = this.#running
    this.#reports.abort()
    running?.stop.abort()
    await running?.ended
    this.#running = undefined
    this.#options.onChange()
  }

  /** Waits until `isDone` returns true. @throws {CodedError} NODE_FAILED; JOIN_TIMEOUT with Docker's text */
  async waitUntil(isDone: () => boolean, timeoutMs: number): Promise<void> {
    const isInTime = await poll(this.#options.clock, { everyMs: POLL_MS, withinMs: timeoutMs }, () => {
      if (isDone()) return true
      if (!this.#running || this.#failure) throw new CodedError('NODE_FAILED', this.#failure ?? 'the node stopped')
      return false
    })
    if (isInTime) return
    throw new CodedError(
      'JOIN_TIMEOUT',
      'Timeout was reached before node joined. The attempt to join the swarm will continue in the background. Use the "docker info" command to see the current swarm status of your node.',
      { retryable: true },
    )
  }

  /** Removes the containers and the data plane of a node that has left its cluster. Never throws: errors are logged. */
  async removeContainers(node: ClusterNode): Promise<void> {
    const { retireDataPlane, clock, log } = this.#options
    const warn = (error: unknown): void =>
      log.warn({ reason: errorMessage(error) }, 'could not remove all containers and networks of the swarm')
    await withinTime(clock, REMOVE_CONTAINERS_TIMEOUT_MS, undefined, async (limit) => {
      await node.removeContainers(limit).catch(warn)
      if (!limit.aborted) await Promise.race([retireDataPlane(), once(limit, 'abort')])
      if (limit.aborted) throw new CodedError('LEAVE_TIMEOUT', 'it took longer than a minute')
    }).catch(warn)
  }

  async #onFailure(node: ClusterNode, error: unknown): Promise<void> {
    const isRemoved = errorCode(error) === 'NODE_REMOVED'
    const isClone = errorCode(error) === 'NODE_CLONED'
    this.#options.log.error({ code: errorCode(error), reason: errorMessage(error) }, 'this cluster node has stopped')
    this.#failure = isRemoved
      ? 'this node was removed from the swarm: check with "node ls" on a manager that this is meant, and run "swarm leave --force" here, which deletes what this machine has left of the swarm, then join again with a token'
      : errorMessage(error)
    if (isClone) {
      this.#reports = new AbortController()
      void node.reportClone(this.#reports.signal)
    }
    if (isRemoved || isClone) {
      this.#running = undefined
      await this.removeContainers(node)
    } else this.#options.onFailure(error)
  }
}
