// GET /networks and /networks/{id} for a restricted caller: only the cluster networks that the caller may see, none of the engine's.

import { isNodeLocal } from '../../../../api/networks/node-local-network.ts'
import { sees } from '../../../../api/rbac/rights.ts'
import { STACK_LABEL } from '../../../../api/stacks/stack-plan.ts'
import { tryJson } from '../../../../lib/encoding/try-json.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { parseFilters } from '../../../../manager/control/filters.ts'
import { networkDetails } from '../../../../manager/control/networks/network-details.ts'
import { networkStatus } from '../../../../manager/control/networks/network-status.ts'
import { listNetworks, NETWORK_FILTERS } from '../../../../manager/control/networks/networks.ts'
import { wholeView } from '../../../../manager/rbac/scoped-view.ts'
import { encodeNetwork, encodeNetworkSummary } from '../../../../manager/render/render.ts'
import { findOptional } from '../../../../manager/store/lookup.ts'
import { asObject } from '../../../engine/engine-json.ts'
import { booleanParameter, type Call, parameter, sendJson, sendList } from '../../http/call.ts'
import { requireManager } from '../../node-state.ts'
import type { ServerContext } from '../../server-context.ts'
import { managerState } from './network-lookup.ts'

const PREDEFINED_DRIVERS: ReadonlyMap<string, string> = new Map([
  ['host', 'host'],
  ['none', 'null'],
  ['bridge', 'bridge'],
])

export async function listScopedNetworks(server: ServerContext, call: Call): Promise<void> {
  const filters = parseFilters(parameter(call, 'filters'), NETWORK_FILTERS)
  const { view } = (await managerState(server, call)) ?? requireManager(call.state())
  await sendList(
    call,
    server.clock,
    listNetworks(view, filters).map(call.version < 52 ? encodeNetwork : encodeNetworkSummary),
  )
}

export async function inspectScopedNetwork(server: ServerContext, call: Call): Promise<void> {
  const { view } = (await managerState(server, call)) ?? requireManager(call.state())
  const { id } = call
  const scope = parameter(call, 'scope')
  const network = scope === 'local' ? undefined : findOptional(view, 'network', id)
  if (network) {
    const isOverlay = !isNodeLocal(network)
    // `Status` has the number of free addresses, which depends on the tasks of all stacks. So only callers with rights to the network's own
    // stack see it.
    const hasStatus = isOverlay && call.version >= 52 && sees(call.rights, network.spec.Labels?.[STACK_LABEL])
    sendJson(call, 200, {
      ...asObject(tryJson(encodeNetwork(network))),
      ...(isOverlay && networkDetails(view, network, booleanParameter(call, 'verbose'))),
      ...(hasStatus && { Status: networkStatus(wholeView(view), network) }),
    })
    return
  }
  // For `--network host`, clients look up the network before they send the service. The lookup succeeds, so that the user gets the rbac
  // error about the service instead of "not found".
  const Driver = scope === 'swarm' ? PREDEFINED_DRIVERS.get(id) : undefined
  if (!Driver) throw new CodedError('NO_SUCH_OBJECT', `network ${id} not found`)
  sendJson(call, 200, { Name: id, Id: id, Scope: 'swarm', Driver, Containers: {} })
}
