// Pins a service that starts on existing data to its previous image. Compose does not pull an image that is present, so a tag such as
// `latest` may stand for a much newer version in the registry, which could not read the data or would convert it. A service that returns
// after `down SERVICE` keeps its image even without data, because it may convert that of another service. But it follows
// the services with the same tag that have changed meanwhile.

import { parseBuiltImage } from '../../../api/images/built-image.ts'
import { isImageId } from '../../../api/images/image-id.ts'
import type { ReleaseJson } from '../../../api/releases/json.ts'
import { externalHost } from '../../../api/services/external-host.ts'
import { pullPolicy } from '../../../api/services/service-labels.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_IMAGE_LABEL } from '../../../api/stacks/stack-plan.ts'
import { displayImage, parseReference, withDefaultTag, withDigest } from '../../../api/validation/image-reference.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import { CLUSTER_VIEW } from '../../docker/cluster-view.ts'
import { PROGRAM } from '../../line/program.ts'
import type { CopySite } from '../stack/copy/copy-site.ts'
import { sourceImage } from '../stack/copy/source-images.ts'
import { lastImage } from '../stack/last-image.ts'
import { isLive, type StackReleases } from '../stack/release/stack-releases.ts'
import type { DataPlan } from './data-plan.ts'
import type { Installation } from './installation.ts'

export interface ImageSite {
  readonly client: ApiClient
  readonly installation: Installation
  readonly volumes: readonly VolumeJson[]
  readonly data: Pick<DataPlan, 'homesOf' | 'isRefilled'>
  /** host names; empty for a user who may not ask the nodes */
  readonly nodes: readonly string[]
  /** the stack's releases with their services, the newest first */
  readonly history: () => Promise<readonly ReleaseJson[]>
}

export interface ImageFate {
  /** the image that the service keeps; undefined if it gets the one in its spec */
  readonly kept?: string
  readonly line?: string
  /** the release from which `kept` comes, if the service returns after `down SERVICE` */
  readonly release?: ReleaseJson
}

interface Inspected {
  readonly Id: string
  readonly RepoDigests?: readonly string[] | null
  /** only with containerd's image store, which forgets the digests of an image whose tag has moved */
  readonly Descriptor?: { readonly digest?: string }
}

const SHOWN_DIGEST = 'sha256:'.length + 12

/**
 * @param spec of a service that is about to be created, with the registry's digest if that was asked
 * @param isPulled whether the user has asked for the registry's image
 */
export async function imageFate(site: ImageSite, spec: ServiceSpec, isPulled: boolean): Promise<ImageFate> {
  if (externalHost(spec)) return {}
  const wanted = imageOf(spec)
  const tag = withDefaultTag(spec.Labels?.[STACK_IMAGE_LABEL] ?? '')
  if (parseBuiltImage(wanted) || parseReference(tag)?.digest !== '' || pullPolicy(spec.Labels) === 'never') return {}
  const container = site.installation.containers.find(({ service }) => service === spec.Name)
  const head = `Image of ${spec.Name}: ${printable(tag)}`
  const hasData = site.data.homesOf(spec).length > 0
  const served = hasData || isPulled ? undefined : await servedImage(site, spec, tag)
  if (served?.kept === wanted) return { ...served, line: `${head} stays as it was` }
  if (served)
    return { ...served, line: `${head} stays at ${shortId(served.kept)}, which it ran before.${offerOf(wanted)}` }
  if (container && withDefaultTag(container.image) !== tag)
    return { line: `${head} replaces ${printable(container.image)}, as the file says` }
  const had = hasData || container ? await formerImage(site, spec, tag) : undefined
  if (had === undefined)
    return hasData ? { line: `${head} comes from the registry, because the image that wrote the data is unknown` } : {}
  if (had === wanted) return { kept: had, line: `${head} stays as it was` }
  const newer = wanted.includes('@')
  if (!hasData || isPulled)
    return { line: `${head} ${newer ? `changes to ${shortId(wanted)}` : 'may change, as each node pulls it'}` }
  // Without a digest, the image exists only on its engine, and stays unless the registry has another one.
  if (!had.includes('@') && !newer) return {}
  return { kept: had, line: `${head} stays at ${shortId(had)}, which has written its data.${offerOf(wanted)}` }
}

/** For a new service of a copy; undefined unless the plan has given it the image of the source. */
export function inheritedFate(copy: CopySite, spec: ServiceSpec): ImageFate | undefined {
  const kept = imageOf(spec)
  if (kept !== sourceImage(copy, spec)) return undefined
  const tag = printable(withDefaultTag(spec.Labels?.[STACK_IMAGE_LABEL] ?? ''))
  return { kept, line: `Image of ${spec.Name}: ${tag} is ${shortId(kept)}, as in ${copy.source}` }
}

/**
 * Gives each returning service the image of another one with its tag, if that has changed since they ran together. A worker must not run
 * an older version than its application.
 * @param fates of the new services, by name
 * @param wanted the services of this `up`
 */
