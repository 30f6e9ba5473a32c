// Docker's remote IPAM driver. The managers allocate addresses and swarmd passes them to the engine, so this driver
// accepts every address that the engine requests. It allocates addresses itself only on the node's egress network.

import { CodedError } from '../../lib/errors.ts'
import { type Cidr, containsAddress, formatAddress, formatCidr, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'
import { EGRESS_NETWORK_ID } from '../records/desired-state.ts'
import { NETWORK_ID_KEY } from '../records/driver-options.ts'
import type { EngineState } from './engine-state.ts'
import { type Answer, type Method, record, text } from './network-driver.ts'

const GATEWAY_REQUEST = 'com.docker.network.gateway'
const LOCAL_SPACE = 'swarmctl_local'
const GLOBAL_SPACE = 'swarmctl_global'

export function ipamDriverMethods(engine: EngineState): Readonly<Record<string, Method>> {
  return {
    'IpamDriver.GetCapabilities': () => ({ RequiresMACAddress: false, RequiresRequestReplay: false }),
    'IpamDriver.GetDefaultAddressSpaces': () => ({
      LocalDefaultAddressSpace: LOCAL_SPACE,
      GlobalDefaultAddressSpace: GLOBAL_SPACE,
    }),
    'IpamDriver.RequestPool': (request) => requestPool(request),
    'IpamDriver.ReleasePool': () => ({}),
    'IpamDriver.RequestAddress': (request) => requestAddress(engine, request),
    'IpamDriver.ReleaseAddress': (request) => releaseAddress(engine, request),
  }
}

/** Accepts the requested subnet as an address pool. The pool's id contains its subnet, so that no pools have to be saved. */
function requestPool(request: Answer): Answer {
  const pool = text(request.Pool)
  if (!parseCidr(pool)) throw new CodedError('INVALID_POOL', 'the request has no subnet')
  const networkId = text(record(request.Options)[NETWORK_ID_KEY])
  return { PoolID: `${networkId}@${pool}`, Pool: pool, Data: {} }
}

async function requestAddress(engine: EngineState, request: Answer): Promise<Answer> {
  const subnet = poolOf(request)
  const requested = text(request.Address)
  const isGateway = text(record(request.Options).RequestAddressType) === GATEWAY_REQUEST
  if (requested) return answer(requested, subnet)
  if (isGateway) return answer(formatAddress({ family: subnet.family, value: subnet.base + 1n }), subnet)
  if (isEgress(request)) return answer(await allocateEgress(engine, subnet), subnet)
  throw new CodedError(
    'NO_ADDRESS',
    "the cluster allocates this network's addresses: create the container through swarmd's API, not the engine's. If the cluster runs this Compose project, use `swarmctl compose` instead",
  )
}

async function releaseAddress(engine: EngineState, request: Answer): Promise<Answer> {
  if (isEgress(request) && engine.egress.delete(text(request.Address))) await engine.save()
  return {}
}

/** Takes the next free address after the last allocated one, so that an address is not reused soon. */
async function allocateEgress(engine: EngineState, subnet: Cidr): Promise<string> {
  const first = subnet.base + 1n
  const count = 2n ** BigInt(32 - subnet.prefix) - 2n
  if (BigInt(engine.egress.size) >= count - 1n) {
    throw new CodedError('EGRESS_FULL', `no free address in ${formatCidr(subnet)} for containers on this node`)
  }
  const last = parseAddress([...engine.egress].at(-1) ?? '')
  let value = last && containsAddress(subnet, last) ? last.value : first
  for (;;) {
    value = first + ((value - first + 1n) % count)
    const address = formatAddress({ family: 4, value })
    if (value === first || engine.egress.has(address)) continue
    engine.egress.add(address)
    await engine.save()
    return address
  }
}

function isEgress(request: Answer): boolean {
  return text(request.PoolID).startsWith(`${EGRESS_NETWORK_ID}@`)
}

function poolOf(request: Answer): Cidr {
  const subnet = parseCidr(text(request.PoolID).split('@')[1] ?? '')
  if (!subnet) throw new CodedError('INVALID_POOL', `no pool has the id "${text(request.PoolID)}"`)
  return subnet
}

function answer(address: string, subnet: Cidr): Answer {
  return { Address: `${address}/${subnet.prefix}`, Data: {} }
}
