// The store as a restricted caller sees it: objects of other stacks do not exist. Handlers that read such a view filter their lists, and
// treat a hidden object as absent, without knowing about roles.

import type {
  Cluster,
  Network,
  Node,
  ObjectKind,
  ObjectsByKind,
  Release,
  Revision,
  Service,
  StoreObject,
  Task,
  Volume,
} from '../../api/objects.ts'
import { type Rights, sees } from '../../api/rbac/rights.ts'
import { STACK_LABEL, sharersOf, withSharers } from '../../api/stacks/stack-plan.ts'
import { CodedError } from '../../lib/errors.ts'
import type { ReadonlyCidrTree } from '../../lib/ip/cidr-tree.ts'
import type { StoreView } from '../store/types.ts'
import { redacted } from './redacted.ts'
import { isVisible, seesClaim } from './scope.ts'
import { redactNames, withoutValues, withShownReasons } from './shown-texts.ts'

/** The view for requests that read. Its objects are redacted copies, which must never be stored. An admin gets the store itself. */
export function scopedView(view: StoreView, rights: Rights): StoreView {
  const whole = wholeView(view)
  if (rights.role === 'admin') return whole
  const copies = new WeakMap<StoreObject, StoreObject>()
  return new ScopedView(whole, rights, (object) => {
    const copy = copies.get(object) ?? withoutOthers(whole, rights, redacted(object, rights))
    copies.set(object, copy)
    return copy
  })
}

/** The view for requests that write. It has the same objects as `scopedView`, but they are not redacted. */
export function visibleView(view: StoreView, rights: Rights): StoreView {
  const whole = wholeView(view)
  return rights.role === 'admin' ? whole : new ScopedView(whole, rights, (object) => object)
}

/**
 * The whole store behind a view, for results that depend on all objects, such as free resources. Pass any text that is derived from it
 * through `redactedText`.
 */
export function wholeView(view: StoreView): StoreView {
  return view instanceof ScopedView ? view.whole : view
}

/** Turns a caller's unredacted view for writing (`visibleView`) into the same caller's redacted view for reading (`scopedView`). */
export function readingView(view: StoreView): StoreView {
  return view instanceof ScopedView ? scopedView(view, view.rights) : view
}

/** The stored object behind one that a view has returned. */
export function storedObject<T extends StoreObject>(view: StoreView, object: T): T {
  return view instanceof ScopedView ? ((view.whole.get(object.kind, object.id) as T | undefined) ?? object) : object
}

/** The text without the names and ids of objects that the view hides, and without the hidden values of the service that it is about. */
export function redactedText(view: StoreView, text: string, about?: Service): string {
  if (!(view instanceof ScopedView)) return text
  const { whole, rights } = view
  return redactNames(whole, rights, about ? withoutValues(text, storedObject(view, about).spec, rights) : text)
}

/** `redactedText` for every text in an answer. */
export function redactedAnswer<T>(view: StoreView, answer: T, about?: Service): T {
  if (!isScoped(view)) return answer
  return JSON.parse(
    JSON.stringify(answer, (_, value: unknown) =>
      typeof value === 'string' ? redactedText(view, value, about) : value,
    ),
  ) as T
}

/** Runs a check that needs all objects, and removes the names of hidden objects from its error. */
export function checkInWhole<T>(view: StoreView, check: (whole: StoreView) => T): T {
  try {
    return check(wholeView(view))
  } catch (error) {
    if (!isScoped(view) || !(error instanceof CodedError)) throw error
    throw new CodedError(error.code, redactedText(view, error.message))
  }
}

export function isScoped(view: StoreView): boolean {
  return view instanceof ScopedView
}

class ScopedView implements StoreView {
  readonly whole: StoreView
  readonly rights: Rights
  readonly #copy: (object: StoreObject) => StoreObject

  constructor(whole: StoreView, rights: Rights, copy: (object: StoreObject) => StoreObject) {
    this.whole = whole
    this.rights = rights
    this.#copy = copy
  }

