// Web certificates that are not being renewed, and user certificates that expire soon.

import type { ProblemJson } from '../../api/observe/problems.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { certificateState } from '../http/certificate-state.ts'
import { routeTable } from '../http/route-table.ts'
import { redactedText, wholeView } from '../rbac/scoped-view.ts'
import { redactedAcmeText } from '../rbac/shown-texts.ts'
import type { StoreView } from '../store/types.ts'
import { toSecond } from '../volumes/records/volume-texts.ts'
import { command } from './problem.ts'

const DAY_MS = 24 * 3_600_000
/** A certificate's problem is reported after this many failed ACME orders, which take about a minute. */
const FAILED_ORDERS = 3
const USER_WARNING_MS = 14 * DAY_MS
/** A user's certificate with a lifetime below this is meant to expire, so it causes no warning. */
const LASTING_USER_MS = 30 * DAY_MS

export function webCertificateProblems(view: StoreView, nowMs: number): readonly ProblemJson[] {
  const whole = wholeView(view)
  return [...routeTable(whole)].flatMap(([host, routes]) => {
    const state = certificateState(whole, host, routes, nowMs)
    if (!state || state.problems.length === 0) return []
    const { Issuer, Expires, Due, Failures, Renews } = state.json
    const leftMs = parseTime(Expires) - nowMs
    const [service] = routes.entries.flatMap((entry) => view.get('service', entry.service.id) ?? [])
    if (!service || (Due && Failures < FAILED_ORDERS && leftMs > 0)) return []
    const isOwn = Renews === undefined
    const hasNone = Issuer === 'cluster'
    const summary = leftMs <= 0 ? 'has expired' : isOwn ? 'ends soon' : hasNone ? 'was not issued' : 'is not renewed'
    return {
      Key: `host/${host}`,
      Object: { Type: 'host', ID: host, Name: host },
      Stack: service.spec.Labels?.[STACK_LABEL] ?? '',
      Kind: 'certificate',
      Severity: hasNone || leftMs < 3 * DAY_MS ? 'critical' : 'warning',
      Summary: `the certificate of ${host} ${summary}`,
      Cause: redactedText(view, state.problems.map(redactedAcmeText).join('; '), service),
      Advice: isOwn
        ? 'Give the route a secret with a new certificate.'
        : `Remove the cause, and order again with \`${command('route', 'renew', host)}\`.`,
      Command: command('route', 'inspect', host),
      Since: '',
    }
  })
}

export function userCertificateProblems(view: StoreView, nowMs: number): readonly ProblemJson[] {
  return view.list('user').flatMap(({ id, name, certificate, meta }) => {
    if (!certificate) return []
    const untilMs = parseTime(certificate.until)
    if (untilMs - nowMs > USER_WARNING_MS || untilMs - parseTime(meta.createdAt) < LASTING_USER_MS) return []
    return {
      Key: `user/${name}`,
      Object: { Type: 'user', ID: id, Name: name },
      Stack: '',
      Kind: 'certificate',
      Severity: 'warning',
      Summary: `the certificate of user ${name} ${untilMs > nowMs ? 'ends soon' : 'has expired'}`,
      Cause: `it is valid until ${toSecond(certificate.until)}`,
      Advice: `Hand out a new context, or end the access with \`${command('context', 'revoke', name)}\`.`,
      Command: command('context', 'export', '--renew', name),
      Since: '',
    }
  })
}
