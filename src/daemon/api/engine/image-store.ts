// Inspects, exports, loads, tags and lists the images of an engine, on this machine or on another node.

import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { isDeepStrictEqual } from 'node:util'
import type { FoundImage } from '../../../api/images/commands.ts'
import { fingerprint, type ImageContent, inspectedContent } from '../../../api/images/image-content.ts'
import { splitReference } from '../../../api/validation/image-reference.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { CodedError, errorMessage } from '../../../lib/errors.ts'
import { responseTo } from '../../../lib/net/http-exchange.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { isEngineError, unlessRefused } from '../../../worker/docker/docker-over.ts'
import type { Engine } from '../../engine/engine.ts'
import { asList, asObject, asText, type JsonObject } from '../../engine/engine-json.ts'

export interface EngineImage extends ImageContent {
  readonly id: string
  readonly tags: readonly string[]
  /**
   * Whether containerd's image store has the files of all layers. undefined if the engine does not report this: with the classic image
   * store, and before Engine 28.
   */
  readonly isComplete: boolean | undefined
}

/** The first API version that lists an image's manifests. */
const MANIFESTS_MINOR = 48

/** Inspects an image on the engine; undefined if the engine has no such image. */
export async function engineImage(engine: Engine, reference: string): Promise<EngineImage | undefined> {
  const image = engine.docker(undefined, MANIFESTS_MINOR).getImage(encodeURIComponent(reference))
  const found = await image.inspect({ manifests: true }).catch(unlessRefused)
  if (!found) return undefined
  const inspected = asObject(found)
  const { Id, RepoTags, Architecture, Manifests } = inspected
  const isOwn = ({ ImageData }: JsonObject): boolean =>
    asObject(asObject(ImageData).Platform).architecture === Architecture
  const manifests = asList(Manifests).map(asObject)
  const isComplete = manifests.length === 0 ? undefined : manifests.some((one) => isOwn(one) && one.Available === true)
  return { ...inspectedContent(inspected), id: asText(Id), tags: asList(RepoTags).map(asText), isComplete }
}

/**
 * Whether `found` is the same image as `wanted`. The layers are compared even if the ids are equal, because one id covers all platforms of
 * an image.
 * @param id the id that `wanted` has on the engine that it comes from
 */
export function isSameImage(found: EngineImage, wanted: ImageContent, id: string): boolean {
  if (found.isComplete === false || !isDeepStrictEqual(found.layers, wanted.layers)) return false
  // Engines differ in how they write a missing time.
  const timeOf = ({ created }: ImageContent): number => Math.max(0, parseTime(created) || 0)
  const rest = (image: ImageContent) => [image.architecture, timeOf(image), image.config]
  return found.id === id || isDeepStrictEqual(rest(found), rest(wanted))
}

async function hasContainerdStore(engine: Engine): Promise<boolean> {
  const { DriverStatus } = asObject(await engine.docker().info().catch(unlessRefused))
  return asList(DriverStatus).some((entry) => asText(asList(entry)[1]).startsWith('io.containerd.snapshotter'))
}

export async function findImages(engine: Engine, names: readonly string[]): Promise<readonly FoundImage[]> {
  // The classic store records a digest only when it pulls or pushes an image. containerd's store has one for every image.
  const knowsOrigin = !(await hasContainerdStore(engine))
  const found: FoundImage[] = []
  for (const name of names) {
    const answer = await engine.docker().getImage(encodeURIComponent(name)).inspect().catch(unlessRefused)
    if (!answer) continue
    const image = asObject(answer)
    const isPulled = knowsOrigin && asList(image.RepoDigests).length > 0
    found.push({ name, id: asText(image.Id), fingerprint: fingerprint(inspectedContent(image)), isPulled })
  }
  return found
}

/** Error code: the engine has answered, but has not created an image from the archive. */
export const NOT_LOADED = 'IMAGE_NOT_LOADED'

/** Maximum number of an engine's images that are searched for common layers. */
const MAX_IMAGES_SEARCHED = 200
const MAX_ANSWER_BYTES = 1024 * 1024

/**
 * Yields those of the engine's newest images that are known to have all their layers.
 * @param prefix only images with a name that begins like this are included
 */
