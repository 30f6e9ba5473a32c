// Sends a built image to the cluster: to the manager that swarmctl talks to, and from there to the nodes. Each gets only the layers that it
// lacks.

import { posix } from 'node:path'
import { createInterface } from 'node:readline'
import type { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import {
  type ImageOffer,
  LAYERS_MISSING_STATUS,
  type OfferAnswer,
  type PushLine,
  UPLOAD_HEAD,
  type UploadHead,
} from '../../api/images/json.ts'
import { LIMITS } from '../../api/limits.ts'
import { tarEntries } from '../../lib/encoding/read-tar.ts'
import { type StreamedFile, type TarFile, tarStream } from '../../lib/encoding/write-tar.ts'
import { bytesSize } from '../../lib/go-text/units.ts'
import { DaemonError } from '../docker/client.ts'
import { CliError } from '../line/cli-error.ts'
import { type BuildSite, type BuiltService, type BuiltVariant, imagesPath } from './build-service.ts'
import { type ImageArchive, withImageArchive } from './image-archive.ts'

/**
 * Uploads an image to the manager, and has it pushed to the nodes. A failed push to a node causes only a warning, because the node asks for
 * the image when it gets a task.
 * @throws {CliError}
 */
export async function sendImage(site: BuildSite, { service, image, variants }: BuiltService): Promise<void> {
  const { context, client, stack, isQuiet } = site
  const say = (line: PushLine): void => {
    if (line.State === 'failed') {
      context.stderr.write(`WARNING: ${line.Node} did not get the image of ${service}: ${line.Message ?? ''}\n`)
    } else if (line.State === 'loaded' && !isQuiet) {
      context.stdout.write(`Image of ${service}: ${line.Node}: ${pushText(line)}\n`)
    }
  }
  for (const variant of variants) await upload(site, variant, say)
  const answer = await client.stream('POST', `${imagesPath(stack)}/push`, { query: { name: image } })
  for await (const text of createInterface({ input: answer })) say(JSON.parse(text) as PushLine)
}

async function upload(
  { client, stack, builder }: BuildSite,
  { id, name, content: { layers } }: BuiltVariant,
  say: (line: PushLine) => void,
): Promise<void> {
  const query = { name }
  const body: ImageOffer = { Layers: layers }
  const { Present, Common } = await client.json<OfferAnswer>('POST', `${imagesPath(stack)}/offer`, { query, body })
  if (Present) return
  await withImageArchive(builder, id, async (file) => {
    const saved = await readSavedImage(file, layers)
    let Bytes = 0
    const send = async (common: number): Promise<void> => {
      const archive = uploadArchive(saved, common).pause()
      archive.on('data', (chunk: Buffer) => {
        Bytes += chunk.length
      })
      const failed = new AbortController()
      archive.once('error', (error) => failed.abort(error))
      try {
        const options = { query, body: archive, lasts: 'long', signal: failed.signal } as const
        await client.text('POST', `${imagesPath(stack)}/load`, options)
      } finally {
        archive.destroy()
      }
      say({ Node: 'manager', State: 'loaded', Layers: layers.length - common, Total: layers.length, Bytes })
    }
    // The image is sent again with all layers if the manager cannot use the layers that it has. containerd's store may hold a layer only in
    // another compression, and that shows only when the image is loaded.
    await send(Common).catch((error: unknown) => {
      if (Common > 0 && error instanceof DaemonError && error.status === LAYERS_MISSING_STATUS) return send(0)
      throw error
    })
  })
}

export function pushText({ State, Layers = 0, Total = 0, Bytes = 0 }: PushLine): string {
  if (State === 'present') return 'already there'
  const layers = `${Layers} of ${Total} ${Total === 1 ? 'layer' : 'layers'}`
  return State === 'sending' ? `sending ${layers}` : `loaded (${layers}, ${bytesSize(Bytes)})`
}

// Converts the output of `docker save` into the upload format for a built image (see UPLOAD_HEAD).

export interface SavedImage {
  readonly file: ImageArchive
  readonly head: UploadHead
  /** the path of each layer in the archive */
  readonly paths: readonly string[]
}

/**
 * @param diffIds the DiffIDs of the image's layers
 * @throws {CliError} if the file lacks a part of the image, or the image is too large
 */
export async function readSavedImage(file: ImageArchive, diffIds: readonly string[]): Promise<SavedImage> {
  const [sizes, links, documents] = [new Map<string, number>(), new Map<string, string>(), new Map<string, Buffer>()]
  for await (const { header, body } of tarEntries(file())) {
    const { name, type, size = 0, linkname } = header
    if (type === 'symlink') links.set(name, posix.join(posix.dirname(name), linkname ?? ''))
    if (type === 'file') sizes.set(name, size)
    const bytes = size <= LIMITS.requestBytes ? await buffer(body) : undefined
    if (bytes && /^\s*[[{]/.test(bytes.toString('latin1', 0, 64))) documents.set(name, bytes)
  }
  const [manifest] = JSON.parse(documents.get('manifest.json')?.toString() ?? '[]') as {
    readonly Config: string
    readonly Layers: readonly string[] | null
  }[]
  const config = documents.get(manifest?.Config ?? '')
  const paths = (manifest?.Layers ?? []).map((path) => links.get(path) ?? path)
  if (!config || paths.length !== diffIds.length || !paths.every((path) => sizes.has(path))) {
    throw new CliError("the builder's engine does not export all layers of the image: `docker save` lacks some")
  }
  // Engines before version 25 do not name a layer's file by its digest, and never compress it, so its DiffID is its digest.
  const Layers = paths.map((path, at) => ({
    Digest: path.startsWith('blobs/sha256/') ? `sha256:${posix.basename(path)}` : diffIds[at]!,
    Size: sizes.get(path)!,
  }))
  if (Layers.reduce((sum, { Size }) => sum + Size, 0) > LIMITS.builtImageBytes) {
    throw new CliError(`the image is too large: the limit is ${LIMITS.builtImageBytes} bytes`)
  }
  return { file, head: { Config: config.toString('base64'), Layers }, paths }
}

/** @param common how many layers, counted from the lowest, are left out */
export function uploadArchive({ file, head, paths }: SavedImage, common: number): Readable {
  async function* files(): AsyncIterable<StreamedFile | TarFile> {
    yield { name: UPLOAD_HEAD, data: Buffer.from(JSON.stringify(head)) }
    const needed = new Set(head.Layers.slice(common).map(({ Digest }) => Digest))
    for await (const { header, body } of tarEntries(file())) {
      const layer = head.Layers[paths.indexOf(header.name)]
      if (layer && needed.delete(layer.Digest)) yield { name: layer.Digest, sizeBytes: layer.Size, data: body }
    }
  }
  // The fastest level compresses almost as well as the higher ones.
  const zipped = createGzip({ level: 1 })
  pipeline(tarStream(files(), 0), zipped).catch(() => {}) // the reader of `zipped` gets the error
  return zipped
}