  get index(): number {
    return this.whole.index
  }

  get<K extends ObjectKind>(kind: K, id: string): ObjectsByKind[K] | undefined {
    return this.#one(this.whole.get(kind, id))
  }

  list<K extends ObjectKind>(kind: K): readonly ObjectsByKind[K][] {
    return this.#all(this.whole.list(kind))
  }

  count(kind: ObjectKind): number {
    return this.whole.list(kind).filter((object) => isVisible(this.whole, this.rights, object)).length
  }

  sizeBytes(kind: ObjectKind): number {
    return this.whole.sizeBytes(kind)
  }

  specUnchangedSince(node: Node): number {
    return this.whole.specUnchangedSince(storedObject(this, node))
  }

  byName<K extends Parameters<StoreView['byName']>[0]>(kind: K, name: string): ObjectsByKind[K] | undefined {
    return this.#one(this.whole.byName(kind, name))
  }

  httpBackends(): readonly Service[] {
    return this.#all(this.whole.httpBackends())
  }

  cluster(): Cluster | undefined {
    return this.#one(this.whole.cluster())
  }

  tasksOfService(serviceId: string): readonly Task[] {
    return this.#all(this.whole.tasksOfService(serviceId))
  }

  tasksOfNode(nodeId: string): readonly Task[] {
    return this.#all(this.whole.tasksOfNode(nodeId))
  }

  tasksOfSlot(serviceId: string, slot: number): readonly Task[] {
    return this.#all(this.whole.tasksOfSlot(serviceId, slot))
  }

  tasksAwaitingMove(): readonly Task[] {
    return this.#all(this.whole.tasksAwaitingMove())
  }

  servicesUsingSecret(secretId: string): readonly Service[] {
    return this.#all(this.whole.servicesUsingSecret(secretId))
  }

  servicesUsingConfig(configId: string): readonly Service[] {
    return this.#all(this.whole.servicesUsingConfig(configId))
  }

  servicesUsingNetwork(networkId: string): readonly Service[] {
    return this.#all(this.whole.servicesUsingNetwork(networkId))
  }

  nodesNamed(hostname: string): readonly Node[] {
    return this.#all(this.whole.nodesNamed(hostname))
  }

  managers(): readonly Node[] {
    return this.#all(this.whole.managers())
  }

  servicesOfStack(stack: string): readonly Service[] {
    return this.#all(this.whole.servicesOfStack(stack))
  }

  releasesOf(stack: string): readonly Release[] {
    return this.#all(this.whole.releasesOf(stack))
  }

  revisionsOf(stack: string): readonly Revision[] {
    return this.#all(this.whole.revisionsOf(stack))
  }

  servicesMounting(source: string): readonly Service[] {
    return this.#all(this.whole.servicesMounting(source))
  }

  servicesThatMayMount(volumeName: string): readonly Service[] {
    return this.#all(this.whole.servicesThatMayMount(volumeName))
  }

  servicesWithPort(protocol: string, publishedPort: number): readonly Service[] {
    return this.#all(this.whole.servicesWithPort(protocol, publishedPort))
  }

  tasksUsingNetwork(networkId: string): readonly Task[] {
    return this.#all(this.whole.tasksUsingNetwork(networkId))
  }

  ingressNetwork(): Network | undefined {
    return this.#one(this.whole.ingressNetwork())
  }

  networkWithVni(vni: number): Network | undefined {
    return this.#one(this.whole.networkWithVni(vni))
  }

  subnets(): ReadonlyCidrTree<string> {
    return this.whole.subnets()
  }

  servicePublishing(protocol: string, publishedPort: number): Service | undefined {
    return this.#one(this.whole.servicePublishing(protocol, publishedPort))
  }

  volumeAt(nodeId: string, name: string): Volume | undefined {
    return this.#one(this.whole.volumeAt(nodeId, name))
  }

