// The addresses in use, by network. A new leader builds the book from the store and keeps it up to date with events.
// Addresses in unanswered proposals count as used. The book can miss an address, for example if a proposal of the
// previous leader is applied late. The store then refuses the second allocation of this address, and the allocator
// tries again.

import { heldVirtualIps, holdsAddresses } from '../../api/object-facts.ts'
import type { StoreObject } from '../../api/objects.ts'
import { AddressPool, type AddressUse, type Region } from '../addresses/address-pool.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'

interface Holding {
  readonly networkId: string
  readonly address: string
}

interface Reservation extends Holding {
  readonly kind: 'service' | 'task'
  readonly owner: string
}

const NONE: readonly Holding[] = []

/** The addresses that an object has now; a task that has ended has none. */
function holdings(object: StoreObject | undefined): readonly Holding[] {
  if (!object || (object.kind === 'task' && !holdsAddresses(object))) return NONE
  return recordedAddresses(object)
}

function recordedAddresses(object: StoreObject): readonly Holding[] {
  if (object.kind === 'service') return heldVirtualIps(object)
  if (object.kind !== 'task' || object.attachments.length === 0) return NONE
  const given: Holding[] = []
  for (const { networkId, addresses } of object.attachments)
    for (const address of addresses) given.push({ networkId, address })
  return given
}

function isSame(old: StoreObject, next: StoreObject): boolean {
  if (old.kind === 'service' && next.kind === 'service')
    return old.endpoint === next.endpoint && old.liveSpecs === next.liveSpecs
  if (old.kind !== 'task' || next.kind !== 'task') return false
  return old.attachments === next.attachments && holdsAddresses(old) === holdsAddresses(next)
}

export class AddressBook {
  readonly #pools = new Map<string, AddressPool>()
  /** addresses in unanswered proposals, by the allocator's work item (a service or an attachment) */
  readonly #reserved = new Map<string, Reservation[]>();

  /**
   * Rebuilds the address book from the store, and yields undefined where the caller may pause. The caller must pass events that occur
   * during a pause to `observe`.
   */
  *build(view: StoreView): Iterable<undefined> {
    this.#pools.clear()
    this.#reserved.clear()
    for (const { id } of view.list('network')) {
      const { index } = view
      for (const [at, listed] of [...view.servicesUsingNetwork(id), ...view.tasksUsingNetwork(id)].entries()) {
        // The object may have changed during a pause.
        const object = view.index === index ? listed : view.get(listed.kind, listed.id)
        if (object) this.#load(object, id, view)
        if (at % 100 === 99) yield undefined
      }
      yield undefined
    }
  }

  /** @returns ids of the networks in which an address has become free */
  observe(event: StoreEvent, view: StoreView): readonly string[] {
    const { old, new: next } = event
    if (event.objectKind === 'network') {
      if (!next) this.#pools.delete(event.id)
      return []
    }
    if (event.objectKind !== 'task' && event.objectKind !== 'service') return []
    if (old && next && isSame(old, next)) return []
    const freed = holdings(old).filter(({ networkId, address }) => this.#pools.get(networkId)?.free(address, event.id))
    this.#put(next, view)
    const kept = new Set(holdings(next).map(({ address }) => address))
    return freed.filter(({ address }) => !kept.has(address)).map(({ networkId }) => networkId)
  }

  /**
   * Takes one address of each address family of the network and returns them as CIDR texts; undefined if one is not available. The
   * addresses stay reserved for `owner` until `settle` is called with `key`.
   * @param key the allocator's work item (a service or an attachment) whose proposals will contain the addresses
   * @param requested addresses to take, instead of any free ones
   * @param kept addresses that the owner already has; the owner gets no new address of their families
   */
  take(
    view: StoreView,
    networkId: string,
    region: Region,
    key: string,
    owner: Pick<StoreObject, 'kind' | 'id'>,
    requested: readonly string[] = [],
    kept: readonly string[] = [],
  ) {
    const addresses = this.#pool(view, networkId)?.take(owner.id, region, requested, kept)
    if (!addresses || (owner.kind !== 'task' && owner.kind !== 'service')) return undefined
    const list = this.#reserved.get(key) ?? []
    for (const address of addresses) {
      if (!kept.includes(address)) list.push({ networkId, address, kind: owner.kind, owner: owner.id })
    }
    this.#reserved.set(key, list)
    return addresses
  }

  /**
   * Releases the addresses that `take` has reserved for this owner, because the allocator will not propose them after
   * all.
   */
  giveBack(key: string, owner: string): void {
    const list = this.#reserved.get(key) ?? []
    for (const one of list) if (one.owner === owner) this.#pools.get(one.networkId)?.free(one.address, owner)
    const rest = list.filter((one) => one.owner !== owner)
    if (rest.length > 0) this.#reserved.set(key, rest)
    else this.#reserved.delete(key)
  }

  /**
   * Call this when the key's proposals are answered: reserved addresses that were not written become free again.
   * @returns ids of the networks in which addresses became free
   */
  settle(key: string, view: StoreView): readonly string[] {
    const freed: string[] = []
    for (const { kind, owner, networkId, address } of this.#reserved.get(key) ?? []) {
      const held = holdings(view.get(kind, owner)).some((one) => one.networkId === networkId && one.address === address)
      if (!held && this.#pools.get(networkId)?.free(address, owner)) freed.push(networkId)
    }
    this.#reserved.delete(key)
    return freed
  }

  /** How many addresses are in use in each subnet of the networks from which an address was ever requested. */
  *use(): Iterable<AddressUse & { readonly networkId: string }> {
    for (const [networkId, pool] of this.#pools) for (const use of pool.use()) yield { networkId, ...use }
  }

  /** Tells users how many addresses of the network are in use. */
  describe(view: StoreView, networkId: string, region: Region): string {
    return this.#pool(view, networkId)?.describe(region) ?? ''
  }

  #load(object: StoreObject, onlyNetworkId: string, view: StoreView): void {
    const owner = object.kind !== 'task' || holdsAddresses(object) ? object.id : undefined
    for (const { networkId, address } of recordedAddresses(object))
      if (networkId === onlyNetworkId) this.#pool(view, networkId)?.load(address, owner, object.meta.createdAt)
  }

  #put(object: StoreObject | undefined, view: StoreView): void {
    for (const { networkId, address } of holdings(object)) {
      this.#pool(view, networkId)?.put(address, object?.id ?? '')
    }
  }

  #pool(view: StoreView, networkId: string): AddressPool | undefined {
    const known = this.#pools.get(networkId)
    if (known) return known
    const network = view.get('network', networkId)
    if (!network?.allocated) return undefined
    const made = new AddressPool(network)
    this.#pools.set(networkId, made)
    return made
  }
}
