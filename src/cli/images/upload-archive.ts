// Converts the output of `docker save` into the upload format for a built image (see UPLOAD_HEAD).

import { createReadStream } from 'node:fs'
import { posix } from 'node:path'
import type { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { pipeline } from 'node:stream/promises'
import { createGzip } from 'node:zlib'
import { UPLOAD_HEAD, type UploadHead } from '../../api/images/json.ts'
import { LIMITS } from '../../api/limits.ts'
import { type StreamedEntry, tarEntries } from '../../lib/encoding/read-tar.ts'
import { type StreamedFile, type TarFile, tarStream } from '../../lib/encoding/write-tar.ts'
import { CliError } from '../line/cli-error.ts'

export interface SavedImage {
  readonly file: string
  readonly head: UploadHead
  /** the path of each layer in the archive */
  readonly paths: readonly string[]
}

/**
 * @param diffIds the DiffIDs of the image's layers
 * @throws {CliError} if the file lacks a part of the image, or the image is too large
 */
export async function readSavedImage(file: string, diffIds: readonly string[]): Promise<SavedImage> {
  const [sizes, links, documents] = [new Map<string, number>(), new Map<string, string>(), new Map<string, Buffer>()]
  for await (const { header, body } of entriesOf(file)) {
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
    for await (const { header, body } of entriesOf(file)) {
      const layer = head.Layers[paths.indexOf(header.name)]
      if (layer && needed.delete(layer.Digest)) yield { name: layer.Digest, sizeBytes: layer.Size, data: body }
    }
  }
  // The fastest level compresses almost as well as the higher ones.
  const zipped = createGzip({ level: 1 })
  pipeline(tarStream(files(), 0), zipped).catch(() => {}) // the reader of `zipped` gets the error
  return zipped
}

function entriesOf(file: string): AsyncIterable<StreamedEntry> {
  return tarEntries(createReadStream(file))
}
