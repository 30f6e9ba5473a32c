// What the leader tells a worker about the cluster as a whole, and about the worker's own node.

import { REPOSITORY_ID } from '../../api/backups/records.ts'
import { parseBuiltImage } from '../../api/images/built-image.ts'
import { copyName } from '../../api/images/copy-name.ts'
import type { DiskWaits, ManagerMessage } from '../../api/messages/dispatcher.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { nodeRangesOf } from '../../api/networks/node-ranges.ts'
import type { Node, StoreObject } from '../../api/objects.ts'
import { cleanUpOf, keptLogSettings, resumesTasks, taskSocketOf } from '../../api/settings/cluster-settings.ts'
import type { SwarmSpec } from '../../api/spec.ts'
import { DEFAULT_DATA_PATH_PORT } from '../../api/validation/defaults.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { imagesOfSpec } from '../tasks/images-of-spec.ts'
import { changesTrust, trustDigests } from '../trust/trusted-roots.ts'
import type { SourceLists } from './watched-sources.ts'

export function managerAddresses(view: StoreView): readonly ManagerAddress[] {
  return view.managers().flatMap((node) => (node.manager ? [{ nodeId: node.id, address: node.manager.address }] : []))
}

export function clusterMessage(
  view: StoreView,
  node: Node,
  keptImages: readonly string[],
  { bindSources, comparedSources }: SourceLists,
  unresumedServices: readonly string[],
  diskWaits: DiskWaits | undefined,
): ManagerMessage {
  const cluster = view.cluster()
  const recovery = view.get('repository', REPOSITORY_ID)?.recovery
  return {
    kind: 'cluster',
    managers: managerAddresses(view),
    role: node.role,
    availability: node.spec.Availability ?? 'active',
    nodeLabels: node.spec.Labels ?? {},
    rootDigest: cluster?.rootCa.digest ?? '',
    ...(cluster && { trust: trustDigests(cluster) }),
    taskSocket: taskSocketOf(cluster?.spec),
    cleanUp: cleanUpOf(cluster?.spec),
    keptImages,
    ...(recovery && { recoveredImages: recovery.images.map(({ name }) => name) }),
    ...(bindSources.length > 0 && { bindSources }),
    ...(comparedSources.length > 0 && { comparedSources }),
    ...(diskWaits && { diskWaits }),
    keptLogs: keptLogSettings(cluster?.spec),
    dataPathPort: cluster?.dataPathPort || DEFAULT_DATA_PATH_PORT,
    nodeRanges: nodeRangesOf(cluster?.spec),
    ...(resumesTasks(cluster?.spec) && { resumes: true, unresumedServices }),
  }
}

/** Whether an event of the cluster object changes the root CA or a setting that workers need. */
export function concernsWorkers(event: StoreEvent): boolean {
  if (changesTrust(event)) return true
  const [before, after] = [event.old, event.new].map((one) => (one?.kind === 'cluster' ? one : undefined))
  const settings = (spec: SwarmSpec | undefined) =>
    JSON.stringify([taskSocketOf(spec), cleanUpOf(spec), keptLogSettings(spec), nodeRangesOf(spec), resumesTasks(spec)])
  return settings(before?.spec) !== settings(after?.spec)
}

/** The images that workers must not clean up, because a service or a rollback needs them. */
export class KeptImages {
  readonly #view: StoreView
  readonly #ofReleases: (view: StoreView) => readonly string[]
  #names: readonly string[] = []

  constructor(view: StoreView, ofReleases: (view: StoreView) => readonly string[]) {
    this.#view = view
    this.#ofReleases = ofReleases
  }

  /** Call this when this manager becomes the leader. */
  lead(): void {
    this.#names = this.#find()
  }

  /**
   * The images to keep. While the clean-up of images is switched off, only images from `--build` are listed, because each change of the
   * list costs a message to every node.
   */
  get names(): readonly string[] {
    return this.#names
  }

  /** Updates the list of images, and returns whether it has changed. */
  observe(events: readonly StoreEvent[]): boolean {
    const matters = ({ objectKind, kind, old, new: next }: StoreEvent): boolean =>
      objectKind === 'cluster' ||
      (objectKind === 'release' && kind !== 'update') ||
      (objectKind === 'service' && this.#listed(imagesOf(old)).join() !== this.#listed(imagesOf(next)).join())
    if (!events.some(matters)) return false
    const before = this.#names
    this.#names = this.#find()
    return before.join() !== this.#names.join()
  }

  #find(): readonly string[] {
    const images = [...this.#ofReleases(this.#view), ...this.#view.list('service').flatMap(imagesOf)]
    return [...new Set(this.#listed(images))].sort()
  }

  #listed(images: readonly string[]): readonly string[] {
    const { afterMs, onPressure } = cleanUpOf(this.#view.cluster()?.spec)
    const isOn = afterMs !== undefined || onPressure
    return images.filter((image) => isOn || parseBuiltImage(image))
  }
}

/** A service may have no task on a node, or none at all, and need the image there later. It may be a copy from another node. */
function imagesOf(object: StoreObject | undefined): readonly string[] {
  if (object?.kind !== 'service') return []
  const specs = [object.spec, object.previousSpec, object.schedule?.runTemplate?.spec]
  const own = object.spec.TaskTemplate?.ContainerSpec?.Image
  return [...specs.flatMap((spec) => (spec ? imagesOfSpec(spec) : [])), ...(own ? [copyName(object.id, own)] : [])]
}
