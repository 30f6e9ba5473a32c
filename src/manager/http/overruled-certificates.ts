// A host has only one certificate, so one service's labels decide for all services on that host. This file finds the services whose
// certificate labels are ignored for that reason.

import type { StoreView } from '../store/types.ts'
import { clusterDirectory } from './acme-settings.ts'
import { type HostRoutes, type RouteEntry, routeTable } from './route-table.ts'

export interface Overruled {
  readonly winner: RouteEntry
  readonly loser: RouteEntry
  readonly text: string
}

const MAX_WARNINGS = 8

/**
 * Finds the routes of one host that do not get the certificate they ask for. The `winner` is the route whose labels choose the host's
 * certificate. A route that asks for no specific certificate is reported only if its priority is below the winner's. If its priority is
 * higher, the winner has the shorter path and counts as the host's owner.
 */
export function overruledCertificates(view: StoreView, { entries, certificate }: HostRoutes): readonly Overruled[] {
  const secure = entries.filter(({ route, isActive }) => isActive && route.scheme === 'https')
  const isGiven = typeof certificate === 'object'
  const winner = secure.find(({ given, route: { options } }) =>
    isGiven ? given : options.acme === false || options.certificate,
  )
  if (!winner) return []
  const source = isGiven ? `the certificate in secret ${certificate.name} of` : "the cluster's certificate because of"
  const served = `all of ${winner.route.host} has ${source} service ${winner.service.spec.Name}`
  const hasAcme = clusterDirectory(view.cluster()?.spec) !== undefined
  const lossOf = ({ service, route, given }: RouteEntry): string | undefined => {
    const who = `service ${service.spec.Name}`
    const { acme, certificate: named } = route.options
    if (given) return given.name === winner.given?.name ? undefined : `so secret ${given.name} of ${who} is ignored`
    if (named || (acme === false && !isGiven)) return undefined
    if (typeof acme === 'string') return `so the ACME server of ${who} is ignored`
    return route.priority < winner.route.priority && (isGiven || hasAcme) ? `also ${who}, which names none` : undefined
  }
  return secure.flatMap((loser) => {
    const loss = loser.service !== winner.service && lossOf(loser)
    return loss ? [{ winner, loser, text: `${served}, ${loss}` }] : []
  })
}

/** Warnings about certificate conflicts that the service wins or loses. The service must already be in the store. */
export function certificateWarnings(view: StoreView, serviceId: string): readonly string[] {
  if (view.get('service', serviceId)?.httpRole !== 'backend') return []
  const isOwn = ({ service }: RouteEntry): boolean => service.id === serviceId
  const texts = [...routeTable(view).values()]
    .filter(({ entries }) => entries.some(isOwn))
    .flatMap((routes) => overruledCertificates(view, routes))
    .flatMap(({ winner, loser, text }) => (isOwn(winner) || isOwn(loser) ? [text] : []))
  return [...new Set(texts)].slice(0, MAX_WARNINGS)
}
