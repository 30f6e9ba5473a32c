// Remembers what the engine has created with our network driver: networks, end points (attachments of containers to networks), and
// addresses on the egress network. The engine announces each of them only once, so they are saved on disk. Leftovers removes those that a
// crashed engine never removes. If the files are damaged, EngineRecall asks the engine for what is missing.

import { mkdir, readFile, rename, writeFile } from 'node:fs/promises'
import { dirname } from 'node:path'
import { parseChecked, withChecksum } from '../../lib/encoding/checksum.ts'
import { errorCode, errorMessage, unlessMissing } from '../../lib/errors.ts'
import { writeFileDurably } from '../../lib/files/durable-file.ts'
import type { Log } from '../../lib/log.ts'
import type { LocalAttachment } from '../records/desired-state.ts'
import type { EngineLocation } from './engine-api.ts'

export interface EngineNetwork {
  readonly id: string
  /** The cluster's id of the network, or EGRESS_NETWORK_ID. */
  readonly networkId: string
  readonly subnets: readonly string[]
}

export interface EngineEndpoint {
  readonly local: LocalAttachment
  /** True between the engine's calls Join and Leave, while a container uses the end point. */
  readonly joined: boolean
  /** Number of our driver's networks that the container joins when it starts; absent: 1. */
  readonly siblings?: number
  /** The requested name of the link in the container; absent: the engine chooses a numbered name. */
  readonly linkName?: string
  /** On the ingress or egress network: the prefix from which the container's IPv6 address is derived. Absent: the default prefix. */
  readonly ipv6Prefix?: string
  /** True if the container has got its IPv6 address on the gateway network, or has disabled IPv6. */
  readonly isIpv6Settled?: boolean
}

interface Saved {
  readonly format: number
  readonly networks: readonly EngineNetwork[]
  readonly location?: EngineLocation | undefined
  /** Only files that early versions have stored have `endpoints` and `egress` here; now they are in SavedContainers. */
  readonly endpoints?: readonly EngineEndpoint[]
  readonly egress?: readonly string[]
}

/**
 * End points and egress addresses change whenever a container starts or stops, so they have a file of their own. This
 * file is not synced to disk, since no container survives a power loss.
 */
interface SavedContainers {
  readonly format: number
  readonly endpoints: readonly EngineEndpoint[]
  readonly egress: readonly string[]
}

const FORMAT = 1
const CONTAINERS_SUFFIX = '.containers'

export class EngineState {
  readonly #path: string
  readonly #log: Log
  readonly networks = new Map<string, EngineNetwork>()
  /** End points by the engine's id. */
  readonly endpoints = new Map<string, EngineEndpoint>()
  readonly egress = new Set<string>()
  /** Where the engine listens; `undefined` until swarmd has sent the location. */
  location: EngineLocation | undefined
  #writing: Promise<void> | undefined
  #again = false
  /** Networks as last written to disk. Their file is written again only when they change. */
  #savedNetworks: string | undefined

  constructor(path: string, log: Log) {
    this.#path = path
    this.#log = log
  }

  async load(): Promise<void> {
    const saved = await this.#read<Saved>(this.#path)
    this.location = saved?.location
    for (const network of saved?.networks ?? []) this.networks.set(network.id, network)
    const containers = (await this.#read<SavedContainers>(`${this.#path}${CONTAINERS_SUFFIX}`)) ?? saved
    for (const endpoint of containers?.endpoints ?? []) this.endpoints.set(endpoint.local.endpointId, endpoint)
    for (const address of containers?.egress ?? []) this.egress.add(address)
  }

  /** Returns the parsed content of one of the two state files, or `undefined` if the file is missing or unreadable. */
  async #read<T extends { readonly format: number }>(path: string): Promise<T | undefined> {
    try {
      const saved = parseChecked(await readFile(path, 'utf8')) as T
      return saved.format === FORMAT ? saved : undefined
    } catch (error) {
      if (errorCode(error) !== 'ENOENT')
        this.#log.warn({ path, reason: errorMessage(error) }, "cannot read the saved state of the engine's networks")
      return undefined
    }
  }

