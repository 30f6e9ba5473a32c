// `swarmctl route renew`: marks a host's certificate as due for renewal. The leader's loops then replace it.

import { hostOf, orElse } from '../../../api/routes/route-values.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import { CodedError } from '../../../lib/errors.ts'
import { orderPlan } from '../../http/order-plan.ts'
import { proxyObstacle } from '../../http/proxy-service.ts'
import { routeTable } from '../../http/route-table.ts'
import { HOST_PREFIX } from '../../http/web-certificates.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import type { ControlContext } from '../context.ts'

/**
 * Marks the certificate as due, and ends the back-off after a failed order. Returns the normalized host name.
 * @throws {CodedError} INVALID_ARGUMENT, NO_SUCH_OBJECT
 */
export async function renewCertificate(
  context: Pick<ControlContext, 'view' | 'proposer'>,
  text: string,
): Promise<string> {
  const host = orElse(() => hostOf(text), refuse)
  await proposeCurrent(context, (view) => {
    const routes = routeTable(view).get(host)
    const stored = view.get('certificate', `${HOST_PREFIX}${host}`)
    if (typeof routes?.certificate === 'object')
      refuse(`the certificate of ${host} is in the secret ${routes.certificate.name}: give the service a new secret`)
    if (!routes || routes.certificate === 'none' || !stored)
      throw new CodedError('NO_SUCH_OBJECT', `no https route has the host ${host}`)
    const plan = orderPlan(view.cluster()?.spec, routes, stored)
    const obstacle = plan && !plan.settings.dnsHook && proxyObstacle(view)
    if (obstacle) refuse(`nothing would answer the challenge for ${host}: ${obstacle}`)
    // If the host has only the cluster's placeholder certificate, an ACME order is already due, so `renewMs` stays and the placeholder is
    // kept.
    const renewMs = plan && stored.issuer === '' ? stored.renewMs : 0
    return [
      { kind: 'update', object: { ...stored, renewMs, failure: undefined }, expectedVersion: stored.meta.version },
    ]
  })
  return host
}

function refuse(message: string): never {
  throw invalidArgument(message)
}