export async function* completeImages(engine: Engine, prefix = ''): AsyncIterable<EngineImage> {
  // containerd's store loads an image even if layers are missing, so an image counts only if the engine reports it as complete.
  const needsProof = await hasContainerdStore(engine)
  const images = asList(await engine.docker().listImages().catch(unlessRefused))
    .map(asObject)
    .filter(({ RepoTags }) => prefix === '' || asList(RepoTags).some((name) => asText(name).startsWith(prefix)))
  for (const { Id } of images.slice(0, MAX_IMAGES_SEARCHED)) {
    const image = await engineImage(engine, asText(Id))
    if (image && (image.isComplete || !needsProof)) yield image
  }
}

/** Returns how many of `layers`, counted from the lowest, can be found in a single one of the images. */
export async function commonLayers(
  images: AsyncIterable<EngineImage> | readonly EngineImage[],
  layers: readonly string[],
): Promise<number> {
  let most = 0
  for await (const other of images) {
    const same = layers.findIndex((layer, at) => other.layers[at] !== layer)
    if (same === -1) return layers.length
    most = Math.max(most, same)
  }
  return most
}

/** Reads the whole image from the engine, as a `docker save` archive. */
export async function saveImage(engine: Engine, name: string): Promise<Readable> {
  const outgoing = engine.request({
    method: 'GET',
    path: await engine.versionedPath(41, `/images/${encodeURIComponent(name)}/get`),
  })
  const incoming = await responseTo(outgoing)
  if (incoming.statusCode === 200) return incoming
  throw new CodedError('UNKNOWN', `the engine could not export the image: ${await textOf(incoming)}`)
}

/**
 * Loads an archive into the engine, like `docker load`.
 * @returns names and ids of the loaded images
 * @throws {CodedError} NOT_LOADED
 */
export async function loadImage(engine: Engine, archive: Readable): Promise<readonly string[]> {
  const outgoing = engine.request({
    method: 'POST',
    path: await engine.versionedPath(41, '/images/load?quiet=1'),
    headers: { 'content-type': 'application/x-tar', 'transfer-encoding': 'chunked' },
  })
  const sent = pipeline(archive, outgoing)
  const loaded = once(outgoing, 'response').then(
    ([incoming]) => loadedNames(incoming as IncomingMessage),
    // If the archive fails, the request fails too. The archive's error is the cause, so it is reported first.
    (error: unknown) => sent.then(() => Promise.reject(error)),
  )
  try {
    // The upload and the answer are awaited together, because after a failure the engine (or another node's swarmd) answers without reading
    // the whole archive.
    const [names] = await Promise.all([loaded, sent])
    return names
  } catch (error) {
    outgoing.destroy()
    archive.destroy()
    throw error
  }
}

async function loadedNames(incoming: IncomingMessage): Promise<readonly string[]> {
  const text = await textOf(incoming)
  const lines = text.split('\n').map((line) => asObject(tryJson(line)))
  const problem = lines
    // containerd's store reports a layer that it could not unpack, on a full disk for example, only as progress.
    .map(
      ({ error, message, stream }) =>
        asText(error ?? message) || (/^Error unpacking .*/.exec(asText(stream))?.[0] ?? ''),
    )
    .find((error) => error !== '')
  if (incoming.statusCode === 200 && problem === undefined) {
    return lines.flatMap(({ stream }) => /^Loaded image(?: ID)?: (\S+)/.exec(asText(stream))?.[1] ?? [])
  }
  throw new CodedError(NOT_LOADED, `the node's engine could not load the image: ${problem ?? text}`)
}

export async function tagImage(engine: Engine, id: string, name: string): Promise<void> {
  const { name: repo, tag = 'latest' } = splitReference(name)
  try {
    await engine.docker().getImage(encodeURIComponent(id)).tag({ repo, tag })
  } catch (error) {
    if (!isEngineError(error)) throw error
    throw new CodedError('UNKNOWN', `the node's engine could not tag the image: ${errorMessage(error)}`)
  }
}

async function textOf(incoming: IncomingMessage): Promise<string> {
  const chunks: Buffer[] = []
  let size = 0
  for await (const chunk of incoming) {
    size += (chunk as Buffer).length
    if (size <= MAX_ANSWER_BYTES) chunks.push(chunk as Buffer)
  }
  return Buffer.concat(chunks).toString('utf8').trim()
}
