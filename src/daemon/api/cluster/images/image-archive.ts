// Rewrites a `docker save` archive for one node: keeps only the node's platform, and omits the layers that the node already has. An engine
// with Docker's classic image store loads such an archive from its manifest.json. An engine with containerd's image store accepts the
// missing layers only if the archive also has an index.json.

import { createHash } from 'node:crypto'
import { PassThrough, type Readable } from 'node:stream'
import { extract, pack } from 'tar-stream'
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
export function rewriteArchive(archive: Readable, { paths, isBare, added }: Omit<ArchivePlan, 'layers'>): Readable {
  const isOmitted = (path: string): boolean => paths.includes(path) !== isBare
  const entries = extract()
  const rest = pack()
  // A stream of tar-stream forgets its error. The PassThrough remembers it, so that the caller need not listen for errors at all times.
  const result = rest.pipe(new PassThrough()).on('error', () => {})
  const fail = (error: Error): void => void result.destroy(error)
  entries.on('entry', (header, body, next) => {
    // Symbolic links are dropped: manifest.json names the real files, and a link to an omitted layer would make the load fail.
    if (header.type === 'symlink' || isOmitted(header.name) || added.has(header.name)) {
      body.on('end', next)
      body.resume()
      return
    }
    body.pipe(rest.entry(header, (error) => (error ? next(error) : next())))
  })
  entries.on('finish', () => {
    for (const [name, text] of added) rest.entry({ name }, text)
    rest.finalize()
  })
  entries.on('error', fail)
  archive.on('error', fail)
  rest.on('error', fail)
  result.on('close', () => archive.destroy())
  archive.pipe(entries)
  return result
}
