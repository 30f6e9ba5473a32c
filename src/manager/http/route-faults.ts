// Finds the routes that cannot use the newest version of their secret or config. Deployments refuse such a version, but one may be stored
// from before that check.

import { isWellFormed, kindOf, type RouteUse, usesOf } from '../../api/http/route-uses.ts'
import type { Route } from '../../api/routes/route.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import { someOf } from '../../lib/text/some-of.ts'
import type { StoreView } from '../store/types.ts'
import { chooseVersion } from './route-objects.ts'

export interface RouteFault {
  readonly use: RouteUse
  /** false if an older version serves */
  readonly isBroken: boolean
  /** what visitors get: "shop.test answers 503" */
  readonly effect: string
  readonly cause: string
}

const MAX_NAMED = 3

/** One fault for each option of the service. An external ACME account is left out, because only a new registration needs it. */
export function routeFaults(view: StoreView, spec: ServiceSpec, routes: readonly Route[]): readonly RouteFault[] {
  const faulty = routes
    .flatMap(usesOf)
    .filter(({ option }) => option !== 'acme.eab')
    .flatMap((use) => {
      const { newest, used, fault } = chooseVersion(view, spec, use)
      // After a rollback to an earlier host, the earlier certificate is the right one.
      const isForOtherHosts = used && newest && isWellFormed(use, newest.spec)
      return fault && !isForOtherHosts ? [{ use, used, fault }] : []
    })
  return [...groupBy(faulty, ({ use }) => use.option).values()].map((all): RouteFault => {
    const { use, used, fault } = all.find((one) => !one.used) ?? all[0]!
    const hosts = [...new Set(all.flatMap((one) => (one.used === used ? one.use.host : [])))]
    const verb = (singular: string, plural: string): string => (hosts.length === 1 ? singular : plural)
    const outcome = used
      ? `still ${verb('uses', 'use')} the older ${kindOf(use)} ${used.spec.Name}`
      : use.option === 'certificate'
        ? `${verb('lacks its', 'lack their')} own certificate`
        : `${verb('answers', 'answer')} 503${use.option === 'maintenance-page' ? ' without the maintenance page' : ''}`
    return { use, isBroken: !used, effect: `${someOf(hosts, MAX_NAMED)} ${outcome}`, cause: fault }
  })
}
