// On the leader: supplies an image to a node that asks for it, from the first allowed node that can send it.

import type { ImageRequest } from '../../api/messages/dispatcher.ts'
import type { Node } from '../../api/objects.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import type { StoreView } from '../store/types.ts'
import { type ImageOrigin, type ImageSources, imageSources } from './image-sources.ts'

/** Copies an image between the engines of two nodes. It resolves with false if `from` has no such image for the platform of `to`. */
export type ImageCopier = (from: ImageOrigin, to: Node, signal: AbortSignal) => Promise<boolean>

export interface ImageSupplyOptions {
  readonly view: StoreView
  /** Copies an image between two nodes; undefined if this manager cannot do that. */
  readonly copyImage?: ImageCopier | undefined
  readonly log: Log
}

/** Of the nodes that failed to send an image, a task's error names this many. */
const MAX_NAMED_FAILURES = 3

export class ImageSupply {
  readonly #options: ImageSupplyOptions
  /**
   * The most recent transfer to each node. A node gets one image at a time, so that an image can reuse the layers of the image before it.
   */
  readonly #lastTo = new Map<string, Promise<string>>()
  /**
   * The transfers in progress, so that equal requests share one. The key consists of the receiving node's id and the names that the image
   * may get there.
   */
  readonly #running = new Map<string, Promise<string>>()

  constructor(options: ImageSupplyOptions) {
    this.#options = options
  }

  /**
   * Gets the task's image to the node. Never throws.
   * @returns why the node still lacks the image; '' if it has the image now
   */
  supply(nodeId: string, request: ImageRequest, signal: AbortSignal): Promise<string> {
    const sources = imageSources(this.#options.view, nodeId, request)
    if (sources.kind === 'refused') return Promise.resolve(sources.reason)
    if (sources.origins.length === 0) return Promise.resolve(sources.absence)
    const key = [nodeId, ...new Set(sources.origins.map(({ name }) => name))].join(' ')
    const known = this.#running.get(key)
    if (known) return known
    const work: Promise<string> = (this.#lastTo.get(nodeId) ?? Promise.resolve(''))
      .then(() => this.#copy(sources, signal))
      .finally(() => {
        this.#running.delete(key)
        if (this.#lastTo.get(nodeId) === work) this.#lastTo.delete(nodeId)
      })
    this.#running.set(key, work)
    this.#lastTo.set(nodeId, work)
    return work
  }

  async #copy(sources: ImageSources & { kind: 'allowed' }, signal: AbortSignal): Promise<string> {
    const { image, origins, target, absence } = sources
    const { copyImage, log } = this.#options
    const failures: string[] = []
    for (const origin of origins) {
      const source = origin.node
      if (signal.aborted) return 'the leader has changed'
      try {
        if (!(await copyImage?.(origin, target, signal))) continue
        log.info({ image, from: source.id, to: target.id }, 'image copied')
        return ''
      } catch (error) {
        log.warn({ image, from: source.id, to: target.id, error: errorMessage(error) }, 'could not copy an image')
        failures.push(`from ${source.description.Hostname ?? source.id}: ${errorMessage(error)}`)
      }
    }
    if (failures.length > 0) return `no node could send the image: ${failures.slice(0, MAX_NAMED_FAILURES).join('; ')}`
    return absence
  }
}
