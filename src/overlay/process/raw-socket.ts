// Opens listening sockets as bare handles. A process can keep such a handle or pass it to another process, without accepting connections or
// reading packets itself. Node's public API always starts reading, so this file takes the handles from private fields.

import type { SendHandle } from 'node:child_process'
import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer, type Server, Socket } from 'node:net'
import { CodedError } from '../../lib/errors.ts'

/** A socket to open. Messages between the processes of swarmd-net refer to it by `name`. */
export type SocketSpec =
  | { readonly kind: 'unix'; readonly name: string; readonly path: string }
  | { readonly kind: 'tcp'; readonly name: string; readonly host: string; readonly port: number }
  /** A UDP socket. It is opened with SO_REUSEADDR, so that one socket can use the port on one address, and another on all addresses. */
  | { readonly kind: 'udp'; readonly name: string; readonly host: string; readonly port: number }
  /** A listening unix socket that this process inherited, for example from systemd. */
  | { readonly kind: 'fd'; readonly name: string; readonly fd: number }

/** A handle that can be sent to another process. */
export type RawHandle = SendHandle & { readonly fd: number; close(): void }

const BACKLOG = 511
/** Receive buffer of the name server's socket, which gets the DNS queries of all containers. They come in bursts. */
const UDP_BUFFER_BYTES = 4 * 1024 * 1024

function isRaw(value: unknown): value is RawHandle {
  return typeof value === 'object' && value !== null && 'fd' in value && typeof value.fd === 'number' && value.fd >= 0
}

function bare(handle: unknown): RawHandle {
  if (isRaw(handle)) return handle
  throw new CodedError(
    'SOCKETS_NOT_PASSABLE',
    `Node.js ${process.version} cannot pass sockets between processes: use Node.js 20 to 24`,
  )
}

function handleOfServer(server: Server): RawHandle {
  return bare('_handle' in server ? server._handle : undefined)
}

function handleOfUdp(socket: UdpSocket): RawHandle {
  const symbol = Object.getOwnPropertySymbols(socket).find((one) => one.description === 'state symbol')
  const state = symbol && Object.getOwnPropertyDescriptor(socket, symbol)?.value
  return bare(state?.handle)
}

/** The socket that came with a message from another process; `undefined` if there was none. */
export function receivedHandle(value: unknown): RawHandle | undefined {
  return isRaw(value) ? value : undefined
}

/**
 * Opens a socket. Call this only in a process that exits soon after it has sent the handle to its parent: until then,
 * Node.js accepts connections here that are meant for the parent.
 * @throws system errors (EADDRINUSE …)
 */
export async function openSocket(spec: SocketSpec): Promise<RawHandle> {
  if (spec.kind === 'udp') {
    const socket = createSocket({ type: spec.host.includes(':') ? 'udp6' : 'udp4', reuseAddr: true })
    await new Promise<void>((resolve, reject) => {
      socket.once('error', reject)
      socket.bind(spec.port, spec.host, resolve)
    })
    return handleOfUdp(socket)
  }
  if (spec.kind === 'fd') {
    // Do not open it as a server: connections may already be waiting, and this process must not accept them.
    const socket = new Socket({ fd: spec.fd, readable: false, writable: false })
    return bare('_handle' in socket ? socket._handle : undefined)
  }
  const server = createServer((connection) => connection.destroy())
  const address = spec.kind === 'unix' ? { path: spec.path } : { host: spec.host, port: spec.port }
  await new Promise<void>((resolve, reject) => {
    server.once('error', reject)
    server.listen({ ...address, backlog: BACKLOG }, resolve)
  })
  return handleOfServer(server)
}

/** Lets `server` accept the connections of a listening socket. Closing the server leaves the socket open in other processes. */
export async function serveFrom(server: Server, handle: RawHandle): Promise<void> {
  await once(server.listen(handle, BACKLOG), 'listening')
}

export async function readFrom(handle: RawHandle, type: 'udp4' | 'udp6'): Promise<UdpSocket> {
  const socket = createSocket({ type })
  await new Promise<void>((resolve, reject) => {
    socket.once('error', reject)
    // Not documented: `bind` also accepts a handle. Node's own cluster module relies on this.
    socket.bind(handle as unknown as { fd: number }, () => {
      socket.off('error', reject)
      resolve()
    })
  })
  try {
    socket.setRecvBufferSize(UDP_BUFFER_BYTES)
  } catch {
    // Continue with the default buffer. It may lose some queries of a burst, but clients repeat them.
  }
  return socket
}
