// Identifies an image independently of the engine's image store. The classic store names an image by the digest of its configuration,
// containerd's by the digest of its manifest. Layers and settings are the same in both.

import { createHash } from 'node:crypto'
import { compareText } from '../../lib/text/compare-text.ts'

type Fields = Readonly<Record<string, unknown>>

/** An image for one platform. */
export interface ImageContent {
  readonly os: string
  /** the CPU architecture as Go names it; for 32-bit Arm it includes the version: `arm/v7` */
  readonly architecture: string
  /** DiffIDs, lowest layer first */
  readonly layers: readonly string[]
  readonly created: string
  readonly config: Fields
}

/** The fields that decide how a container of the image runs. */
const CONFIG_FIELDS = [
  ...['Env', 'Cmd', 'Entrypoint', 'WorkingDir', 'User', 'ExposedPorts', 'Volumes', 'Labels'],
  ...['StopSignal', 'Healthcheck', 'Shell', 'OnBuild'],
]

/** Reads the configuration of an image, as an archive or a registry has it. A field of an unexpected type counts as empty. */
export function imageContent({ os, architecture, variant, created, config, rootfs }: Fields): ImageContent {
  const [fields, layers] = [fieldsOf(config), fieldsOf(rootfs).diff_ids]
  return {
    os: textOf(os),
    architecture: architecture === 'arm' && variant ? `arm/${textOf(variant)}` : textOf(architecture),
    layers: Array.isArray(layers) ? layers.map(textOf) : [],
    created: textOf(created),
    config: Object.fromEntries(
      CONFIG_FIELDS.map((field) => [field, fields[field]] as const).filter(([, value]) => !isEmpty(value)),
    ),
  }
}

/** Reads an engine's answer to `GET /images/{name}/json`. */
export function inspectedContent({ Os, Architecture, Variant, RootFS, Created, Config }: Fields): ImageContent {
  return imageContent({
    os: Os,
    architecture: Architecture,
    variant: Variant,
    created: Created,
    config: Config,
    rootfs: { diff_ids: fieldsOf(RootFS).Layers },
  })
}

/**
 * A 128-bit hash, in 25 characters, of everything that determines how a container of the image behaves. The build time is excluded. Stored
 * image names contain the hash, so the algorithm must never change.
 */
export function fingerprint({ os, architecture, layers, config }: ImageContent): string {
  // The hash leaves out `StartInterval`, because engines before 25 do not show it.
  const { Test, Interval, Timeout, Retries, StartPeriod } = fieldsOf(config.Healthcheck)
  const Healthcheck = [Test, Interval, Timeout, Retries, StartPeriod].map((value) => value || null)
  const settings = CONFIG_FIELDS.map((field) => (field === 'Healthcheck' ? Healthcheck : sorted(config[field])))
  const hash = createHash('sha256').update(JSON.stringify([os, architecture, layers, settings]))
  return BigInt(`0x${hash.digest('hex').slice(0, 32)}`)
    .toString(36)
    .padStart(25, '0')
}

function sorted(value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value ?? null
  return Object.entries(value).sort(([one], [other]) => compareText(one, other))
}

/** Engines write an unset field as null, as an empty value, or not at all. */
function isEmpty(value: unknown): boolean {
  return value === undefined || value === null || value === '' || Object.keys(Object(value)).length === 0
}

const fieldsOf = (value: unknown): Fields => (typeof value === 'object' ? { ...value } : {})
const textOf = (value: unknown): string => (typeof value === 'string' ? value : '')
