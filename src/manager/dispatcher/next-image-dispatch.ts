// Tells each node which images to prefetch for updates in progress. The lists of images are derived from the store, and never stored.

import { isDeepStrictEqual } from 'node:util'
import {
  isBeingUpdated,
  type NextImage,
  nextImageOf,
  nextImageOn,
  successorImage,
} from '../../api/images/next-image.ts'
import { LIMITS } from '../../api/limits.ts'
import { expectsImageVolumes } from '../../api/mounts/moved-image-volumes.ts'
import { awaitsAddresses } from '../../api/object-facts.ts'
import type { Service, StoreObject, Task } from '../../api/objects.ts'
import { isToRun } from '../../api/spec.ts'
import type { Clock, Timer } from '../../lib/time/clock.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import type { Session } from './session.ts'

export interface NextImageDispatchOptions {
  readonly view: StoreView
  readonly sessions: ReadonlyMap<string, Session>
  readonly clock: Clock
}

/** Changes of the prefetch lists are collected for this long, and then sent together. */
const GATHER_MS = 50

export class NextImageDispatch {
  readonly #options: NextImageDispatchOptions
  /** The list of images that was last sent in each session. A session that has not been served yet has no entry. */
  readonly #sent = new WeakMap<Session, readonly NextImage[]>()
  readonly #dirtyNodes = new Set<string>()
  #timer: Timer | undefined

  constructor(options: NextImageDispatchOptions) {
    this.#options = options
  }

  /** Call this when a session begins. The worker's list of images to prefetch is empty at that point. */
  begins(session: Session): void {
    this.#sent.set(session, [])
    this.#send(session)
  }

  observe(events: readonly StoreEvent[]): void {
    const { view, clock } = this.#options
    for (const { old, new: next } of events) {
      const object = next ?? old
      if (object?.kind === 'task') this.#taskChanged(object)
      else if (object?.kind === 'node') this.#dirtyNodes.add(object.id)
      else if (object?.kind === 'service' && updateKey(old) !== updateKey(next))
        for (const { nodeId } of view.tasksOfService(object.id)) this.#dirtyNodes.add(nodeId)
    }
    if (this.#dirtyNodes.size > 0) this.#timer ??= clock.setTimer(GATHER_MS, () => this.#flush())
  }

  clear(): void {
    this.#timer?.cancel()
    this.#timer = undefined
    this.#dirtyNodes.clear()
  }

  #taskChanged({ serviceId, nodeId, origin }: Task): void {
    const { view } = this.#options
    const service = view.get('service', serviceId)
    if (service && !isBeingUpdated(service)) return
    this.#dirtyNodes.add(nodeId).add(view.get('task', origin?.predecessorId ?? '')?.nodeId ?? nodeId)
  }

  #flush(): void {
    const sessions = [...this.#dirtyNodes].flatMap((nodeId) => this.#options.sessions.get(nodeId) ?? [])
    this.clear()
    for (const session of sessions) this.#send(session)
  }

  #send(session: Session): void {
    const sent = this.#sent.get(session)
    if (!sent) return
    const images = nextImagesOf(this.#options.view, session.nodeId)
    if (isDeepStrictEqual(images, sent)) return
    this.#sent.set(session, images)
    session.send({ kind: 'next-images', images })
  }
}

/** The images that the node should prefetch. Those that an update is waiting for come first. */
function nextImagesOf(view: StoreView, nodeId: string): readonly NextImage[] {
  const node = view.get('node', nodeId)
  const commands = new Map<string, NextImage>()
  for (const task of view.tasksOfNode(nodeId)) {
    const service = view.get('service', task.serviceId)
    if (!service || nextImageOf(task, service) === undefined) continue
    const isAwaited = hasUnpreparedSuccessor(view, task) && nextImageOn(task, service, node) !== 'present'
    // A paused or drained node gets no new task.
    if (!isAwaited && (node?.spec.Availability ?? 'active') !== 'active') continue
    const command = commands.get(service.id) ?? {
      ...successorImage(service, task),
      ...replicasOn(view, service, nodeId),
    }
    commands.set(service.id, isAwaited ? { ...command, reportIn: [...command.reportIn, task.id] } : command)
  }
  return [...commands.values()]
    .sort((one, other) => other.reportIn.length - one.reportIn.length)
    .slice(0, LIMITS.nextImages)
}

/** A successor that needs the end of the old task is prepared too late to judge the `VOLUME`s of its image. */
function replicasOn(view: StoreView, service: Service, nodeId: string): Pick<NextImage, 'replicas'> {
  const { Name: serviceName = '', Labels: serviceLabels = {}, TaskTemplate } = service.spec
  const wanted = { serviceName, serviceLabels, container: TaskTemplate?.ContainerSpec ?? {} }
  if (!expectsImageVolumes(wanted)) return {}
  const outdated = view
    .tasksOfService(service.id)
    .filter((task) => task.nodeId === nodeId && nextImageOf(task, service) !== undefined)
  return { replicas: { ...wanted, slots: outdated.map(({ slot }) => slot) } }
}

function hasUnpreparedSuccessor(view: StoreView, { id, serviceId, slot }: Task): boolean {
  const isBlocked = (task: Task): boolean =>
    task.status.state === 'new' ||
    (task.status.error !== '' && (task.status.state === 'pending' || awaitsAddresses(task)))
  return view
    .tasksOfSlot(serviceId, slot)
    .some((task) => task.origin?.predecessorId === id && isToRun(task.desiredState) && isBlocked(task))
}

/** A key that changes only when the service's prefetch commands change, and not each time the updater writes its progress. */
function updateKey(service: StoreObject | undefined): string {
  return service?.kind === 'service' && isBeingUpdated(service) ? `${service.specVersion} ${service.registryAuth}` : ''
}
