// Small image archives, as an engine with containerd's store exports them: an index with one manifest for each architecture.

import { createHash } from 'node:crypto'
import { type TarFile, tarOf } from '../../src/lib/encoding/write-tar.ts'

export interface MadeVariant {
  readonly architecture: string
  readonly variant?: string
  /** the text of each layer's only file */
  readonly layers: readonly string[]
  /** leaves the files of the layers out, as after a pull for another platform */
  readonly isAbsent?: boolean
}

const OCI = 'application/vnd.oci.image'

/** manifest.json describes the first variant. */
export function indexedArchive(
  tag: string,
  variants: readonly MadeVariant[],
): { readonly archive: Buffer; readonly id: string } {
  const files = new Map<string, Uint8Array>()
  const pathOf = ({ digest }: { readonly digest: string }): string => `blobs/${digest.replace(':', '/')}`
  const blob = (type: string, data: Uint8Array, isAbsent = false) => {
    const digest = `sha256:${createHash('sha256').update(data).digest('hex')}`
    if (!isAbsent) files.set(pathOf({ digest }), data)
    return { mediaType: `${OCI}.${type}`, digest, size: data.length }
  }
  const json = (value: unknown): Buffer => Buffer.from(JSON.stringify(value))
  const document = (type: string, fields: object) =>
    blob(`${type}.v1+json`, json({ schemaVersion: 2, mediaType: `${OCI}.${type}.v1+json`, ...fields }))
  const images = variants.map(({ layers: texts, isAbsent, ...processor }) => {
    const platform = { os: 'linux', ...processor }
    const layers = texts.map((text) =>
      blob('layer.v1.tar', tarOf([{ name: 'text', data: Buffer.from(text) }], 0), isAbsent),
    )
    const rootfs = { type: 'layers', diff_ids: layers.map(({ digest }) => digest) }
    const config = blob('config.v1+json', json({ ...platform, config: {}, rootfs }))
    return { config, layers, descriptor: { ...document('manifest', { config, layers }), platform } }
  })
  const index = document('index', { manifests: images.map(({ descriptor }) => descriptor) })
  const annotations = { 'io.containerd.image.name': `docker.io/library/${tag}` }
  const manifest = images
    .slice(0, 1)
    .map(({ config, layers }) => ({ Config: pathOf(config), RepoTags: [tag], Layers: layers.map(pathOf) }))
  const all: readonly TarFile[] = [
    ...[...files].map(([name, data]) => ({ name, data })),
    { name: 'index.json', data: json({ schemaVersion: 2, manifests: [{ ...index, annotations }] }) },
    { name: 'manifest.json', data: json(manifest) },
    { name: 'oci-layout', data: json({ imageLayoutVersion: '1.0.0' }) },
  ]
  return { archive: tarOf(all, 0), id: index.digest }
}
