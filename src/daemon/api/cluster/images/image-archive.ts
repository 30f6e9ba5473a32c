// Rewrites a `docker save` archive for one node: keeps only the node's platform, and omits the layers that the node already has. An engine
// with Docker's classic image store loads such an archive from its manifest.json. An engine with containerd's image store accepts the
// missing layers only if the archive also has an index.json.

import { createHash } from 'node:crypto'
import { PassThrough, pipeline, type Readable } from 'node:stream'
import { tarFiles } from '../../../../lib/encoding/tar-files.ts'
import { type StreamedFile, type TarFile, tarStream } from '../../../../lib/encoding/write-tar.ts'
import { blobPath, type ImageContents, type ImageVariant } from './image-contents.ts'

const OCI = 'application/vnd.oci.image'

export interface ArchivePlan {
  /** the files to omit or, if `isBare` is set, the only files to keep */
  readonly paths: readonly string[]
  readonly isBare: boolean
  /** file contents by path; they replace the archive's files at these paths */
  readonly added: ReadonlyMap<string, string>
  /** the number of layers that are sent */
  readonly layers: number
}

/**
 * Decides which files of the archive a node needs for one platform of the image.
 * @param common the number of the variant's layers that the node already has, counted from the base layer
 */
export function planArchive(contents: ImageContents, variant: ImageVariant, common: number): ArchivePlan {
  const paths = variant.layerFiles.map(({ path }) => path)
  const needed = new Set(paths.slice(common))
  const all = contents.variants.flatMap(({ layerFiles }) => layerFiles.map(({ path }) => path))
  return {
    paths: all.filter((path) => !needed.has(path)),
    isBare: false,
    added: new Map([manifestFile(variant), ...(contents.isIndexed ? [] : indexFiles(variant))]),
    layers: paths.length - common,
  }
}

/** Like `planArchive`, but keeps only the image's configuration and layers. The other files could make the engine tag any image. */
export function planBareArchive(variant: ImageVariant, common: number): ArchivePlan {
  const paths = variant.layerFiles.map(({ path }) => path)
  const digests = paths.map(
    (path, at) => /^blobs\/(sha256\/[0-9a-f]{64})$/.exec(path)?.[1]?.replace('/', ':') ?? variant.layers[at]!,
  )
  return {
    paths: [variant.configFile.path, ...paths.slice(common)],
    isBare: true,
    added: new Map([manifestFile(variant), ...indexFiles(variant, digests)]),
    layers: paths.length - common,
  }
}

/** Builds the archive's manifest.json. It has no tag, because the image is tagged only when it is known to be complete. */
export function manifestFile({ configFile, layerFiles }: ImageVariant): readonly [string, string] {
  const Layers = layerFiles.map(({ path }) => path)
  return ['manifest.json', JSON.stringify([{ Config: configFile.path, RepoTags: null, Layers }])]
}

/**
 * Creates the index files that containerd needs. It finds the configuration and the layers by digest, whatever their paths in the archive.
 * @param digests the digests of the layer files. The default is their DiffIDs, because the classic image store exports layers uncompressed.
 */
export function indexFiles(
  { configFile, layerFiles, layers }: ImageVariant,
  digests: readonly string[] = layers,
): readonly (readonly [string, string])[] {
  const configDigest = `sha256:${/[0-9a-f]{64}/.exec(configFile.path)?.[0]}`
  const manifest = JSON.stringify({
    schemaVersion: 2,
    mediaType: `${OCI}.manifest.v1+json`,
    config: { mediaType: `${OCI}.config.v1+json`, digest: configDigest, size: configFile.sizeBytes },
    layers: digests.map((digest, at) => ({
      mediaType: `${OCI}.layer.v1.tar${digest === layers[at] ? '' : '+gzip'}`,
      digest,
      size: layerFiles[at]?.sizeBytes,
    })),
  })
  const digest = `sha256:${createHash('sha256').update(manifest).digest('hex')}`
  const manifests = [{ mediaType: `${OCI}.manifest.v1+json`, digest, size: manifest.length }]
  return [
    [blobPath(digest), manifest],
    ['index.json', JSON.stringify({ schemaVersion: 2, manifests })],
    ['oci-layout', JSON.stringify({ imageLayoutVersion: '1.0.0' })],
  ]
}

/** Streams `archive` with the files omitted and added that the plan names. If `archive` fails, the result fails with the same error. */
export function rewriteArchive(archive: Readable, plan: Omit<ArchivePlan, 'layers'>): Readable {
  // The result remembers its error, so the caller need not listen for errors at all times.
  const result = new PassThrough().on('error', () => {})
  archive.on('error', (error) => result.destroy(error))
  result.on('close', () => archive.destroy())
  pipeline(tarStream(plannedFiles(archive, plan), 0), result, () => {})
  return result
}

async function* plannedFiles(
  archive: Readable,
  { paths, isBare, added }: Omit<ArchivePlan, 'layers'>,
): AsyncIterable<StreamedFile | TarFile> {
  for await (const { header, body } of tarFiles(archive)) {
    const { name, type, size } = header
    // Symbolic links are dropped: manifest.json names the real files, and a link to an omitted layer would make the load fail.
    if (type === 'symlink' || type === 'other' || paths.includes(name) !== isBare || added.has(name)) continue
    yield { name, attributes: { ...header, type }, sizeBytes: type === 'file' ? size : 0, data: body }
  }
  for (const [name, text] of added) yield { name, attributes: { mode: 0o644 }, data: Buffer.from(text) }
}
