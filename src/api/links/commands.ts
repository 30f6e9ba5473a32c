// A link is a direct connection between two nodes for one transfer, so that its data does not pass through the leader. The leader sends
// both nodes the command `link`; the link ends when either command ends. The notes (control messages) on each command's tunnel:
//
//   node    listening   it waits for the other node, or says why it cannot
//   leader  dial        only if the other node listens; both directions are tried at once, because one node may be behind a NAT
//   node    dialed
//   leader  use         which of the connections is the link
//   node    linked      other commands can now name the link, and the node no longer listens
//   node    flow        repeated until the end

/** The length of a link's ticket (`LinkCommand.ticket`), which is that of an id from `Random.id`. */
export const TICKET_LENGTH = 25
/** The connect timeout. If a firewall drops the port, a transfer is delayed by this long. */
export const LINK_DIAL_MS = 2_000
export const FLOW_EVERY_MS = 2_000
/** The code of the error if a link fails after it was made. */
export const LINK_BROKEN = 'LINK_BROKEN'

/** Two commands on one node name a link with this prefix. It needs no command `link`. */
export const LOCAL_LINK_PREFIX = 'local-'

export interface LinkCommand {
  readonly kind: 'link'
  /** Identifies the link. The node accepts one connection that presents this ticket and the certificate of `peerId`. */
  readonly ticket: string
  readonly peerId: string
  readonly port: number
}

/** The control messages that set up and monitor a link. A `problem` field is empty if the step has succeeded. */
export type LinkNote =
  | { readonly kind: 'listening'; readonly problem: string }
  | { readonly kind: 'dial'; readonly address: string }
  | { readonly kind: 'dialed'; readonly problem: string }
  | { readonly kind: 'use'; readonly end: 'dialed' | 'accepted' }
  | { readonly kind: 'linked' }
  | ({ readonly kind: 'flow' } & Flow)

/** The byte counts at one end of a link. As in TCP, closing a direction counts as one byte. */
export interface Flow {
  readonly sentBytes: number
  readonly receivedBytes: number
  /** All received data has been read, so a stall is not caused by a slow reader. */
  readonly isDrained: boolean
}
