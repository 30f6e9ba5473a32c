// How the HTTP proxy finds and reaches the tasks of a service with routes, its back ends. The proxy is on none of the
// service's networks, so a new route never changes the proxy's container.

/** `proxy`: the cluster's HTTP proxy; `backend`: a service with routes, whose tasks the proxy may reach. */
export type HttpRole = 'proxy' | 'backend'

/** A service's id plus this suffix is the DNS name that resolves to the virtual addresses of its serving tasks. */
export const BACKEND_SUFFIX = '.backends.swarmctl'

/** With this prefix, that name resolves only while the service's connections are held, and then to HELD_ADDRESS. */
export const HELD_PREFIX = 'held.'
export const HELD_ADDRESS = '127.0.0.1'

/**
 * The name `after.N` plus BACKEND_SUFFIX resolves to one IPv4 address, whose 32 bits number the state of the node's name table. The
 * answer waits while that number is N, for at most CHANGE_WAIT_MS. So the proxy can keep the addresses of tasks until they change.
 */
export const CHANGE_PREFIX = 'after.'
export const CHANGE_WAIT_MS = 3_000

/** With this prefix, the name stands for the host of an external service; see `externalBackend`. */
const EXTERNAL_PREFIX = 'external.'

/**
 * The name, without BACKEND_SUFFIX, that resolves to the addresses of an external service's host at which the proxy may connect to `port`.
 * It has no address while the service has tasks. The host may have IPv4 addresses, IPv6 addresses or both.
 */
export function externalBackend(serviceId: string, port: number): string {
  return `${EXTERNAL_PREFIX}${port}.${serviceId}`
}

/** The reverse of `externalBackend`; undefined for any other name. */
export function parseExternalBackend(name: string): { readonly serviceId: string; readonly port: number } | undefined {
  if (!name.startsWith(EXTERNAL_PREFIX)) return undefined
  const [, port, serviceId] = /^([1-9]\d{0,4})\.([^.]+)$/.exec(name.slice(EXTERNAL_PREFIX.length)) ?? []
  return serviceId === undefined ? undefined : { serviceId, port: Number(port) }
}

/**
 * Returns the virtual address at which the proxy reaches a task: the task's ingress address with the first byte of `backendSubnet`, a /8.
 * The result is unique, because the ingress network is at most a /8 too. The proxy cannot use the real address, because the gateway bridge
 * carries no packets between two containers.
 */
export function backendAddress(backendSubnet: string, ingressAddress: string): string {
  return ingressAddress.replace(/^\d+/, backendSubnet.split('.', 1).join())
}
