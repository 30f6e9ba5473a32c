// Opens listening sockets as bare handles. A process can keep such a handle or pass it to another process, without accepting connections or
// reading packets itself. Node's public API always starts reading, so this file takes the handles from private fields.

import type { SendHandle } from 'node:child_process'
import { createSocket, type Socket as UdpSocket } from 'node:dgram'
import { once } from 'node:events'
import net, { createServer, isIP, type Server, Socket, type SocketConstructorOpts } from 'node:net'
import { CodedError, errorMessage } from '../../lib/errors.ts'

/** A socket to open. Messages between the processes of swarmd-net refer to it by `name`. */
export type SocketSpec =
  | { readonly kind: 'unix'; readonly name: string; readonly path: string }
  | { readonly kind: 'tcp'; readonly name: string; readonly host: string; readonly port: number }
  /** A TCP socket that is bound to a free port, and connects later (see `unconnectedFrom`). */
  | { readonly kind: 'tcp-client'; readonly name: string; readonly host: string }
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

/** Whether the process that opens this socket takes no client from it. An abstract socket is a lock, and so has no clients. */
export function opensPassively(spec: SocketSpec): boolean {
  return spec.kind === 'fd' || (spec.kind === 'unix' && spec.path.startsWith('\0'))
}

/**
 * Opens a socket. Unless it `opensPassively`, call this only in a process that exits soon after it has sent the handle to its parent:
 * until then, Node.js accepts connections here that are meant for the parent.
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
  if (spec.kind === 'tcp-client') {
    // Not documented: the only way to a socket that neither listens nor connects. Node's own cluster module relies on it.
    const create = '_createServerHandle' in net ? net._createServerHandle : undefined
    return bare(typeof create === 'function' ? create(spec.host, 0, isIP(spec.host)) : undefined)
  }
  if (spec.kind === 'fd') {
    // Do not open it as a server: connections may already be waiting, and this process must not accept them.
    const socket = new Socket({ fd: spec.fd, readable: false, writable: false })
    return bare('_handle' in socket ? socket._handle : undefined)
  }
  const server = createServer((connection) => connection.destroy())
  const address = spec.kind === 'unix' ? { path: spec.path } : { host: spec.host, port: spec.port }
  await new Promise<void>((resolve, reject) => {
    server.on('error', reject)
    server.listen({ ...address, backlog: BACKLOG }, resolve)
  })
  return handleOfServer(server)
}

/** Lets `server` accept the connections of a listening socket. Closing the server leaves the socket open in other processes. */
export async function serveFrom(server: Server, handle: RawHandle): Promise<void> {
  await once(server.listen(handle, BACKLOG), 'listening')
}

/** Returns a socket for the handle of a `tcp-client`. The caller connects it. */
export function unconnectedFrom(handle: RawHandle): Socket {
  return new Socket({ handle, manualStart: true } as SocketConstructorOpts)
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

export type OpenerMessage =
  | { readonly kind: 'opened'; readonly name: string }
  | { readonly kind: 'failed'; readonly name: string; readonly message: string; readonly code: string }

/**
 * Runs in a short-lived process that opens sockets and sends them to its parent. To open sockets in another network namespace, the parent
 * starts that process there, since a running Node.js process cannot change its namespace. Sends one message for each socket; resolves when
 * the parent has received all of them.
 */
export async function runOpener(specs: readonly SocketSpec[]): Promise<void> {
  // Wait until the parent confirms that it has received all sockets, since a socket in transit would be lost if this process ended. The
  // listener also keeps the channel to the parent open.
  const done = new Promise((resolve) => process.once('message', resolve))
  for (const spec of specs) {
    try {
      const handle = await openSocket(spec)
      await send({ kind: 'opened', name: spec.name }, handle)
    } catch (error) {
      const code = error instanceof Error && 'code' in error ? String(error.code) : ''
      await send({ kind: 'failed', name: spec.name, message: errorMessage(error), code })
    }
  }
  await done
  process.disconnect()
}

function send(message: OpenerMessage, handle?: Awaited<ReturnType<typeof openSocket>>): Promise<void> {
  return new Promise((resolve, reject) => {
    if (!process.send) throw new CodedError('NO_PARENT', 'this command is for swarmd-net itself')
    process.send(message, handle, {}, (error) => (error ? reject(error) : resolve()))
  })
}

const FIRST_FD = 3

/**
 * Finds the sockets that systemd opened for this process (see sd_listen_fds(3)) and keeps open while the process restarts. File descriptors
 * of these sockets, by their names in the socket unit (`FileDescriptorName=`).
 */
export function inheritedSockets(env: NodeJS.ProcessEnv, pid: number): ReadonlyMap<string, number> {
  if (Number(env.LISTEN_PID) !== pid) return new Map()
  const names = (env.LISTEN_FDNAMES ?? '').split(':')
  const count = Number(env.LISTEN_FDS ?? 0)
  return new Map(Array.from({ length: count }, (_, at) => [names[at] ?? '', FIRST_FD + at]))
}
