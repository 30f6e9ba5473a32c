// Executes the leader's commands about images (api/images/commands.ts) with this node's engine.

import { addAbortSignal, PassThrough, type Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import type { PlanJson } from '../api/images/commands.ts'
import type { NodeImages } from '../worker/streams/serve-command.ts'
import { rewriteArchive } from './api/cluster/images/image-archive.ts'
import { listingText } from './api/cluster/images/image-contents.ts'
import { loadImage, saveImage } from './api/engine/image-store.ts'
import type { Engine } from './engine/engine.ts'

export function imageCommands(engine: Engine): NodeImages {
  return async (command, bytes, signal) => {
    const rewritten = (archive: Readable, { added, ...plan }: PlanJson): Readable =>
      rewriteArchive(addAbortSignal(signal, archive), { ...plan, added: new Map(added) })
    switch (command.kind) {
      case 'list-image':
        return listingText(addAbortSignal(signal, await saveImage(engine, command.name)))
      case 'send-image':
        return pipeline(rewritten(await saveImage(engine, command.name), command.plan), bytes, { end: false, signal })
      case 'load-image':
        // A failed load destroys its input stream. The PassThrough takes that role, so that the connection to the other node stays intact.
        return loadImage(engine, rewritten(bytes.pipe(new PassThrough()), command.plan))
    }
  }
}