  /** End points that are in use by a container. */
  *locals(): Generator<LocalAttachment> {
    for (const { local, joined } of this.endpoints.values()) if (joined) yield local
  }

  /** Resolves when all changes so far are saved. Only changes of networks survive a power loss. Overlapping calls share a write. */
  async save(): Promise<void> {
    this.#again = true
    this.#writing ??= this.#write().finally(() => {
      this.#writing = undefined
    })
    await this.#writing
  }

  async #write(): Promise<void> {
    while (this.#again) {
      this.#again = false
      const containers: SavedContainers = {
        format: FORMAT,
        endpoints: [...this.endpoints.values()],
        egress: [...this.egress],
      }
      const networks = JSON.stringify({
        format: FORMAT,
        networks: [...this.networks.values()],
        location: this.location,
      } satisfies Saved)
      await replace(`${this.#path}${CONTAINERS_SUFFIX}`, withChecksum(JSON.stringify(containers)))
      if (networks === this.#savedNetworks) continue
      // synced, since after a power loss the engine still has its networks but does not announce them again
      await writeFileDurably(this.#path, withChecksum(networks), 0o600)
      this.#savedNetworks = networks
    }
  }
}

async function replace(path: string, content: string): Promise<void> {
  const write = (): Promise<void> => writeFile(`${path}.new`, content, { mode: 0o600 })
  await write().catch(async (error: unknown) => {
    unlessMissing(error)
    await mkdir(dirname(path), { recursive: true, mode: 0o700 })
    await write()
  })
  await rename(`${path}.new`, path)
}

interface LeftoverOptions {
  readonly engine: EngineState
  readonly forget: (endpointId: string) => Promise<void>
}

/**
 * An end point is stale if no container has joined it after this time. Normally, the engine joins an end point
 * moments after creating it.
 */
const UNJOINED_AFTER_MS = 10 * 60_000
const LINKLESS_AFTER_MS = 30_000

/**
 * Removes what a crashed engine left behind: end points without a link, end points that no container joined, and egress addresses without
 * an end point. Each is removed only after a delay, since the engine may still be creating it.
 */
export class Leftovers {
  readonly #options: LeftoverOptions
  readonly #suspectSinceMs = new Map<string, number>()

  constructor(options: LeftoverOptions) {
    this.#options = options
  }

  /**
   * Removes stale end points and egress addresses. Returns the ids and addresses that were removed.
   * @param linked ids of end points that have a link
   */
  async sweep(linked: ReadonlySet<string>, nowMs: number): Promise<readonly string[]> {
    const { engine } = this.#options
    const suspects = new Map<string, number>()
    for (const [endpointId, { joined }] of engine.endpoints) {
      if (!joined) suspects.set(endpointId, UNJOINED_AFTER_MS)
      else if (!linked.has(endpointId)) suspects.set(endpointId, LINKLESS_AFTER_MS)
    }
    const held = new Set([...engine.endpoints.values()].flatMap(({ local }) => local.addresses))
    for (const address of engine.egress) if (!held.has(address)) suspects.set(address, UNJOINED_AFTER_MS)
    for (const known of this.#suspectSinceMs.keys()) if (!suspects.has(known)) this.#suspectSinceMs.delete(known)
    const gone: string[] = []
    for (const [suspect, afterMs] of suspects) {
      const sinceMs = this.#suspectSinceMs.get(suspect) ?? nowMs
      this.#suspectSinceMs.set(suspect, sinceMs)
      if (nowMs - sinceMs >= afterMs) gone.push(suspect)
    }
    for (const one of gone) await this.#drop(one)
    if (gone.length > 0) await engine.save()
    return gone
  }

  async #drop(suspect: string): Promise<void> {
    const { engine, forget } = this.#options
    this.#suspectSinceMs.delete(suspect)
    const endpoint = engine.endpoints.get(suspect)
    for (const address of endpoint?.local.addresses ?? [suspect]) engine.egress.delete(address)
    if (!endpoint) return
    engine.endpoints.delete(suspect)
    await forget(suspect)
  }
}
