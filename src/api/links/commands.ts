// A link is a connection between two nodes that carries the bytes of one transfer, so that they do not pass through the leader. The leader
// gives both nodes the command `link`, and the link ends with either command. The notes on each command's tunnel:
//
//   node    listening   it waits for the other node, or says why it cannot
//   leader  dial        only if the other node listens; both directions are tried at once, because one node may be behind a NAT
//   node    dialed
//   leader  use         which of the connections is the link
//   node    linked      other commands can now name the link, and the node no longer listens
//   node    flow        repeated until the end

/** The length of `Random.id`. */
export const TICKET_LENGTH = 25
/** A port that a firewall drops costs this wait. */
export const LINK_DIAL_MS = 2_000
export const FLOW_EVERY_MS = 2_000
/** The code of the error if a link fails after it was made. */
export const LINK_BROKEN = 'LINK_BROKEN'

export interface LinkCommand {
  readonly kind: 'link'
  /** Names the link. The node accepts one connection that shows this text and has the certificate of `peerId`. */
  readonly ticket: string
  readonly peerId: string
  readonly port: number
}

/** A `problem` is empty after a success. */
export type LinkNote =
  | { readonly kind: 'listening'; readonly problem: string }
  | { readonly kind: 'dial'; readonly address: string }
  | { readonly kind: 'dialed'; readonly problem: string }
  | { readonly kind: 'use'; readonly end: 'dialed' | 'accepted' }
  | { readonly kind: 'linked' }
  | ({ readonly kind: 'flow' } & Flow)

/** What one end of a link has seen. As in TCP, the end of a direction counts as a byte. */
export interface Flow {
  readonly sentBytes: number
  readonly receivedBytes: number
  /** All that has arrived was read, so a slow reader is not why nothing more arrives. */
  readonly isDrained: boolean
}
