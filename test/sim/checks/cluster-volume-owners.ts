// Checks that only an admin gives a stack a volume whose name is not the stack's: by deploying it for writing, or by an exception.

import type { Service, Stack } from '../../../src/api/objects.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import type { StoreEvent } from '../../../src/manager/store/types.ts'
import type { SimulatedCluster } from '../cluster/simulated-cluster.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'

export const UNPREFIXED_VOLUMES = ['pg', 'files', 'mail']

export class VolumeOwnerWatch {
  readonly #cluster: SimulatedCluster
  /** `stack/volume` for each volume that an admin has ever declared in a stack, and mounted for writing */
  readonly #given = new Set<string>()

  constructor(cluster: SimulatedCluster) {
    this.#cluster = cluster
  }

  /** @param stacks the exceptions at the moment of the change, by stack */
  observe({ old, new: next }: StoreEvent, isRestricted: boolean, stacks: ReadonlyMap<string, Stack>): void {
    if (next?.kind === 'volume' && next.owner !== undefined && UNPREFIXED_VOLUMES.includes(next.spec.Name)) {
      if (!this.#given.has(`${next.owner}/${next.spec.Name}`)) violate(`${next.owner} owns ${next.spec.Name}`)
      this.#cluster.mark('rbac: a volume has an owner')
    }
    if (next?.kind !== 'service') return
    const [before, after] = [old?.kind === 'service' ? mountOf(old) : undefined, mountOf(next)]
    if (
      !after ||
      (before?.name === after.name && (before.isDeclared || !after.isDeclared) && (before.writes || !after.writes))
    )
      return
    const stack = next.spec.Labels?.[STACK_LABEL] ?? ''
    const key = `${stack}/${after.name}`
    if (!isRestricted) {
      if (after.isDeclared && after.writes) this.#given.add(key)
    } else if (stacks.get(stack)?.exceptions.volumes?.includes(after.name))
      this.#cluster.mark('rbac: a deployer mounts an allowed volume')
    else if (this.#given.has(key)) this.#cluster.mark('rbac: a deployer mounts a volume that an admin has deployed')
    else violate(`${next.spec.Name} mounts ${after.name}`)
  }
}

interface Mounted {
  readonly name: string
  readonly isDeclared: boolean
  readonly writes: boolean
}

function mountOf({ spec }: Service): Mounted | undefined {
  const { Source: name = '', VolumeOptions, ReadOnly } = spec.TaskTemplate?.ContainerSpec?.Mounts?.[0] ?? {}
  if (!UNPREFIXED_VOLUMES.includes(name)) return undefined
  return { name, isDeclared: VolumeOptions?.Labels !== undefined, writes: !ReadOnly }
}

function violate(what: string): never {
  throw new ClusterViolation('a user stays within his rights', `${what}, which no admin has given to that stack`)
}
