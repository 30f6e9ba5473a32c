// Encryption of all traffic between nodes. The cluster passes through four stages, in both directions. Nodes in neighbouring stages
// understand each other, and the leader takes the next step only when the nodes have taken the last one. So no packet is lost.

import { containsAddress, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'

/**
 * - `off`: tunnels carry their packets in clear
 * - `handshakes`: WireGuard is up and its packets are accepted, but nodes still send in clear
 * - `sending`: nodes send through WireGuard, and still accept packets in clear
 * - `on`: nodes accept only what comes through WireGuard
 */
export const ENCRYPTION_STAGES = ['off', 'handshakes', 'sending', 'on'] as const
export type EncryptionStage = (typeof ENCRYPTION_STAGES)[number]

/** What a node says while its stage is not `off`. */
export interface EncryptionReport {
  /** the stage that its kernel has */
  readonly stage: EncryptionStage
  /** in the stage `handshakes`: the ids of the nodes with which it has had no handshake */
  readonly unreached: readonly string[]
  /** undefined from a node of 0.9.0 */
  readonly trial?: TrialReport
}

/** The ids of the nodes from which overlay packets have not returned through WireGuard (overlay/probe/tunnel-trial.ts). */
export interface TrialReport {
  /** no packet has returned */
  readonly silent: readonly string[]
  /** only small ones have */
  readonly narrow: readonly string[]
}

/** The answer of `GET /swarmd/encryption`. */
export interface EncryptionJson {
  readonly Stage: EncryptionStage
  /** whether the cluster wants encryption, by its setting or because its nodes have public addresses */
  readonly IsWanted: boolean
  /** why the cluster does not take the next step, one sentence each */
  readonly Obstacles: readonly string[]
}

/** The answer of `GET /swarmd/encryption/node`. */
export interface NodeEncryptionJson {
  /** the stage that this node has; undefined until it has heard from the cluster */
  readonly Stage?: EncryptionStage
  /** why this node cannot encrypt; empty if it can, undefined while its data plane starts */
  readonly Problem?: string
}

export const WIREGUARD_PORTS_TEXT = 'UDP 51833 and 51834'

export function sendsEncrypted(stage: EncryptionStage | undefined): boolean {
  return stage === 'sending' || stage === 'on'
}

const NOT_PUBLIC = [
  ...['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', '100.64.0.0/10', '127.0.0.0/8', '169.254.0.0/16'],
  ...['fc00::/7', 'fe80::/10', '::1/128'],
].flatMap((text) => parseCidr(text) ?? [])

export function isPublicAddress(text: string): boolean {
  const address = parseAddress(text)
  return address !== undefined && !NOT_PUBLIC.some((network) => containsAddress(network, address))
}

/** Whether packets between nodes with these addresses may cross the internet. */
export function talkInPublic(addresses: readonly string[]): boolean {
  return new Set(addresses).size > 1 && addresses.some(isPublicAddress)
}

const ENCRYPTED_PORT_OFFSET = 1000

/**
 * UDP port of a node's VXLANs over WireGuard.
 * @param plainPort the node's port for unencrypted VXLANs (`Peer.port`)
 */
export function encryptedPortOf(plainPort: number): number {
  return plainPort + (plainPort + ENCRYPTED_PORT_OFFSET <= 0xffff ? ENCRYPTED_PORT_OFFSET : -ENCRYPTED_PORT_OFFSET)
}
