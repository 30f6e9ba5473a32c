// Finds out what a `docker save` archive of one image contains: for which platforms it is complete, and which files belong to each.

import { posix } from 'node:path'
import type { Readable } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { extract } from 'tar-stream'
import { type ImageContent, imageContent } from '../../../../api/images/image-content.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { asList, asObject, asText, type JsonObject } from '../../../engine/engine-json.ts'

export interface ArchiveFile {
  readonly path: string
  readonly sizeBytes: number
}

/** The image for one platform. */
export interface ImageVariant extends ImageContent {
  readonly configFile: ArchiveFile
  /** The file of each entry in `layers`. If a layer occurs twice, both entries have the same file. */
  readonly layerFiles: readonly ArchiveFile[]
}

export interface ImageContents {
  /** Whether the archive has an index.json that refers to the image. Archives from containerd's image store have one. */
  readonly isIndexed: boolean
  readonly variants: readonly ImageVariant[]
}

interface Listing {
  readonly sizes: Map<string, number>
  readonly links: Map<string, string>
  /** the files that are JSON */
  readonly documents: Map<string, unknown>
}

/** The largest manifest that registries accept. */
const MAX_DOCUMENT_BYTES = 4 * 1024 * 1024
const MAX_DOCUMENTS_BYTES = 64 * 1024 * 1024

/**
 * Reads the whole archive of the image that has this id on the exporting engine.
 * @throws {CodedError} if the archive has no complete image
 */
export async function imageContents(archive: Readable, id: string): Promise<ImageContents> {
  return contentsOf(await listFiles(archive), id)
}

/** Like `imageContents`, but without an error if the archive has no complete image. */
export async function wholeVariants(archive: Readable, id: string): Promise<readonly ImageVariant[]> {
  return foundIn(await listFiles(archive), id).variants
}

/** Serializes an archive's listing for `listedContents`, so that the archive itself need not be sent to another node. */
export async function listingText(archive: Readable): Promise<string> {
  const { sizes, links, documents } = await listFiles(archive)
  return JSON.stringify([[...sizes], [...links], [...documents]])
}

/** Like `imageContents`, but from the result of `listingText` on another node. */
export function listedContents(text: string, id: string): ImageContents {
  const [sizes, links, documents] = asList(tryJson(text))
  const mapOf = <T>(entries: unknown, read: (value: unknown) => T): Map<string, T> =>
    new Map(
      asList(entries)
        .map(asList)
        .map(([path, value]) => [asText(path), read(value)]),
    )
  return contentsOf(
    { sizes: mapOf(sizes, Number), links: mapOf(links, asText), documents: mapOf(documents, (one) => one) },
    id,
  )
}

function foundIn(listing: Listing, id: string): ImageContents {
  const isIndexed = digestsIn(asObject(listing.documents.get('index.json')).manifests).includes(id)
  const { Config, Layers } = asObject(asList(listing.documents.get('manifest.json'))[0])
  const variants = isIndexed
    ? manifestsBelow(listing, id).flatMap(({ config, layers }) =>
        variantOf(listing, blobPath(asText(asObject(config).digest)), digestsIn(layers).map(blobPath)),
      )
    : variantOf(listing, asText(Config), asList(Layers).map(asText))
  return { isIndexed, variants }
}

function contentsOf(listing: Listing, id: string): ImageContents {
  const contents = foundIn(listing, id)
  if (contents.variants.length > 0) return contents
  // An export can lack layer files: containerd does not download a layer that it has already unpacked from a differently compressed file.
  throw new CodedError(
    'UNKNOWN',
    "this machine's engine does not export all layers of the image: `docker save` lacks some too",
  )
}

export function blobPath(digest: string): string {
  return `blobs/${digest.replace(':', '/')}`
}

function digestsIn(descriptors: unknown): readonly string[] {
  return asList(descriptors).map((descriptor) => asText(asObject(descriptor).digest))
}

function manifestsBelow({ documents }: Listing, root: string): readonly JsonObject[] {
  const documentOf = (digest: string): JsonObject => asObject(documents.get(blobPath(digest)))
  const digests = new Set([root])
  for (const digest of digests) for (const child of digestsIn(documentOf(digest).manifests)) digests.add(child)
  return [...digests].map(documentOf).filter(({ config }) => config !== undefined)
}

/**
 * Returns the image with this configuration and these layers, as a list of one. The list is empty if the archive lacks one of the files, or
 * if they are a build attestation and not an image.
 */
function variantOf(listing: Listing, configPath: string, layerPaths: readonly string[]): readonly ImageVariant[] {
  const fileOf = (name: string): readonly ArchiveFile[] => {
    const path = listing.links.get(name) ?? name
    const sizeBytes = listing.sizes.get(path)
    return sizeBytes === undefined ? [] : [{ path, sizeBytes }]
  }
  const config = asObject(listing.documents.get(configPath))
  const content = imageContent(config)
  const [configFile] = fileOf(configPath)
  const layerFiles = layerPaths.flatMap(fileOf)
  const isImage = config.rootfs !== undefined && content.architecture !== 'unknown'
  const isWhole = layerFiles.length === layerPaths.length && layerFiles.length === content.layers.length
  return configFile && isImage && isWhole ? [{ ...content, configFile, layerFiles }] : []
}

async function listFiles(archive: Readable): Promise<Listing> {
  const listing: Listing = { sizes: new Map(), links: new Map(), documents: new Map() }
  const entries = extract()
  let keptBytes = 0
  entries.on('entry', ({ name, type, size = 0, linkname }, body, next) => {
    if (type === 'symlink') listing.links.set(name, posix.join(posix.dirname(name), linkname ?? ''))
    if (type === 'file') listing.sizes.set(name, size)
    const chunks: Buffer[] = []
    body.on('data', (chunk: Buffer) => size <= MAX_DOCUMENT_BYTES && chunks.push(chunk))
    body.on('end', () => {
      const bytes = Buffer.concat(chunks)
      if (!/^\s*[[{]/.test(bytes.toString('latin1', 0, 64))) return next()
      keptBytes += size
      if (keptBytes > MAX_DOCUMENTS_BYTES) {
        return next(new CodedError('UNKNOWN', `the image has more than ${MAX_DOCUMENTS_BYTES} bytes of manifests`))
      }
      listing.documents.set(name, tryJson(bytes.toString('utf8')))
      next()
    })
  })
  await pipeline(archive, entries)
  return listing
}