  volumesNamed(name: string): readonly Volume[] {
    return this.#all(this.whole.volumesNamed(name))
  }

  volumesKeptFrom(name: string): readonly Volume[] {
    return this.#all(this.whole.volumesKeptFrom(name))
  }

  volumesOfNode(nodeId: string): readonly Volume[] {
    return this.#all(this.whole.volumesOfNode(nodeId))
  }

  volumesCopiedTo(nodeId: string): readonly Volume[] {
    return this.#all(this.whole.volumesCopiedTo(nodeId))
  }

  volumesLeftBy(serviceName: string): readonly Volume[] {
    return this.#all(this.whole.volumesLeftBy(serviceName))
  }

  movingVolumes(): readonly Volume[] {
    return this.#all(this.whole.movingVolumes())
  }

  volumesOfService(name: string): readonly Volume[] {
    return this.#all(this.whole.volumesOfService(name))
  }

  volumesOfSlot(serviceName: string, slot: number): readonly Volume[] {
    return this.#all(this.whole.volumesOfSlot(serviceName, slot))
  }

  #one<T extends StoreObject>(object: T | undefined): T | undefined {
    return object && isVisible(this.whole, this.rights, object) ? (this.#copy(object) as T) : undefined
  }

  #all<T extends StoreObject>(objects: readonly T[]): readonly T[] {
    return objects
      .filter((object) => isVisible(this.whole, this.rights, object))
      .map((object) => this.#copy(object) as T)
  }
}

/** Removes references to hidden objects from a visible one. Most objects have none and are returned as is, so their JSON stays cached. */
function withoutOthers(view: StoreView, rights: Rights, object: StoreObject): StoreObject {
  if (object.kind === 'release') return withShownReasons(view, rights, object)
  if (rights.stacks === undefined) return object
  const shown = (text: string): string => redactNames(view, rights, text)
  const withShown = <T extends { readonly message: string }>(one: T): T => ({ ...one, message: shown(one.message) })
  if (object.kind === 'service') {
    const { problem, updateStatus } = object
    const Message = updateStatus?.Message && shown(updateStatus.Message)
    if (!problem && Message === updateStatus?.Message) return object
    return {
      ...object,
      ...(problem && { problem: withShown(problem) }),
      ...(Message && { updateStatus: { ...updateStatus, Message } }),
    }
  }
  const other = object.kind === 'task' ? object.status.cause?.OtherServer : undefined
  if (object.kind === 'task' && (object.status.error || object.volumeNotice || object.status.restarts || other)) {
    const { status, volumeNotice } = object
    const cause = other && { ...status.cause, OtherServer: { ...other, Container: shown(other.Container) } }
    const restarts = status.restarts && { ...status.restarts, reason: shown(status.restarts.reason) }
    return {
      ...object,
      status: { ...status, error: shown(status.error), ...(restarts && { restarts }), ...(cause && { cause }) },
      ...(volumeNotice && { volumeNotice: shown(volumeNotice) }),
    }
  }
  if (object.kind === 'node' && object.dataPath?.problems.length)
    return { ...object, dataPath: { ...object.dataPath, problems: object.dataPath.problems.map(withShown) } }
  if (object.kind === 'network' && !sees(rights, object.spec.Labels?.[STACK_LABEL]))
    return { ...object, spec: { ...object.spec, Labels: {} } }
  if (object.kind === 'secret' || object.kind === 'config') {
    const { Labels = {} } = object.spec
    const seen = sharersOf(Labels).filter((stack) => sees(rights, stack))
    if (seen.length < sharersOf(Labels).length)
      return { ...object, spec: { ...object.spec, Labels: withSharers(Labels, seen) } }
  }
  if (object.kind !== 'volume') return object
  const slots = object.slots.filter((claim) => seesClaim(view, rights, claim))
  return { ...object, slots, problem: object.problem && withShown(object.problem) }
}
