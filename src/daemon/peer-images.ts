// On the leader: copies an image between the engines of two nodes, through a tunnel to each.

import { parseBuiltImage, variantNames } from '../api/images/built-image.ts'
import type { Node } from '../api/objects.ts'
import type { Clock } from '../lib/clock.ts'
import { CodedError } from '../lib/errors.ts'
import type { ImageCopier } from '../manager/dispatcher/image-supply.ts'
import type { Manager } from '../manager/manager.ts'
import { copyImage, imageSource } from './api/cluster/image-copy.ts'
import { canRun } from './api/cluster/image-platform.ts'
import { type EngineImage, engineImage } from './api/engine/engine-image.ts'
import { nodeEngine } from './api/engine/node-engine.ts'

/** A node whose engine hangs must not hold back the nodes after it. */
const LOOK_MS = 20_000
const COPY_MS = 3_600_000

export function peerImages(manager: () => Pick<Manager, 'store' | 'dispatcher'>, clock: Clock): ImageCopier {
  return async (name, from, to, signal) => {
    const { store: view, dispatcher } = manager()
    const late = new AbortController()
    const limit = (ms: number) => clock.setTimer(ms, () => late.abort())
    const options = { view, clock, signal: AbortSignal.any([signal, late.signal]) }
    const engineOf = (node: Node) => nodeEngine(node, { ...options, dial: () => dispatcher.tunnel(node.id, undefined) })
    const [source, platform, built] = [engineOf(from), to.description.Platform ?? {}, parseBuiltImage(name)]
    const find = async (): Promise<EngineImage | undefined> => {
      for (const one of new Set([name, ...(built ? variantNames(built) : [])])) {
        const image = await engineImage(source, one)
        if (image && (!built || canRun(image, platform))) return image
      }
      return undefined
    }
    let timer = limit(LOOK_MS)
    try {
      const image = await find()
      if (!image) return false
      timer.cancel()
      timer = limit(COPY_MS)
      await copyImage(imageSource(source, image, name), engineOf(to), platform, () => {})
      return true
    } catch (error) {
      throw late.signal.aborted ? new CodedError('STREAM_TIMEOUT', 'an engine did not answer in time') : error
    } finally {
      timer.cancel()
    }
  }
}
