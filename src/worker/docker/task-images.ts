// Gets every image that a task needs: its own, those of its `pre_start` steps, and the one of its service's next update. ImageFetcher gets
// a single image; this file decides what a missing one means for the task.

import { stepLogin } from '../../api/hooks/step-login.ts'
import { replicaSteps } from '../../api/hooks/task-hooks.ts'
import type { NextImage, WantedImage } from '../../api/images/next-image.ts'
import type { ImageRequest } from '../../api/messages/dispatcher.ts'
import { pullPolicy } from '../../api/services/service-labels.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { type MissingImage, type ResolvedTask, taskFailed } from '../executor.ts'
import type { EngineClient } from './engine-client.ts'
import { type AskPeers, ImageFetcher } from './image-fetcher.ts'
import { ImagePuller } from './image-puller.ts'
import { leftDataText } from './image-volumes.ts'
import { missingImageText } from './pull-refusal.ts'

export interface TaskImagesOptions {
  /** Gets a task's image from another node. Resolves with '' on success, and otherwise with the reason. */
  readonly imageFromPeer?: (request: ImageRequest, signal: AbortSignal) => Promise<string>
  readonly isRecoveredImage?: (image: string) => boolean
  readonly clock: Clock
  readonly log: Log
}

export class TaskImages {
  readonly #engine: EngineClient
  readonly #fetcher: ImageFetcher
  readonly #imageFromPeer: TaskImagesOptions['imageFromPeer']

  constructor(engine: EngineClient, { clock, log, imageFromPeer, isRecoveredImage }: TaskImagesOptions) {
    this.#engine = engine
    this.#fetcher = new ImageFetcher(new ImagePuller({ engine, clock }), log, isRecoveredImage)
    this.#imageFromPeer = imageFromPeer
  }

  /** Gets the images of the task and of its steps. @returns the name under which the engine has the task's image */
  async fetch(resolved: ResolvedTask, signal: AbortSignal): Promise<string> {
    const wanted = wantedImage(resolved)
    const image = await this.#fetcher.fetch(wanted, this.#peers({ taskId: resolved.task.id }, signal), signal)
    if (image.kind === 'missing') throw taskFailed(missingImageText(wanted.image, image.problem))
    await this.#pullSteps(resolved, signal)
    return image.name
  }

  /** See `Executor.fetchImage`. */
  async fetchNext(command: NextImage, signal: AbortSignal): Promise<MissingImage | undefined> {
    const image = await this.#fetcher.fetch(
      command,
      this.#peers({ taskId: command.taskId, isNext: true }, signal),
      signal,
    )
    if (image.kind === 'missing') return { ...image, problem: missingImageText(command.image, image.problem) }
    const { serviceId, replicas } = command
    if (!replicas) return undefined
    const container = { ...replicas.container, Image: image.name }
    for (const slot of replicas.slots) {
      const problem = await leftDataText(this.#engine, { ...replicas, serviceId, slot, container })
      if (problem !== undefined) return { kind: 'missing', problem, isRefused: true }
    }
    return undefined
  }

  #peers(request: ImageRequest, signal: AbortSignal): AskPeers | undefined {
    const imageFromPeer = this.#imageFromPeer
    return imageFromPeer && ((registry) => imageFromPeer({ ...request, ...registry }, signal))
  }

  /** Pulls the images of `pre_start` steps now, so that a missing image fails the task before an update stops its predecessor. */
  async #pullSteps(resolved: ResolvedTask, signal: AbortSignal): Promise<void> {
    const own = wantedImage(resolved)
    for (const step of replicaSteps(resolved.task.serviceLabels)) {
      const { image, number } = step
      if (image === undefined) continue
      const registryAuth = stepLogin(step, own.image, resolved.registryAuth)
      const found = await this.#fetcher.fetch({ ...own, image, registryAuth }, undefined, signal)
      // The step's container is created with the image's original name, so a copy under another name does not help.
      if (found.kind === 'present' && found.name === image) continue
      throw taskFailed(
        `pre_start step ${number}: ${missingImageText(image, found.kind === 'missing' ? found.problem : '')}`,
      )
    }
  }
}

/** Replaces the image in the task's spec. The containers of `pre_start` steps are made from that spec, so they get the image too. */
export function withImage(resolved: ResolvedTask, Image: string): ResolvedTask {
  const { spec } = resolved.task
  return { ...resolved, task: { ...resolved.task, spec: { ...spec, ContainerSpec: { ...spec.ContainerSpec, Image } } } }
}

function wantedImage({
  task,
  registryAuth,
  isFetched = false,
}: ResolvedTask): WantedImage & { readonly isFetched: boolean } {
  const { serviceId, spec, serviceLabels } = task
  return {
    serviceId,
    image: spec.ContainerSpec?.Image ?? '',
    registryAuth,
    policy: pullPolicy(serviceLabels),
    isFetched,
  }
}
