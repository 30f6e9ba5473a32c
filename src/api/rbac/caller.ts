// Who sent a request. A caller is only an identity: its rights are read from the store for each decision, so that a change applies at once.

export type Identity =
  /** Always an admin: a local socket, a port without the cluster's certificates, or another manager on its own behalf. */
  | { readonly kind: 'machine'; readonly name: string }
  /** The serial number distinguishes the certificate from those of a removed user with the same name. */
  | { readonly kind: 'user'; readonly name: string; readonly serial: string }
  /** A task, through the Docker socket of its service. */
  | { readonly kind: 'service'; readonly name: string; readonly serviceId: string }

export interface Caller {
  readonly identity: Identity
  /** the client's address, or the path of the socket */
  readonly from: string
  /** host name of the node that accepted the connection */
  readonly node: string
  /** the user whom an admin impersonates */
  readonly as?: string | undefined
}

/** Request header: the user whom an admin impersonates, percent-encoded. A server that supports it echoes it in the response. */
export const AS_HEADER = 'x-swarmd-as'

/** Whose limits a request counts against, such as "user ci" or "service traefik". */
export function holderOf({ identity, as }: Caller): string {
  return as === undefined ? `${identity.kind} ${identity.name}` : `user ${as}`
}
