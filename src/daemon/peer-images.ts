// Copies an image between the engines of two nodes. The leader inspects both engines through tunnels, and sends the nodes commands. The
// archive goes over a direct link between the nodes, or else through the tunnels.

import { addAbortSignal, PassThrough, type Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { parseBuiltImage, variantNames } from '../api/images/built-image.ts'
import type { PlanJson } from '../api/images/commands.ts'
import type { Node } from '../api/objects.ts'
import { CodedError } from '../lib/errors.ts'
import type { Clock } from '../lib/time/clock.ts'
import type { ImageCopier } from '../manager/dispatcher/image-supply.ts'
import { type ImageRoute, passImage } from '../manager/links/pass-image.ts'
import type { Manager } from '../manager/manager.ts'
import { unlessRefused } from '../worker/docker/docker-over.ts'
import { restoreTags } from '../worker/docker/restore-tags.ts'
import type { NodeImages } from '../worker/streams/serve-command.ts'
import { rewriteArchive } from './api/cluster/images/image-archive.ts'
import { type ImageContents, listedContents, listingText } from './api/cluster/images/image-contents.ts'
import { copyImage, type ImageSource, imageSource, savedName } from './api/cluster/images/image-copy.ts'
import { canRun } from './api/cluster/images/image-platform.ts'
import { type EngineImage, engineImage, findImages, loadImage, saveImage } from './api/engine/image-store.ts'
import { nodeEngine } from './api/engine/node-engine.ts'
import type { Engine } from './engine/engine.ts'
import { asText } from './engine/engine-json.ts'

/** Time limit for inspecting a node's engine, so that an engine that hangs does not delay the remaining nodes. */
const LOOK_MS = 20_000
const COPY_MS = 3_600_000

/** On the leader: returns the function that copies an image from one node to another. */
export function peerImages(
  manager: () => Pick<Manager, 'store' | 'dispatcher' | 'volumeLoops'>,
  clock: Clock,
): ImageCopier {
  return async ({ node: from, name, containerId }, to, signal) => {
    const { store: view, dispatcher } = manager()
    const late = new AbortController()
    const limit = (ms: number) => clock.setTimer(ms, () => late.abort())
    const options = { view, clock, signal: AbortSignal.any([signal, late.signal]) }
    const engineOf = (node: Node) => nodeEngine(node, { ...options, dial: () => dispatcher.tunnel(node.id, undefined) })
    const [source, platform, built] = [engineOf(from), to.description.Platform ?? {}, parseBuiltImage(name)]
    const isBare = built !== undefined || containerId !== undefined
    const find = async (): Promise<EngineImage | undefined> => {
      const names = containerId
        ? await imageOfContainer(source, containerId)
        : [name, ...(built ? variantNames(built) : [])]
      for (const one of new Set(names)) {
        const image = await engineImage(source, one)
        if (image && (!isBare || canRun(image, platform))) return image
      }
      return undefined
    }
    let timer = limit(LOOK_MS)
    try {
      if (built && !(await engineImage(source, name))) await restoreTags(source.docker(), [name]).catch(unlessRefused)
      const image = await find()
      if (!image) return false
      timer.cancel()
      timer = limit(COPY_MS)
      const route: ImageRoute = { ...manager().volumeLoops(), nodeIds: [from.id, to.id], signal: options.signal }
      await copyImage(
        linkedSource({ ...imageSource(source, image, name), isBare }, route),
        engineOf(to),
        platform,
        () => {},
      )
      return true
    } catch (error) {
      throw late.signal.aborted ? new CodedError('STREAM_TIMEOUT', 'an engine did not answer in time') : error
    } finally {
      timer.cancel()
    }
  }
}

/** Returns the id of the container's image, as a list of one; an empty list if the container is gone. */
async function imageOfContainer(engine: Engine, containerId: string): Promise<readonly string[]> {
  const found = await engine.docker().getContainer(encodeURIComponent(containerId)).inspect().catch(unlessRefused)
  return found ? [asText(found.Image)] : []
}

/**
 * Returns an image source that makes the two nodes read and transfer the image themselves, over a direct link. If they cannot, it falls
 * back to `relayed`, which sends the image through the leader.
 */
function linkedSource(relayed: ImageSource, route: ImageRoute): ImageSource {
  const { commands, nodeIds, signal } = route
  const name = savedName(relayed.image, relayed.name)
  let read: Promise<ImageContents> | undefined
  return {
    ...relayed,
    contents: () => {
      // If the command fails, the leader reads the image itself: a listing may be too large to send.
      read ??= commands
        .call(nodeIds[0], { kind: 'list-image', name }, signal)
        .then((text) => listedContents(String(text), relayed.image.id), relayed.contents)
      return read
    },
    send: (plan, to, onBytes) => {
      const { paths, isBare, added } = plan
      return passImage(route, name, { paths, isBare, added: [...added] }, () => relayed.send(plan, to, onBytes))
    },
  }
}

/** On each node: executes the leader's commands about images (api/images/commands.ts) with this node's engine. */
export function imageCommands(engine: Engine): NodeImages {
  return async (command, bytes, signal) => {
    const rewritten = (archive: Readable, { added, ...plan }: PlanJson): Readable =>
      rewriteArchive(addAbortSignal(signal, archive), { ...plan, added: new Map(added) })
    switch (command.kind) {
      case 'find-images':
        return findImages(engine, command.names)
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
