// The flags of `cluster create` that choose where the subnets of overlay networks come from. They mean what they do in `swarm init`.

import { DEFAULT_ADDRESS_POOL, DEFAULT_SUBNET_SIZE } from '../../../../api/validation/defaults.ts'
import { validateAddressPools } from '../../../../api/validation/object-checks.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { formatCidr, parseCidr } from '../../../../lib/ip/cidr.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type Flag, type Flags, uint32Type } from '../../../line/flags.ts'
import { addressPoolsOf, addressPoolType } from '../../swarm/flags.ts'

/** The fields of `POST /swarm/init`, and of the cluster in `GET /info`. An absent field has its default. */
export interface AddressPool {
  readonly DefaultAddrPool?: readonly string[] | null | undefined
  readonly SubnetSize?: number | undefined
}

export const addressPoolFlags: readonly Flag[] = [
  {
    name: 'default-addr-pool',
    type: addressPoolType,
    help: 'The range from which overlay networks get their subnets, in CIDR format',
    shownDefault: DEFAULT_ADDRESS_POOL,
  },
  {
    name: 'default-addr-pool-mask-length',
    type: uint32Type,
    help: 'The prefix length of those subnets',
    shownDefault: `${DEFAULT_SUBNET_SIZE}`,
  },
]

/** @throws {CliError} for what the first manager would refuse after its installation */
export function askedPool(flags: Flags): AddressPool {
  const pools = addressPoolsOf(flags)
  const size = flags.uint('default-addr-pool-mask-length')
  try {
    validateAddressPools(pools, size ?? 0)
  } catch (error) {
    throw error instanceof CodedError ? new CliError(error.message) : error
  }
  return { ...(pools.length > 0 && { DefaultAddrPool: pools }), ...(size ? { SubnetSize: size } : {}) }
}

/** Refuses flags that differ from an existing cluster's pool. That cannot change, so they would have no effect. */
export function checkPool(asked: AddressPool, existing: AddressPool): readonly string[] {
  const ranges = ({ DefaultAddrPool: pools }: AddressPool): string =>
    (pools ?? [DEFAULT_ADDRESS_POOL])
      .flatMap((pool) => parseCidr(pool) ?? [])
      .map(formatCidr)
      .join(',')
  const size = ({ SubnetSize }: AddressPool): number => SubnetSize ?? DEFAULT_SUBNET_SIZE
  const wanted = { ...existing, ...asked }
  if (ranges(wanted) === ranges(existing) && size(wanted) === size(existing)) return []
  return [
    `the cluster exists with --default-addr-pool ${ranges(existing)} and --default-addr-pool-mask-length ${size(existing)}, which cannot change. Leave these flags out, and give a network its own --subnet where needed`,
  ]
}