export function withSiblingImages(
  fates: ReadonlyMap<string, ImageFate>,
  wanted: readonly ServiceSpec[],
  current: readonly ServiceSpec[],
): ReadonlyMap<string, ImageFate> {
  const images = new Map(current.map((spec) => [spec.Name ?? '', imageOf(spec)]))
  for (const spec of wanted) {
    const { Name = '' } = spec
    const { kept = imageOf(spec), release } = fates.get(Name) ?? {}
    // A spec without a digest leaves a deployed service with the one that it has for this tag.
    if (!release && displayImage(images.get(Name) ?? '') !== withDefaultTag(kept)) images.set(Name, kept)
  }
  const result = new Map(fates)
  const returning = [...fates].flatMap(([name, { kept, release }]) =>
    kept && release ? [{ name, kept, release }] : [],
  )
  for (const { name, kept, release } of returning.sort((a, b) => b.release.Number - a.release.Number)) {
    const tag = displayImage(kept)
    const siblings = [...images].filter(([, image]) => image.includes('@') && displayImage(image) === tag)
    const [sibling, image = kept] = siblings.some(([, one]) => one === kept)
      ? []
      : (siblings.find(([other, one]) => release.Services?.find(({ Name }) => Name === other)?.Image !== one) ?? [])
    images.set(name, image)
    if (sibling)
      result.set(name, {
        kept: image,
        line: `Image of ${name}: ${printable(tag)} changes to ${shortId(image)}, as in ${sibling}`,
      })
  }
  return result
}

function imageOf({ TaskTemplate }: ServiceSpec): string {
  return TaskTemplate?.ContainerSpec?.Image ?? ''
}

function offerOf(wanted: string): string {
  return wanted.includes('@')
    ? ` The registry has ${shortId(wanted)}: to use it, run \`${PROGRAM} compose pull\` before the next up`
    : ''
}

/** The image with which a release has last started the service; undefined if that has another tag, or no digest. */
async function servedImage(
  { history }: ImageSite,
  { Name }: ServiceSpec,
  tag: string,
): Promise<{ readonly kept: string; readonly release: ReleaseJson } | undefined> {
  for (const release of await history()) {
    const hasServed =
      isLive(release) || release.Steps.some(({ Service, State }) => Service === Name && State === 'done')
    const image = hasServed ? release.Services?.find((one) => one.Name === Name)?.Image : undefined
    if (image !== undefined)
      return image.includes('@') && displayImage(image) === tag ? { kept: image, release } : undefined
  }
  return undefined
}

/** Reads the releases once, when they are first needed. */
export function historyOf(releases: StackReleases): ImageSite['history'] {
  let read: Promise<readonly ReleaseJson[]> | undefined
  const readAll = async (): Promise<readonly ReleaseJson[]> => {
    const listed = await releases.list()
    const found = await Promise.all(listed.toReversed().map(({ Number: number }) => releases.get(number)))
    return found.filter((release) => release !== undefined)
  }
  return () => {
    read ??= readAll()
    return read
  }
}

function shortId(image: string): string {
  return image.slice(image.indexOf('@') + 1).slice(0, SHOWN_DIGEST)
}

/** The image with its digest, or its id on a node if it has none. */
async function formerImage(site: ImageSite, spec: ServiceSpec, tag: string): Promise<string | undefined> {
  const { installation, volumes, data, nodes } = site
  const ran = lastImage(volumes, spec.Name ?? '')
  if (ran && !data.isRefilled(spec)) {
    if (isImageId(ran)) return ran
    if (ran.includes('@')) return displayImage(ran) === tag ? ran : undefined
  }
  const homes = data.homesOf(spec)
  const container = installation.containers.find(
    ({ service, node }) => service === spec.Name && (node !== '' || homes.includes('')),
  )
  const places = container
    ? [[container.node, container.imageId] as const]
    : [...new Set([...homes, ...nodes])].map((node) => [node, tag] as const)
  for (const [node, image] of places) {
    const found = await inspect(site, node, image)
    const repository = parseReference(tag)?.familiarName
    const named = found?.RepoDigests?.map(parseReference).find((one) => one?.familiarName === repository)
    const digest = named?.digest ?? (container && found?.Descriptor?.digest)
    if (digest) return withDigest(tag, digest)
    if (found && node !== '' && (container || homes.includes(node))) return found.Id
  }
  return undefined
}

function inspect(
  { client, installation, nodes }: ImageSite,
  node: string,
  image: string,
): Promise<Inspected | undefined> {
  const asked =
    node === ''
      ? installation.local?.json<Inspected>('GET', `/images/${image}/json`)
      : nodes.includes(node)
        ? client.json<Inspected>('GET', `/images/${node}/${image}/json`, { headers: CLUSTER_VIEW })
        : undefined
  return asked?.catch(ignoreDaemonError) ?? Promise.resolve(undefined)
}
