// Describes a host's HTTPS certificate for users: its issuer, its dates and its problems.

import type { CertificateJson } from '../../api/http/route-json.ts'
import { validityOf } from '../../lib/net/x509-node.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { StoreView } from '../store/types.ts'
import { acmeObjectProblems } from './acme-client.ts'
import { orderPlan } from './order-plan.ts'
import type { HostRoutes } from './route-table.ts'
import { HOST_PREFIX } from './web-certificates.ts'

const EXPIRY_WARNING_MS = 21 * 24 * 3_600_000
/** ACME clients renew when a third of the life is left, or earlier. A warning before that would come in every cycle. */
const EXPIRY_WARNING_SHARE = 1 / 4

export interface CertificateState {
  readonly json: CertificateJson
  readonly problems: readonly string[]
}

export function certificateState(
  view: StoreView,
  host: string,
  routes: HostRoutes,
  nowMs: number,
): CertificateState | undefined {
  const source = routes.certificate
  if (typeof source === 'object') {
    const json = { Issuer: `secret ${source.name}`, Expires: timeText(source.expiresMs), Failures: 0 }
    const { fromMs, untilMs } = validityOf(source.leaf)
    const isOld = untilMs - nowMs < Math.min(EXPIRY_WARNING_MS, (untilMs - fromMs) * EXPIRY_WARNING_SHARE)
    return { json, problems: isOld ? [`the certificate in ${json.Issuer} is valid only until ${json.Expires}`] : [] }
  }
  const stored = view.get('certificate', `${HOST_PREFIX}${host}`)
  if (!stored) return undefined
  const { issuer, expiresMs, renewMs } = stored
  const plan = orderPlan(view.cluster()?.spec, routes, stored)
  const Due = (plan?.dueMs ?? renewMs) <= nowMs
  const Renews = timeText(Math.max(nowMs, plan?.attemptMs ?? renewMs))
  const json = { Issuer: issuer || 'cluster', Expires: timeText(expiresMs), Renews, ...(Due && { Due }), Failures: 0 }
  const lacking = plan ? acmeObjectProblems(view, plan.settings) : []
  if (!plan || !Due) return { json, problems: lacking }
  const { failure, settings } = plan
  const problem = failure
    ? `could not obtain a certificate for ${host} (attempt ${failure.count}, next at ${Renews}): ${failure.message}`
    : `${host} waits for a certificate from ${settings.directory}`
  return { json: { ...json, Failures: failure?.count ?? 0 }, problems: [...lacking, problem] }
}

function timeText(wallMs: number): string {
  return formatTime(wallMs).replace(/\.\d+/, '')
}
