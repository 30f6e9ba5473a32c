// The name server's sockets in the data plane's network namespace. swarmd-net has two processes: the holder opens these
// sockets and keeps them open while the server restarts.

import type { Socket as UdpSocket } from 'node:dgram'
import { statSync } from 'node:fs'
import { createServer, type Server } from 'node:net'
import { CodedError } from '../../lib/errors.ts'
import type { HolderLink } from '../process/holder-link.ts'
import { DNS_TCP_SOCKET, DNS_UDP_SOCKET } from '../process/holder-protocol.ts'
import { type RawHandle, readFrom, type SocketSpec, serveFrom } from '../process/raw-socket.ts'

export interface DnsSockets {
  /** The first socket is bound to the name server's own address, the second to all addresses. */
  readonly udp: readonly UdpSocket[]
  readonly tcp: Server
  /** Starts accepting TCP connections. Call it after setting the event listeners of `tcp`. */
  readonly serve: () => Promise<void>
}

const PORT = 53

/**
 * Returns the inode number of a network namespace, which identifies it. The name does not: a later namespace can
 * get the same name.
 * @throws system errors
 */
export function namespaceId(path: string): string {
  // Synchronous, since audits call this often and the file is in memory: the thread pool would cost more than the call.
  return String(statSync(path).ino)
}

/**
 * Returns the sockets that the holder process has, after it has opened the missing ones. Socket names contain
 * the namespace's id, so that sockets of a deleted namespace are never reused.
 * @throws {CodedError} SOCKET_FAILED
 */
export async function openDnsSockets(holder: HolderLink, namespace: string, address: string): Promise<DnsSockets> {
  const id = namespaceId(namespace)
  const own = `${DNS_UDP_SOCKET}-own@${id}`
  const any = `${DNS_UDP_SOCKET}-any@${id}`
  const stream = `${DNS_TCP_SOCKET}@${id}`
  const specs: readonly SocketSpec[] = [
    { kind: 'udp', name: own, host: address, port: PORT },
    { kind: 'udp', name: any, host: '0.0.0.0', port: PORT },
    { kind: 'tcp', name: stream, host: '0.0.0.0', port: PORT },
  ]
  // closes the sockets of deleted namespaces, since an open socket keeps its namespace alive
  const wanted = new Set(specs.map(({ name }) => name))
  holder.drop(dnsNames(holder).filter((name) => !wanted.has(name)))
  const missing = specs.filter(({ name }) => !holder.socket(name))
  if (missing.length > 0) await holder.open(namespace, missing)
  const handle = (name: string): RawHandle => {
    const found = holder.socket(name)
    if (!found) throw new CodedError('SOCKET_FAILED', `${name} was not opened`)
    return found
  }
  const tcp = createServer({ allowHalfOpen: true })
  return {
    udp: [await readFrom(handle(own), 'udp4'), await readFrom(handle(any), 'udp4')],
    tcp,
    serve: () => serveFrom(tcp, handle(stream)),
  }
}

/** Closes the name server's sockets, also in the holder process. Call this after the data plane's namespace was removed. */
export function dropDnsSockets(holder: HolderLink): void {
  holder.drop(dnsNames(holder))
}

function dnsNames(holder: HolderLink): readonly string[] {
  return holder.names.filter((name) => name.startsWith(DNS_UDP_SOCKET) || name.startsWith(DNS_TCP_SOCKET))
}
