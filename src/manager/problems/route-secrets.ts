// Routes that cannot use their secret or config, or only an older version of it.

import { kindOf } from '../../api/http/route-uses.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { routeFaults } from '../http/route-faults.ts'
import { routeTable } from '../http/route-table.ts'
import { storedObject, wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { hasZeroReplicas } from '../tasks/service-settings.ts'
import { command, ofService } from './problem.ts'

export function routeSecretProblems(view: StoreView): readonly ProblemJson[] {
  const whole = wholeView(view)
  const active = [...routeTable(whole).values()].flatMap(({ entries }) => entries.filter(({ isActive }) => isActive))
  return [...groupBy(active, ({ service }) => service.id)].flatMap(([id, entries]) => {
    const service = view.get('service', id)
    // A service that is scaled to 0 is not reported, because its user knows that it does not answer.
    if (!service || service.stopped || hasZeroReplicas(service.spec)) return []
    const routes = entries.map(({ route }) => route)
    return routeFaults(whole, storedObject(view, service).spec, routes).map(({ use, isBroken, effect, cause }) => ({
      ...ofService(view, service, {
        Kind: 'route-secret',
        Severity: isBroken && use.option !== 'maintenance-page' ? 'critical' : 'warning',
        Summary: effect,
        Cause: cause,
        Advice: `Correct the file of the ${kindOf(use)} ${use.name} and deploy again, or name another ${kindOf(use)} in the route's label.`,
        Command: command('route', 'inspect', use.host),
        Since: '',
      }),
      Key: `route/${service.spec.Name}/${use.option}`,
    }))
  })
}
