// Converts the upload of a built image into an archive for the engine. The engine trusts an archive: it applies the tags in it, and skips a
// layer that it has without reading the file. So only the configuration and verified layers are copied; this code writes all other files.

import { createHash } from 'node:crypto'
import { once } from 'node:events'
import { PassThrough, Readable, type Transform } from 'node:stream'
import { text } from 'node:stream/consumers'
import { finished } from 'node:stream/promises'
import { createGunzip } from 'node:zlib'
import { fingerprint, imageContent } from '../../../../api/images/image-content.ts'
import { UPLOAD_HEAD } from '../../../../api/images/json.ts'
import { LIMITS } from '../../../../api/limits.ts'
import { refusal } from '../../../../api/validation/refusal.ts'
import { type StreamedEntry, tarEntries } from '../../../../lib/encoding/read-tar.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { type StreamedFile, type TarFile, tarStream } from '../../../../lib/encoding/write-tar.ts'
import { CodedError, errorMessage } from '../../../../lib/errors.ts'
import { asList, asObject, asText } from '../../../engine/engine-json.ts'
import { indexFiles, manifestFile } from './image-archive.ts'
import { blobPath, type ImageVariant } from './image-contents.ts'

export interface UploadRules {
  /** the fingerprint in the image's name, which the upload must match */
  readonly fingerprint: string
  /** Returns how many of these layers, counted from the base layer, the upload may leave out. */
  readonly common: (layers: readonly string[]) => Promise<number>
  /** Whether to accept a layer that cannot be unpacked and verified here. */
  readonly isTrusted: boolean
  readonly maxBytes: number
}

interface Head {
  readonly variant: ImageVariant
  readonly config: Buffer
  readonly digests: readonly string[]
}

const DIGEST = /^sha256:[0-9a-f]{64}$/

/** Returns the archive for the engine. For an invalid upload, the stream fails before the manifests, so the engine creates no image. */
export function checkedArchive(upload: Readable, rules: UploadRules): Readable {
  async function* archive(): AsyncIterable<Uint8Array> {
    const unzipped = createGunzip()
    // `pipeline` is not used, because it would close the client's connection before the client gets the error.
    upload.on('error', (error) => unzipped.destroy(error)).pipe(unzipped)
    try {
      yield* tarStream(checkedFiles(tarEntries(limited(unzipped, rules.maxBytes)), rules), 0)
    } catch (error) {
      throw error instanceof CodedError ? error : refusal(`invalid image upload: ${errorMessage(error)}`)
    } finally {
      upload.unpipe(unzipped).resume()
    }
  }
  return Readable.from(archive(), { objectMode: false })
}

async function* checkedFiles(
  entries: AsyncIterable<StreamedEntry>,
  rules: UploadRules,
): AsyncIterable<StreamedFile | TarFile> {
  let head: Head | undefined
  /** The DiffID of each uploaded layer, by the digest of the layer's file; undefined for a layer that could not be unpacked here. */
  const received = new Map<string, string | undefined>()
  let unpackedBytes = 0
  for await (const entry of entries) {
    if (!head) {
      head = await readHead(entry, rules)
      continue
    }
    const { name, type, size } = entry.header
    const file = head.variant.layerFiles[head.digests.indexOf(name)]
    if (!file || type !== 'file' || size !== file.sizeBytes || received.has(name)) {
      throw refusal(`invalid image upload: ${name} is no layer that ${UPLOAD_HEAD} announces`)
    }
    const layer = new LayerReader(rules.maxBytes - unpackedBytes, () => tooLarge(rules.maxBytes))
    yield { name: file.path, sizeBytes: size, data: layer.pass(entry.body) }
    const { digest, diffId } = layer
    unpackedBytes += layer.unpackedBytes
    if (digest !== name) throw refusal(`invalid image upload: the layer ${name} has another digest`)
    if (diffId === undefined && !rules.isTrusted) {
      throw refusal('a layer of the image is compressed with zstd, which only admins may send: use another base image')
    }
    received.set(name, diffId)
  }
  if (!head) throw refusal(`invalid image upload: it must begin with ${UPLOAD_HEAD}`)
  const { variant, config, digests } = head
  for (const [at, digest] of digests.entries()) {
    if ((received.get(digest) ?? variant.layers[at]) === variant.layers[at]) continue
    throw refusal(`invalid image upload: layer ${at + 1} is not the one that the configuration names`)
  }
  const lacking = (from: number) => digests.slice(from).filter((digest) => !received.has(digest))
  const missing = lacking(0).length === 0 ? [] : lacking(await rules.common(variant.layers))
  if (missing.length > 0) throw new CodedError('CONFLICT', `the upload lacks the layer ${missing[0]}`)
  const manifests = [manifestFile(variant), ...indexFiles(variant, digests)]
  yield { name: variant.configFile.path, data: config }
  yield* manifests.map(([name, json]) => ({ name, data: Buffer.from(json) }))
}

