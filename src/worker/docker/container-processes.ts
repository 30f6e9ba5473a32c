// Finds out from /proc whether a container runs, and on which TCP ports it accepts connections from outside. This also works while the
// engine is down. The ports come from the kernel's socket table, so the container's program notices no connection.

import { existsSync, readFileSync } from 'node:fs'
import { open, readdir, readFile, readlink } from 'node:fs/promises'
import { mayBeRandom } from '../../api/tasks/listening.ts'
import type { Listeners, ObservedContainer } from '../executor.ts'
import { lines } from './engine-client.ts'

export class ContainerProcesses {
  readonly #proc: string
  /** Whether the containers' processes appear in `#proc`. They do not if the engine is on another machine or in another pid namespace. */
  #areVisible = false

  constructor(proc = '/proc') {
    this.#proc = proc
  }

  /**
   * Whether the container still runs. Checks only its main process, which is the last to exit. Returns undefined as long as no container at
   * all has been found in `#proc`.
   */
  runs({ pid, containerId }: Pick<ObservedContainer, 'pid' | 'containerId'>): boolean | undefined {
    if (pid <= 0) return undefined
    if (this.#areVisible) return existsSync(`${this.#proc}/${pid}`)
    try {
      this.#areVisible = readFileSync(`${this.#proc}/${pid}/cgroup`, 'utf8').includes(containerId)
    } catch {
      return undefined
    }
    return this.#areVisible || undefined
  }
}

export interface PortHints {
  readonly exposedUdp: readonly number[]
  /** The container runs in another one's network, whose ports are not its own. */
  readonly isJoiner: boolean
}

interface Listener {
  readonly port: number
  readonly inode: string
  readonly isLoopback: boolean
}

type Table = (typeof TABLES)[number]

const TABLES = ['tcp', 'tcp6'] as const
const LISTEN = '0A'
const UNCONNECTED = '07'
const PAGE_BYTES = 4096
/**
 * Matches the loopback addresses in the kernel's socket table: 127.0.0.0/8 (also mapped into IPv6) and ::1. The table shows each group of
 * 32 bits in little-endian byte order.
 */
const LOOPBACK = /^(?:(?:0{16}FFFF0000)?\w{6}7F|0{24}01000000)$/
/** 127.0.0.11, where the engine listens in every container. */
const NAME_SERVER = '0B00007F'
/** Limits of the search for a container's sockets. A server opens its listeners early, so the first processes and descriptors suffice. */
const MAX_PROCESSES = 64
const MAX_DESCRIPTORS = 256

/** Where the container listens; undefined if the container has ended or its process is not visible in `proc`. */
export async function listeningPorts(
  { pid, containerId }: Pick<ObservedContainer, 'pid' | 'containerId'>,
  proc = '/proc',
  isJoiner = false,
): Promise<Listeners | undefined> {
  try {
    if (!(await readFile(`${proc}/${pid}/cgroup`, 'utf8')).includes(containerId)) return undefined
    const all: Listener[] = []
    for (const table of TABLES) if (socketsIn(proc, pid, table) !== 0) all.push(...(await listeners(proc, pid, table)))
    const ofProgram = await ownSockets(proc, pid, all, isJoiner)
    const ports = ofProgram.flatMap(({ port, isLoopback }) => (isLoopback ? [] : port))
    return { ports: [...new Set(ports)].sort((a, b) => a - b), isOnLoopback: ports.length < ofProgram.length }
  } catch {
    return undefined
  }
}

/** Whether others can reach a TCP or UDP port of the container; false if that is unknown. */
export async function hasOpenPort(
  container: Pick<ObservedContainer, 'pid' | 'containerId'>,
  { exposedUdp, isJoiner }: PortHints,
  proc = '/proc',
): Promise<boolean> {
  const tcp = await listeningPorts(container, proc, isJoiner)
  if (!tcp || tcp.ports.length > 0) return tcp !== undefined
  const { pid } = container
  const tables = await Promise.all(
    ['udp', 'udp6'].map((table) => readFile(`${proc}/${pid}/net/${table}`, 'utf8').catch(() => '')),
  )
  // A client that looks up a name has an unconnected socket too, but on a random port.
  const bound = tables
    .flatMap((table) => table.split('\n').map(socketOf))
    .filter(
      ({ state, port, isLoopback }) =>
        state === UNCONNECTED && !isLoopback && (!mayBeRandom(port) || exposedUdp.includes(port)),
    )
  return (await ownSockets(proc, pid, bound, isJoiner).catch(() => [])).length > 0
}

async function ownSockets(
  proc: string,
  pid: number,
  all: readonly Listener[],
  isJoiner: boolean,
): Promise<readonly Listener[]> {
  const own =
    all.length > 0 && (isJoiner || (await isOnHostNetwork(proc, pid))) ? await descriptorsOf(proc, pid) : undefined
  return all.filter(({ inode }) => own?.has(`socket:[${inode}]`) ?? true)
}

/** See `Executor.socketCount`. */
export function socketCount({ pid }: Pick<ObservedContainer, 'pid'>, proc = '/proc'): number | undefined {
  try {
    return socketsIn(proc, pid, 'tcp') + socketsIn(proc, pid, 'tcp6')
  } catch {
    return undefined
  }
}

/**
 * Reads the number of TCP sockets from the kernel's counters; NaN if the counter is missing. With this number, the caller can skip an empty
 * socket table, which takes milliseconds to read because the kernel searches all connections of the machine. The read is synchronous,
 * because the thread pool would cost more than the read itself.
 */
function socketsIn(proc: string, pid: number, table: Table): number {
  const counts = `${proc}/${pid}/net/${table === 'tcp' ? 'sockstat' : 'sockstat6'}`
  // A kernel without IPv6 has no file sockstat6.
  if (table === 'tcp6' && !existsSync(counts)) return 0
  return Number(/^TCP6?: inuse (\d+)/m.exec(readFileSync(counts, 'utf8'))?.[1])
}

async function listeners(proc: string, pid: number, table: Table): Promise<readonly Listener[]> {
  const found: Listener[] = []
  for await (const line of lines(pagesOf(`${proc}/${pid}/net/${table}`))) {
    if (line.trimStart().startsWith('sl')) continue
    const socket = socketOf(line)
    // The listeners come first, and a busy server has thousands of connections after them.
    if (socket.state !== LISTEN) break
    if (socket.address !== NAME_SERVER) found.push(socket)
  }
  return found
}

function socketOf(line: string): Listener & { readonly address: string; readonly state: string } {
  const [, local = '', , state = '', , , , , , inode = ''] = line.trim().split(/\s+/)
  const [address = '', port = ''] = local.split(':')
  return { address, state, port: Number.parseInt(port, 16), inode, isLoopback: LOOPBACK.test(address) }
}

/**
 * Reads a socket table. The kernel fills each page with as many lines as fit, so a half-empty page is the last. Reading on to the end of
 * the file would make the kernel search all connections of the machine a second time.
 */
async function* pagesOf(path: string): AsyncIterable<Uint8Array> {
  const file = await open(path)
  try {
    for (;;) {
      const { buffer, bytesRead } = await file.read({ buffer: Buffer.alloc(PAGE_BYTES) })
      yield buffer.subarray(0, bytesRead)
      if (bytesRead < PAGE_BYTES / 2) return
    }
  } finally {
    await file.close()
  }
}

/** Whether the container is on the host's network. Its socket table then lists the sockets of the whole machine. */
async function isOnHostNetwork(proc: string, pid: number): Promise<boolean> {
  return (await readlink(`${proc}/${pid}/ns/net`)) === (await readlink('/proc/self/ns/net'))
}

/** Targets of the open file descriptors of the process and its descendants. Any of these processes may exit meanwhile. */
async function descriptorsOf(proc: string, pid: number): Promise<ReadonlySet<string>> {
  const targets = new Set<string>()
  const pids = [String(pid)]
  for (let at = 0; at < Math.min(pids.length, MAX_PROCESSES); at++) {
    const folder = `${proc}/${pids[at]}`
    const numbers = (await readdir(`${folder}/fd`).catch(() => [])).filter((name) => Number(name) < MAX_DESCRIPTORS)
    for (const target of await Promise.all(numbers.map((name) => readlink(`${folder}/fd/${name}`).catch(() => ''))))
      targets.add(target)
    const children = await readFile(`${folder}/task/${pids[at]}/children`, 'utf8').catch(() => '')
    pids.push(...children.split(' ').filter((child) => child !== ''))
  }
  return targets
}
