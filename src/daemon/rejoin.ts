// Leads a node back to its cluster when no manager is at an address that the node knows, for example after a restore on another machine.

import { isOnlyManager, type ManagerAddress } from '../api/networks/manager-address.ts'
import { poll } from '../lib/async/poll.ts'
import { CodedError } from '../lib/errors.ts'
import type { PeerClient } from '../lib/net/tls-request.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { Agent } from '../worker/agent.ts'
import { certificateOf, type Identity } from './identity/identity.ts'
import type { CertificateRenewer } from './identity/renewal.ts'

export interface RejoinOptions {
  readonly node: {
    readonly nodeId: string
    readonly identity: Identity
    readonly managers: readonly ManagerAddress[]
    readonly client: Pick<PeerClient, 'request'>
  }
  readonly agent: Pick<Agent, 'connectedTo' | 'tryManager'>
  readonly renewer: Pick<CertificateRenewer, 'requestRenewal'>
  /** whether the cluster has answered that it has removed this node */
  readonly isRemoved: () => boolean
  readonly clock: Clock
}

const REJOIN_CONNECT_MS = 5000
const REJOIN_TIMEOUT_MS = 20_000
const REJOIN_POLL_MS = 50
const REJOIN_POLLS_PER_TRY = 40

export class Rejoin {
  readonly #options: RejoinOptions
  #target: ManagerAddress | undefined

  constructor(options: RejoinOptions) {
    this.#options = options
  }

  /** The manager that `run` is connecting to; undefined while no rejoin is in progress. */
  get target(): ManagerAddress | undefined {
    return this.#target
  }

  /**
   * Connects to a manager of this node's cluster at a new address.
   * @throws {CodedError} MANAGER_KNOWN; CONNECTION_… if no manager of the cluster is there; NODE_REMOVED; JOIN_TIMEOUT
   */
  async run(address: string): Promise<void> {
    const { node, agent, renewer, isRemoved, clock } = this.#options
    const known = agent.connectedTo
    if (known) {
      // The only manager is not made a worker here, because that would delete a state which may be newer than the backup.
      const advice = isOnlyManager(node.nodeId, node.managers)
        ? `That is its own. If the cluster was restored at ${address}, this node runs a second one, with its own tasks. Save its state with "swarmctl swarm backup", run "swarmctl swarm leave --force" here and "swarmctl node rm --force ${node.nodeId}" there, and join again. Its volumes stay`
        : 'If that is the wrong manager, stop it and try again'
      throw new CodedError(
        'MANAGER_KNOWN',
        `this node is connected to the manager at ${known.address}, so it needs no rejoin. ${advice}`,
      )
    }
    // The answer does not matter: the TLS handshake fails unless a manager of this cluster listens at the address.
    const probe = { method: 'POST', path: '/ca/root', timeoutMs: REJOIN_CONNECT_MS }
    const { message } = await node.client.request({ address }, probe)
    message.resume()
    this.#target = { nodeId: '', address }
    try {
      let looks = 0
      const isAccepted = await poll(clock, { everyMs: REJOIN_POLL_MS, withinMs: REJOIN_TIMEOUT_MS }, () => {
        if (agent.connectedTo !== undefined) return true
        if (isRemoved())
          throw new CodedError(
            'NODE_REMOVED',
            `the cluster at ${address} has removed this node, so its tasks have stopped. Its volumes stay. Run "swarmctl swarm leave", and join again`,
          )
        if (looks++ % REJOIN_POLLS_PER_TRY === 0) {
          if (certificateOf(node.identity).expiresMs <= clock.wallMs()) renewer.requestRenewal()
          agent.tryManager(address)
        }
        return false
      })
      if (!isAccepted)
        throw new CodedError('JOIN_TIMEOUT', `the manager at ${address} did not accept this node in time`)
    } finally {
      this.#target = undefined
    }
  }
}
