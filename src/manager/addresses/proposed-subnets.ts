// The subnets of new networks whose proposals are unanswered. Without them, requests that arrive together would all choose the same free
// subnet, and the store would accept only one of them in each round.

import { subnetsOf } from '../../api/object-facts.ts'
import type { Network } from '../../api/objects.ts'
import { CidrTree, type ReadonlyCidrTree } from '../../lib/ip/cidr-tree.ts'
import type { StoreView } from '../store/types.ts'

const OF_STORE = new WeakMap<StoreView, ProposedSubnets>()

export class ProposedSubnets {
  readonly #tree = new CidrTree<Network>()

  /** Returns the store's instance, which all requests on this manager share. */
  static of(store: StoreView): ProposedSubnets {
    const proposed = OF_STORE.get(store) ?? new ProposedSubnets()
    OF_STORE.set(store, proposed)
    return proposed
  }

  get tree(): ReadonlyCidrTree<Network> {
    return this.#tree
  }

  /** Reserves the network's subnets. Call the returned function to release them when the proposal is answered. */
  reserve(network: Network): () => void {
    const subnets = subnetsOf(network)
    for (const cidr of subnets) this.#tree.add(cidr, network)
    return () => {
      for (const cidr of subnets) this.#tree.delete(cidr, network)
    }
  }
}
