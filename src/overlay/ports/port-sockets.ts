// Sockets that reserve a port: while one is open, other programs get EADDRINUSE. Node.js has no SCTP sockets, so SCTP ports cannot be
// reserved. The host's rules redirect their traffic to tasks without a socket. Before such a port is published, the kernel's list of SCTP
// sockets shows whether another program already listens on it.

import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import { readFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { errorCode } from '../../lib/errors.ts'
import { parseAddress } from '../../lib/ip/cidr.ts'

export interface ReservedPort {
  close(): void
}

/**
 * @param address empty: all addresses of the node
 * @throws system errors (EADDRINUSE …)
 */
export function reservePort(protocol: 'tcp' | 'udp', port: number, address: string): Promise<ReservedPort> {
  return protocol === 'tcp' ? openTcp(port, address) : openUdp(port, address)
}

async function openTcp(port: number, address: string): Promise<ReservedPort> {
  const server = createServer((socket) => socket.resetAndDestroy())
  await firstSupported(address === '' ? ['::', '0.0.0.0'] : [address], (host) =>
    once(server.listen({ host, port }), 'listening'),
  )
  server.on('error', () => {}) // accepting a connection can fail, but the port stays reserved
  return { close: () => server.close() }
}

async function openUdp(port: number, address: string): Promise<ReservedPort> {
  const types = address === '' ? (['udp6', 'udp4'] as const) : ([address.includes(':') ? 'udp6' : 'udp4'] as const)
  return firstSupported(types, async (type) => {
    const socket: UdpSocket = createSocket({ type, recvBufferSize: 4096 })
    await new Promise<void>((resolve, reject) => {
      socket.once('error', (error) => {
        reject(error)
        socket.close() // a socket that could not be bound still uses a file descriptor
      })
      socket.bind(port, address || undefined, () => {
        socket.removeAllListeners('error')
        resolve()
      })
    })
    socket.on('error', () => {})
    return { close: () => socket.close() }
  })
}

const UNSUPPORTED: ReadonlySet<string | undefined> = new Set(['EAFNOSUPPORT', 'EADDRNOTAVAIL', 'EINVAL'])

/**
 * Opens a socket with each of `forms` (its IPv6 and IPv4 variants) in turn, and returns the first socket that this kernel supports.
 * @throws the first error that is not about missing support, such as EADDRINUSE; the last error if no form is supported
 */
async function firstSupported<F, T>(forms: readonly F[], open: (form: F) => Promise<T>): Promise<T> {
  let last: unknown
  for (const form of forms) {
    try {
      return await open(form)
    } catch (error) {
      if (!UNSUPPORTED.has(errorCode(error))) throw error
      last = error
    }
  }
  throw last
}

const SCTP_ENDPOINTS = '/proc/net/sctp/eps'

/** The kernel's list of listening SCTP sockets in this network namespace; empty if the kernel has no SCTP. */
export function sctpEndpoints(): string {
  try {
    return readFileSync(SCTP_ENDPOINTS, 'utf8')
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
