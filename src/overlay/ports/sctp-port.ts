// Node.js has no SCTP sockets, so SCTP ports cannot be reserved. The host's rules redirect their traffic to tasks without a
// socket. Before a port is published, the kernel's list of SCTP sockets shows whether another program already listens on it.

import { readFileSync } from 'node:fs'
import { parseAddress } from '../../lib/ip/cidr.ts'

const ENDPOINTS = '/proc/net/sctp/eps'

/** The kernel's list of listening SCTP sockets in this network namespace; empty if the kernel has no SCTP. */
export function sctpEndpoints(): string {
  try {
    return readFileSync(ENDPOINTS, 'utf8')
  } catch {
    return ''
  }
}

/**
 * Returns whether a program listens on the port.
 * @param endpoints text of `/proc/net/sctp/eps`: port in column 6, addresses from column 9 on
 * @param address empty: any address
 */
export function hasSctpListener(endpoints: string, port: number, address: string): boolean {
  const wanted = parseAddress(address)?.value
  return endpoints.split('\n').some((line) => {
    const [, , , , , localPort, , , ...addresses] = line.trim().split(/\s+/)
    if (Number(localPort) !== port) return false
    const values = addresses.map((text) => parseAddress(text)?.value)
    return wanted === undefined || values.some((value) => value === 0n || value === wanted)
  })
}
