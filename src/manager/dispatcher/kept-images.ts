// The images that workers must not clean up, because a rollback needs them.

import { cleanUpOf } from '../../api/cluster-settings.ts'
import { parseBuiltImage } from '../../api/images/built-image.ts'
import type { StoreObject } from '../../api/objects.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'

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
   * The images to keep. While the clean-up of images is switched off, only images from `--build` are listed, so that other deployments do
   * not cause a message to every node.
   */
  get names(): readonly string[] {
    return this.#names
  }

  /** @returns whether the names have changed */
  observe(events: readonly StoreEvent[]): boolean {
    const matters = ({ objectKind, kind, old, new: next }: StoreEvent): boolean =>
      objectKind === 'cluster' ||
      (objectKind === 'release' && kind !== 'update') ||
      builtImagesOf(old).join() !== builtImagesOf(next).join()
    if (!events.some(matters)) return false
    const before = this.#names
    this.#names = this.#find()
    return before.join() !== this.#names.join()
  }

  #find(): readonly string[] {
    const { afterMs, onPressure } = cleanUpOf(this.#view.cluster()?.spec)
    const isOn = afterMs !== undefined || onPressure
    const ofReleases = this.#ofReleases(this.#view).filter((image) => isOn || parseBuiltImage(image))
    return [...new Set([...ofReleases, ...this.#view.list('service').flatMap(builtImagesOf)])].sort()
  }
}

/** A built image is in no registry, so it must be kept even if its service has no task and no release. */
function builtImagesOf(object: StoreObject | undefined): readonly string[] {
  if (object?.kind !== 'service') return []
  return [object.spec, object.previousSpec, object.schedule?.runTemplate?.spec]
    .map((spec) => spec?.TaskTemplate?.ContainerSpec?.Image ?? '')
    .filter((image) => parseBuiltImage(image))
}
