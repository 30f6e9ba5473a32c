// Finds the TCP ports on which a container's program takes connections from outside. It reads the kernel's socket table, so the program
// sees nothing of it.

import { createReadStream } from 'node:fs'
import { readdir, readFile, readlink } from 'node:fs/promises'
import type { ObservedContainer } from '../executor.ts'
import { lines } from './lines.ts'

interface Listener {
  readonly port: number
  readonly inode: string
}

const LISTEN = '0A'
const PAGE_BYTES = 4096
/** 127.0.0.0/8, also mapped into IPv6, and ::1. The table shows each 32 bits in the byte order of a little-endian machine. */
const LOOPBACK = /^(?:(?:0{16}FFFF0000)?\w{6}7F|0{24}01000000)$/
/** A server opens its listeners early, so the first processes and descriptors are enough. */
const MAX_PROCESSES = 64
const MAX_DESCRIPTORS = 256

/** In ascending order; undefined if the container has ended or cannot be seen from here. */
export async function listeningPorts(
  { pid, containerId }: Pick<ObservedContainer, 'pid' | 'containerId'>,
  proc = '/proc',
): Promise<readonly number[] | undefined> {
  try {
    if (!(await readFile(`${proc}/${pid}/cgroup`, 'utf8')).includes(containerId)) return undefined
    // A kernel without IPv6 has no second table.
    const all = [...(await listeners(proc, pid, 'tcp')), ...(await listeners(proc, pid, 'tcp6').catch(() => []))]
    const own = all.length > 0 && (await isOnHostNetwork(proc, pid)) ? await descriptorsOf(proc, pid) : undefined
    const ports = all.filter(({ inode }) => own?.has(`socket:[${inode}]`) ?? true).map(({ port }) => port)
    return [...new Set(ports)].sort((a, b) => a - b)
  } catch {
    return undefined
  }
}

async function listeners(proc: string, pid: number, table: 'tcp' | 'tcp6'): Promise<readonly Listener[]> {
  const found: Listener[] = []
  const file = createReadStream(`${proc}/${pid}/net/${table}`, { highWaterMark: PAGE_BYTES })
  for await (const line of lines(file)) {
    const [number, local = '', , state, , , , , , inode = ''] = line.trim().split(/\s+/)
    if (number === 'sl') continue
    // The listeners come first, and a busy server has thousands of connections after them.
    if (state !== LISTEN) break
    const [address = '', port = ''] = local.split(':')
    if (!LOOPBACK.test(address)) found.push({ port: Number.parseInt(port, 16), inode })
  }
  return found
}

/** The table of such a container has the sockets of the whole machine. */
async function isOnHostNetwork(proc: string, pid: number): Promise<boolean> {
  return (await readlink(`${proc}/${pid}/ns/net`)) === (await readlink('/proc/self/ns/net'))
}

/** What the process and its descendants have open. Any of them may end meanwhile. */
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