async function readHead(entry: StreamedEntry, rules: UploadRules): Promise<Head> {
  const { name, size = 0 } = entry.header
  if (name !== UPLOAD_HEAD || size > LIMITS.requestBytes) {
    throw refusal(`invalid image upload: it must begin with ${UPLOAD_HEAD}, of ${LIMITS.requestBytes} bytes at most`)
  }
  const { Config, Layers } = asObject(tryJson(await text(entry.body)))
  const config = Buffer.from(asText(Config), 'base64')
  const content = imageContent(asObject(tryJson(config.toString())))
  if (fingerprint(content) !== rules.fingerprint) throw refusal('the name of the image does not match its content')
  const files = asList(Layers).map(asObject)
  const digests = files.map(({ Digest }) => asText(Digest))
  const sizes = files.map(({ Size }) => (typeof Size === 'number' && Number.isSafeInteger(Size) ? Size : -1))
  if (files.length > LIMITS.imageLayers) throw refusal(`the image has more than ${LIMITS.imageLayers} layers`)
  if (
    files.length !== content.layers.length ||
    !digests.every((one) => DIGEST.test(one)) ||
    sizes.some((one) => one < 0)
  ) {
    throw refusal(`invalid image upload: ${UPLOAD_HEAD} needs a digest and a size for each layer`)
  }
  if (sizes.reduce((sum, one) => sum + one, 0) > rules.maxBytes) throw tooLarge(rules.maxBytes)
  const configDigest = `sha256:${createHash('sha256').update(config).digest('hex')}`
  const configFile = { path: blobPath(configDigest), sizeBytes: config.length }
  const layerFiles = digests.map((digest, at) => ({ path: blobPath(digest), sizeBytes: sizes[at]! }))
  return { variant: { ...content, configFile, layerFiles }, config, digests }
}

async function* limited(chunks: AsyncIterable<Buffer>, maxBytes: number): AsyncIterable<Buffer> {
  let bytes = 0
  for await (const chunk of chunks) {
    bytes += chunk.length
    if (bytes > maxBytes + 2 * LIMITS.requestBytes) throw tooLarge(maxBytes)
    yield chunk
  }
}

function tooLarge(maxBytes: number): CodedError {
  return new CodedError('BODY_TOO_LARGE', `the image is too large: the limit is ${maxBytes} bytes`)
}

const GZIP = Buffer.from([0x1f, 0x8b])
const ZSTD = Buffer.from([0x28, 0xb5, 0x2f, 0xfd])

/** Hashes a layer's file and its unpacked content while `pass` streams the file. The public fields are valid once `pass` has ended. */
class LayerReader {
  digest = ''
  /** the digest of the unpacked layer; undefined for a layer compressed with zstd, which Node 20 cannot unpack */
  diffId: string | undefined
  unpackedBytes = 0
  readonly #maxBytes: number
  readonly #tooLarge: () => Error

  /** @param maxBytes limit for the unpacked content */
  constructor(maxBytes: number, tooLarge: () => Error) {
    this.#maxBytes = maxBytes
    this.#tooLarge = tooLarge
  }

  async *pass(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
    const [file, content] = [createHash('sha256'), createHash('sha256')]
    let unpacker: { readonly stream: Transform; readonly ended: Promise<void> } | undefined
    let isZstd = false
    const begin = (start: Buffer): NonNullable<typeof unpacker> => {
      const begins = (magic: Buffer): boolean => start.subarray(0, magic.length).equals(magic)
      isZstd = begins(ZSTD)
      const stream: Transform = begins(GZIP) ? createGunzip() : new PassThrough()
      stream.on('data', (chunk: Buffer) => {
        content.update(chunk)
        this.unpackedBytes += chunk.length
        if (this.unpackedBytes > this.#maxBytes) stream.destroy(this.#tooLarge())
      })
      const ended = finished(stream)
      ended.catch(() => {}) // it is awaited later
      return { stream, ended }
    }
    for await (const chunk of withWholeMagic(chunks)) {
      unpacker ??= begin(chunk)
      const { stream, ended } = unpacker
      file.update(chunk)
      if (stream.destroyed) await ended
      else if (!stream.write(chunk)) await once(stream, 'drain')
      yield chunk
    }
    unpacker?.stream.end()
    await unpacker?.ended
    this.digest = `sha256:${file.digest('hex')}`
    this.diffId = isZstd ? undefined : `sha256:${content.digest('hex')}`
  }
}

/** Joins the first chunks until they are long enough to show the compression's magic number, or the file ends. */
async function* withWholeMagic(chunks: AsyncIterable<Buffer>): AsyncIterable<Buffer> {
  let start: Buffer | undefined = Buffer.alloc(0)
  for await (const chunk of chunks) {
    const next: Buffer = start ? Buffer.concat([start, chunk]) : chunk
    start = start && next.length < ZSTD.length ? next : undefined
    if (!start) yield next
  }
  if (start?.length) yield start
}
