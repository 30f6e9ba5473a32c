// Executes the leader's orders about images (api/images/orders.ts) with this node's engine.

import { addAbortSignal, PassThrough, type Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { PlanJson } from '../api/images/orders.ts'
import type { NodeImages } from '../worker/serve-order.ts'
import { rewriteArchive } from './api/cluster/image-archive.ts'
import { listingText } from './api/cluster/image-contents.ts'
import { loadImage, saveImage } from './api/engine/image-store.ts'
import type { Engine } from './engine/engine.ts'

export function imageOrders(engine: Engine): NodeImages {
  return async (order, bytes, signal) => {
    const rewritten = (archive: Readable, { added, ...plan }: PlanJson): Readable =>
      rewriteArchive(addAbortSignal(signal, archive), { ...plan, added: new Map(added) })
    switch (order.kind) {
      case 'list-image':
        return listingText(addAbortSignal(signal, await saveImage(engine, order.name)))
      case 'send-image':
        return pipeline(rewritten(await saveImage(engine, order.name), order.plan), bytes, { end: false, signal })
      case 'load-image':
        // A load that fails destroys its input, which must not look like a broken link.
        return loadImage(engine, rewritten(bytes.pipe(new PassThrough()), order.plan))
    }
  }
}
