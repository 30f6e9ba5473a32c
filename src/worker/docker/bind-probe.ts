// Finds out what this node has at the paths that services bind.

import { opendir, readFile, realpath, stat } from 'node:fs/promises'
import type Docker from 'dockerode'
import { storageOf } from '../../api/mounts/data-mounts.ts'
import type { BindSourceState, BindSourceStates } from '../../api/spec.ts'
import { Mutex } from '../../lib/async/mutex.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { isEngineError } from './docker-over.ts'

export interface MountedFileSystem {
  readonly path: string
  readonly isNetwork: boolean
}

const ANSWER_WITHIN_MS = 1000
/** How long the engine's answer about a path counts, while swarmd still does not see that path. */
const ENGINE_ANSWER_MS = 60_000
/** No engine has an image with this id. */
const NO_IMAGE = `sha256:${'0'.repeat(64)}`
/** `storageOf` counts these types as shared, but their files are on one node. */
const ON_ONE_NODE = /^(tmpfs|ramfs|fuse\.(mergerfs|shfs|fuse-overlayfs))$/

/** The directory of a new database has more entries, and an unused share has fewer, such as `lost+found`. */
const MIN_DATABASE_ENTRIES = 5

interface Known {
  readonly state: BindSourceState
  readonly engineAskedMs?: number
  /** only for a network folder that may hold a database */
  readonly inode?: string | undefined
}

export class BindProbe {
  readonly #docker: () => Docker
  readonly #clock: Clock
  /**
   * A call on a file system that hangs holds one of Node's four threads until it returns. So each queue makes one call at a time, and a
   * dead file server does not hold up the local paths.
   */
  readonly #queues = { local: new Mutex(), network: new Mutex() }
  readonly #looking = new Map<string, Promise<void>>()
  readonly #known = new Map<string, Known>()

  constructor(docker: () => Docker, clock: Clock) {
    this.#docker = docker
    this.#clock = clock
  }

  /** Answers within a second, and never rejects. A path that takes longer keeps its last state, or is `unknown`. */
  async lookAt(paths: readonly string[]): Promise<BindSourceStates> {
    const wanted = new Set(paths)
    for (const path of this.#known.keys()) if (!wanted.has(path)) this.#known.delete(path)
    if (wanted.size === 0) return {}
    const mounted = parseMountTable(await readFile('/proc/self/mounts', 'utf8').catch(() => ''))
    const over = new AbortController()
    const looks = [...wanted].map((path) => this.#looking.get(path) ?? this.#begin(path, mounted))
    await Promise.race([Promise.all(looks), sleep(this.#clock, ANSWER_WITHIN_MS, over.signal)])
    over.abort()
    return Object.fromEntries([...wanted].map((path) => [path, this.#known.get(path)?.state ?? 'unknown']))
  }

  /** The network folders of `NodeDescription.LargeFolders`, as `lookAt` has last found them. */
  largeFolders(): Readonly<Record<string, string>> {
    return Object.fromEntries([...this.#known].flatMap(([path, { inode }]) => (inode ? [[path, inode]] : [])))
  }

  #begin(path: string, mounted: readonly MountedFileSystem[]): Promise<void> {
    const look = this.#look(path, mounted).finally(() => this.#looking.delete(path))
    this.#looking.set(path, look)
    return look
  }

  async #look(path: string, mounted: readonly MountedFileSystem[]): Promise<void> {
    const queue = this.#queues[isOnNetwork(path, mounted) ? 'network' : 'local']
    const state = await queue.run(() => stateOnDisk(path, mounted))
    const inode = state === 'network' ? await this.#queues.network.run(() => inodeIfFilled(path)) : undefined
    const nowMs = this.#clock.nowMs()
    if (state) this.#known.set(path, { state, inode })
    else if (nowMs - (this.#known.get(path)?.engineAskedMs ?? -Infinity) >= ENGINE_ANSWER_MS)
      this.#known.set(path, { state: await this.#stateInEngine(path), engineAskedMs: nowMs })
  }

  /**
   * The engine may see other files than swarmd, for example if one of them runs in a container. It checks a new container's mounts (400)
   * before it looks for the image (404), so this request tells its view and creates nothing.
   */
  async #stateInEngine(path: string): Promise<BindSourceState> {
    const HostConfig: Docker.HostConfig = { Mounts: [{ Type: 'bind', Source: path, Target: '/source' }] }
    const refusal: unknown = await this.#docker()
      .createContainer({ Image: NO_IMAGE, HostConfig })
      .catch((error: unknown) => error)
    return isEngineError(refusal, 400) ? 'missing' : 'unknown'
  }
}

/** Parses /proc/self/mounts, which has octal escapes for spaces in paths. */
export function parseMountTable(text: string): readonly MountedFileSystem[] {
  return text.split('\n').flatMap((line) => {
    const [, escaped, type] = line.split(' ')
    if (escaped === undefined || type === undefined) return []
    const path = escaped.replace(/\\([0-7]{3})/g, (_, code: string) => String.fromCharCode(Number.parseInt(code, 8)))
    return { path, isNetwork: isNetworkType(type) }
  })
}

export function isNetworkType(type: string): boolean {
  return !ON_ONE_NODE.test(type) && storageOf({ Options: { type } }) === 'shared'
}

/** Of the mounts that contain the path, the last one hides the others. */
export function isOnNetwork(path: string, mounted: readonly MountedFileSystem[]): boolean {
  return mounted.findLast((one) => one.path === '/' || `${path}/`.startsWith(`${one.path}/`))?.isNetwork === true
}

/** undefined if swarmd does not see the path. */
async function stateOnDisk(path: string, mounted: readonly MountedFileSystem[]): Promise<BindSourceState | undefined> {
  try {
    const real = await realpath(path)
    const found = await stat(real)
    if (!found.isDirectory() && !found.isFile()) return 'special'
    return isOnNetwork(real, mounted) ? 'network' : 'local'
  } catch {
    return undefined
  }
}

/** Reads only a few names, to spare the file server. A folder that the server closes to root counts as filled, as that of a database is. */
export async function inodeIfFilled(path: string): Promise<string | undefined> {
  const stats = await stat(path, { bigint: true }).catch(() => undefined)
  return stats?.isDirectory() && (await hasManyEntries(path).catch(() => true)) ? String(stats.ino) : undefined
}

async function hasManyEntries(path: string): Promise<boolean> {
  let count = 0
  for await (const _entry of await opendir(path)) if (++count >= MIN_DATABASE_ENTRIES) return true
  return false
}
