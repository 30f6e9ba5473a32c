// A host as URLs and the Host header spell it.

/** Puts an IPv6 address in brackets, and leaves names and IPv4 addresses as they are. */
export function urlHost(host: string): string {
  return host.includes(':') ? `[${host}]` : host
}
