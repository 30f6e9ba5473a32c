// Format in which a node announces its public keys to other nodes (Peer.encryptionKeys): `GENERATION:PORT:KEY`. Two
// nodes communicate only with keys of the same generation, so the order in which announcements arrive does not matter.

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
