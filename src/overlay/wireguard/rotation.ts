// Decides when a node creates and deletes WireGuard keys. One node starts a rotation by announcing a key of the next generation.
// Every other node then creates a key of that generation as well. Each node deletes its old key when no peer needs it any more.

import type { Peer } from '../../api/networks/data-plane.ts'

export interface RotationInput {
  /** Generations of this node's keys, newest first; at most two. */
  readonly generations: readonly number[]
  readonly peers: Iterable<Pick<Peer, 'encryptionKeys'>>
  /**
   * Time since which all peers are reached with the newest key, in monotonic milliseconds; `undefined`: some are not.
   */
  readonly settledAtMs: number | undefined
  /** When this process first used the newest key. */
  readonly newestAtMs: number
  readonly nowMs: number
}

export type RotationStep =
  | { readonly kind: 'none' }
  /** Create a key of `generation`, and delete all other keys except those of the generations in `keep`. */
  | { readonly kind: 'make'; readonly generation: number; readonly keep: readonly number[] }
  | { readonly kind: 'drop'; readonly generation: number }

/** After this node has moved to the new key, the old key stays for this time, since some peers may still use it. */
export const LINGER_MS = 30_000
/** After this time the old key is deleted even if a peer is down. That peer creates a new key when it returns. */
export const ROTATION_MAX_MS = 600_000

export function nextRotation({ generations, peers, settledAtMs, newestAtMs, nowMs }: RotationInput): RotationStep {
  const own = generations[0] ?? 0
  let wanted = Math.max(own, 1)
  for (const peer of peers) wanted = Math.max(wanted, parseAnnouncements(peer.encryptionKeys)[0]?.generation ?? 0)
  // The old key can stay only if the two keys have different devices: one device has the odd generations, the
  // other the even ones.
  if (wanted > own) return { kind: 'make', generation: wanted, keep: own > 0 && (wanted - own) % 2 === 1 ? [own] : [] }
  const older = generations[1]
  if (older === undefined) return { kind: 'none' }
  const lingered = settledAtMs !== undefined && nowMs - settledAtMs >= LINGER_MS
  return lingered || nowMs - newestAtMs >= ROTATION_MAX_MS ? { kind: 'drop', generation: older } : { kind: 'none' }
}

/**
 * A public key as a node announces it to other nodes (Peer.encryptionKeys), in the format `GENERATION:PORT:KEY`. Two nodes communicate only
 * with keys of the same generation, so the order in which announcements arrive does not matter.
 */
export interface Announcement {
  /** The key's generation, starting at 1. When one node announces a higher generation, all others create a key of that generation, too. */
  readonly generation: number
  /** UDP port of the device that uses the key. */
  readonly port: number
  /** The public key: 32 bytes in base64. */
  readonly publicKey: string
}

const GENERATION_MAX = 0xffffffff

export function formatAnnouncement({ generation, port, publicKey }: Announcement): string {
  return `${generation}:${port}:${publicKey}`
}

/** Parses an announced key; `undefined` if this version does not know the format, so that the key must be ignored. */
export function parseAnnouncement(text: string): Announcement | undefined {
  const match = /^(\d{1,10}):(\d{1,5}):([A-Za-z0-9+/]{43}=)$/.exec(text)
  if (!match) return undefined
  const [, generation, port, publicKey] = match
  const announcement = { generation: Number(generation), port: Number(port), publicKey: publicKey ?? '' }
  const valid =
    announcement.generation >= 1 &&
    announcement.generation <= GENERATION_MAX &&
    announcement.port >= 1 &&
    announcement.port <= 65535
  return valid ? announcement : undefined
}

/** Parses a node's announced keys, and sorts them by generation, newest first. */
export function parseAnnouncements(texts: readonly string[]): readonly Announcement[] {
  return texts
    .map(parseAnnouncement)
    .filter((announcement) => announcement !== undefined)
    .sort((a, b) => b.generation - a.generation)
}
