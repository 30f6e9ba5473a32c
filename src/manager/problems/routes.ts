// Services whose routes keep answering with 5xx or hang, whatever their tasks report.

import { CLIENT_LEFT } from '../../api/http/access-log.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { countText } from '../../lib/text/count-text.ts'
import { routeErrors, routeErrorsText } from '../http/route-errors.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { command, ofService } from './problem.ts'

const ADVICE: Readonly<Record<number, string>> = {
  [CLIENT_LEFT]: 'Check what its tasks wait for, such as a database, and that the nodes reach each other.',
  502: 'Check that its tasks listen on the port of the route, on all addresses, and that the nodes reach each other.',
  503: 'Check that its tasks, and the server of its forward auth if it has one, take requests.',
  504: 'Check why its tasks answer so late, and that the nodes reach each other.',
}

export function routeProblems(view: StoreView): readonly ProblemJson[] {
  return [...routeErrors(wholeView(view))].flatMap(([name, [worst, ...others]]) => {
    const service = view.byName('service', name)
    // A user who scales a service to 0 knows that it does not answer.
    if (!worst || !service?.httpRole || service.spec.Mode?.Replicated?.Replicas === 0) return []
    const { Status, Since } = worst.json
    const hangs = Status === CLIENT_LEFT
    return ofService(view, service, {
      Kind: 'route-failing',
      Severity: 'critical',
      Summary: `${name} ${hangs ? 'does not answer' : `keeps answering with ${Status}`}${others.length > 0 ? ` on ${countText(others.length + 1, 'route')}` : ''}`,
      Cause: routeErrorsText(worst),
      Advice:
        ADVICE[Status] ?? `Read what its tasks print, with \`${command('service', 'logs', '--tail', '20', name)}\`.`,
      Command: command('route', 'logs', '--status', hangs ? String(Status) : '5xx', '--tail', '20', name),
      Since,
    })
  })
}
