// External services whose host a node refuses, because its address leads into a node or a network.

import { EXTERNAL_REFUSED } from '../../api/networks/data-plane.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { hostReports } from '../diagnosis/host-reports.ts'
import type { StoreView } from '../store/types.ts'
import { command, ofService } from './problem.ts'

/** The reported cause for each service, by its id. */
export function refusedHosts(view: StoreView): ReadonlyMap<string, string> {
  return hostReports(view, EXTERNAL_REFUSED)
}

export function refusedHostProblems(view: StoreView): readonly ProblemJson[] {
  return [...refusedHosts(view)].flatMap(([id, Cause]) => {
    const service = view.get('service', id)
    if (!service) return []
    const { Name = '' } = service.spec
    const problem = ofService(view, service, {
      Kind: 'external-refused',
      Severity: 'critical',
      Summary: `${Name} stands for a host whose address is refused`,
      Cause,
      Advice: `Correct the host's DNS record, the label ${SERVICE.external.label} or the route's port, or give the network another subnet.`,
      Command: command('why', Name),
      Since: '',
    })
    return { ...problem, Key: `external/${Name}` }
  })
}
