// Reads a container's usage from the kernel's files, with the formulas of `docker stats`. The engine's own stats would cost a request and a
// second for each container. The reads are synchronous: these files are in memory, and the thread pool would cost more than they do.

import { closeSync, existsSync, openSync, readSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { CodedError } from '../../lib/errors.ts'
import type { ObservedContainer } from '../executor.ts'
import type { Counters, Gauge, Meter } from './meter.ts'

/** Length of a clock tick in /proc. USER_HZ is 100 on all architectures that Node.js supports. */
const TICK_MS = 10
/** Index of `starttime`, the 22nd field of /proc/PID/stat, among the fields that follow the program's name. */
const START_TIME_FIELD = 19
const NO_TRAFFIC = { receivedBytes: 0, sentBytes: 0 }

export class KernelMeter implements Meter {
  readonly #proc: string
  #buffer = Buffer.allocUnsafe(16 * 1024)
  /** Cached mountinfo, which is long because each container adds several mounts. It is read again only after a failure. */
  #mounts: string | undefined
  /**
   * Whether any container's process was found in /proc. Until then, a missing process may only mean that swarmd is in
   * another pid namespace.
   */
  #hasSeenProcess = false

  constructor(proc = '/proc') {
    this.#proc = proc
  }

  gauge({ containerId, pid }: Pick<ObservedContainer, 'containerId' | 'pid'>): Gauge {
    const process = join(this.#proc, String(pid))
    const { ageMs, read } = this.#unlessEnded(process, () => this.#gauge(process, containerId))
    return { ageMs, read: () => this.#unlessEnded(process, read) }
  }

  /**
   * Runs `read`, and throws CONTAINER_ENDED if it fails because the process has ended. The test is the file net/dev: a process loses its
   * network namespace as soon as it ends, even before its parent has waited for it.
   */
  #unlessEnded<T>(process: string, read: () => T): T {
    try {
      return read()
    } catch (error) {
      if (this.#hasSeenProcess && !existsSync(join(process, 'net/dev')))
        throw new CodedError('CONTAINER_ENDED', 'the container has ended')
      this.#mounts = undefined
      throw error
    }
  }

  #gauge(process: string, containerId: string): Gauge {
    const membership = existsSync(process) ? this.#text(join(process, 'cgroup')) : ''
    if (!membership.includes(containerId))
      throw unreadable("swarmd does not see the containers' processes: it must run in the engine's PID namespace")
    this.#hasSeenProcess = true
    this.#mounts ??= this.#text(join(this.#proc, 'self/mountinfo'))
    const texts = { membership, mounts: this.#mounts }
    const cpu = cgroupFolder(texts, containerId, 'cpuacct')
    const memory = cgroupFolder(texts, containerId, 'memory')
    if (!cpu || !memory)
      throw unreadable("swarmd does not see the containers' cgroups: it needs the machine's /sys/fs/cgroup")
    if (memory.version === 2 && !this.#text(join(memory.path, 'cgroup.controllers')).includes('memory'))
      throw unreadable('the kernel does not count memory: enable its cgroup controller (cgroup_enable=memory)')
    const devices = join(process, 'net/dev')
    // Compare the inodes of net/dev, which differ between network namespaces. Reading the link ns/net would need ptrace permission.
    const isOnHost = statSync(devices).ino === statSync(join(this.#proc, 'self/net/dev')).ino
    return {
      ageMs: this.#ageMs(process),
      // Read the cgroup after the traffic. If the cgroup still exists then, the pid cannot have been reused by another process.
      read: () => ({
        ...(isOnHost ? NO_TRAFFIC : traffic(this.#text(devices))),
        cpuSeconds: this.#cpuSeconds(cpu),
        memoryBytes: this.#memoryBytes(memory),
      }),
    }
  }

  #ageMs(process: string): number {
    const stat = this.#text(join(process, 'stat'))
    const startTicks = Number(stat.slice(stat.lastIndexOf(')') + 2).split(' ')[START_TIME_FIELD])
    return Number.parseFloat(this.#text(join(this.#proc, 'uptime'))) * 1e3 - startTicks * TICK_MS
  }

  #cpuSeconds({ version, path }: CgroupFolder): number {
    return version === 1 ? this.#number(`${path}/cpuacct.usage`) / 1e9 : this.#number(`${path}/cpu.stat`, CPU) / 1e6
  }

  #memoryBytes({ version, path }: CgroupFolder): number {
    const all = this.#number(`${path}/${version === 1 ? 'memory.usage_in_bytes' : 'memory.current'}`)
    const cache = this.#number(`${path}/memory.stat`, CACHE[version])
    return cache < all ? all - cache : all
  }

  #number(path: string, pattern = /^(\d+)$/m): number {
    const digits = pattern.exec(this.#text(path))?.[1]
    if (digits === undefined) throw unreadable(`${path} has an unknown format`)
    return Number(digits)
  }

  /** Reads a file through a reused buffer. `readFileSync` would allocate 64 KiB for each file in /proc and /sys that reports no size. */
  #text(path: string): string {
    const file = openSync(path, 'r')
    try {
      for (let size = 0; ; ) {
        if (size === this.#buffer.length) this.#buffer = Buffer.concat([this.#buffer], 2 * size)
        const count = readSync(file, this.#buffer, size, this.#buffer.length - size, null)
        if (count === 0) return this.#buffer.toString('utf8', 0, size)
        size += count
      }
    } finally {
      closeSync(file)
    }
  }
}

const CPU = /^usage_usec (\d+)$/m
const CACHE = { 1: /^total_inactive_file (\d+)$/m, 2: /^inactive_file (\d+)$/m }
/** a line of /proc/net/dev: the name, then eight columns for each direction, of which the first has the bytes */
const DEVICE = /^ *([^\s:]+): *(\d+)(?: +\d+){7} +(\d+)/gm

function traffic(devices: string): Omit<Counters, 'cpuSeconds'> {
  const sum = { ...NO_TRAFFIC }
  for (const [, name, received, sent] of devices.matchAll(DEVICE)) {
    if (name === 'lo') continue
    sum.receivedBytes += Number(received)
    sum.sentBytes += Number(sent)
  }
  return sum
}

function unreadable(reason: string): CodedError {
  return new CodedError('USAGE_UNREADABLE', reason)
}

interface CgroupFolder {
  readonly version: 1 | 2
  readonly path: string
}

interface CgroupTexts {
  /** /proc/PID/cgroup of the container's first process */
  readonly membership: string
  /** /proc/self/mountinfo */
  readonly mounts: string
}

/**
 * The folder of the container's cgroup; undefined if no mounted cgroup file system contains it. The path comes from /proc, so the engine's
 * cgroup driver and parent do not matter.
 * @param controller the name of a cgroup v1 controller. If the machine has both cgroup v1 and v2, the v1 folder is returned.
 */
export function cgroupFolder(
  { membership, mounts }: CgroupTexts,
  containerId: string,
  controller: 'cpuacct' | 'memory',
): CgroupFolder | undefined {
  const lines = [...membership.matchAll(/^\d+:([^:\n]*):(.*)$/gm)]
  const own = lines.find(([, controllers = '']) => controllers.split(',').includes(controller))
  const parts = (own ?? lines.find(([, controllers]) => controllers === ''))?.[2]?.split('/') ?? []
  // Cut the path after the container's own cgroup, because a program such as systemd moves itself into a cgroup below it.
  const depth = parts.findIndex((part) => part.includes(containerId))
  if (depth < 0 || parts.includes('..')) return undefined
  const cgroup = parts.slice(0, depth + 1).join('/')
  // Search from the last mount backwards, because a later mount may cover an earlier one.
  for (const line of mounts.split('\n').reverse()) {
    const [mount = '', fileSystem = ''] = line.split(' - ')
    const [type, , options = ''] = fileSystem.split(' ')
    if (own ? type !== 'cgroup' || !options.split(',').includes(controller) : type !== 'cgroup2') continue
    const [root = '', mountPoint = ''] = mount.split(' ').slice(3, 5).map(unescaped)
    if (root === '/' || cgroup.startsWith(`${root}/`))
      return { version: own ? 1 : 2, path: join(mountPoint, cgroup.slice(root.length)) }
  }
  return undefined
}

function unescaped(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
}
