// Labels that are valid, but probably do not mean what their author thinks.

import { type Route, routeUrl } from '../api/routes/route.ts'
import { HTTP_LABEL } from '../api/settings/routes.ts'
import { isRouteOption, settingOf } from '../api/settings/table.ts'
import { ROUTES_ARE_OPEN, routeLabelWarnings } from '../api/settings/warnings.ts'
import type { Labels, ServiceSpec } from '../api/spec.ts'
import { printable } from '../lib/text/escape-units.ts'
import { suggestions } from '../lib/text/suggest.ts'
import { guardingLabel } from './traefik-labels.ts'
import type { Middleware } from './traefik-middlewares.ts'

const MAX_TYPOS = 8

/** For a service with routes: the labels that the proxy does not read, although they look as if it should. */
export function unreadLabels(
  labels: Labels | undefined = {},
  shared: (name: string) => Middleware | undefined,
): readonly string[] {
  const guard = labels[HTTP_LABEL] !== undefined && guardingLabel(labels, shared)
  const typos = [...routeLabelWarnings(labels), ...Object.keys(labels).flatMap(traefikTypo)]
  const lost = `label ${guard} may restrict access, but has no effect beside ${HTTP_LABEL}: remove one of the two, and use ${HTTP_LABEL}.allow, basic-auth or forward-auth with our label`
  return [...(guard ? [lost] : []), ...typos.slice(0, MAX_TYPOS)].map(printable)
}

function traefikTypo(label: string): readonly string[] {
  const [, first = '', rest] = /^([^.]{5,9})(\.http\.(?:routers|middlewares|services)\..*)$/.exec(label) ?? []
  if (!rest || first.toLowerCase() === 'traefik' || suggestions(first, ['traefik']).length === 0) return []
  const open = /^\.http\.routers\..*\.middlewares$/.test(rest) ? ' If it names a guard, the routes are open' : ''
  return [`label ${label} has no effect: did you mean traefik${rest}?${open}`]
}

/**
 * Warns about route labels that are set on the containers. The proxy reads only service labels, but `labels:` in a stack file sets
 * container labels.
 */
export function misplacedLabels({ Labels = {}, TaskTemplate }: ServiceSpec, readsTraefik: boolean): readonly string[] {
  const isOurs = (label: string): boolean => isRouteOption(`${label}.`)
  const misplaced = Object.keys(TaskTemplate?.ContainerSpec?.Labels ?? {})
    .filter((label) => (isOurs(label) || (readsTraefik && /^traefik\./i.test(label))) && !Object.hasOwn(Labels, label))
    .sort()
  const [first, ...more] = misplaced
  if (first === undefined) return []
  const which = more.length > 0 ? `${first} and ${more.length} more are labels` : `${first} is a label`
  const text = `${printable(which)} of the containers, which the proxy does not read: use deploy.labels in a stack file, or --label`
  const isOpen = Labels[HTTP_LABEL] !== undefined && misplaced.some((label) => settingOf('service', label)?.guards)
  return [isOpen ? `${text}. ${ROUTES_ARE_OPEN}` : text]
}

/**
 * Warns if the route's port looks like the proxy's port instead of the container's, or does not fit the protocol.
 * @param ports the ports that the container is known to have
 * @param external the host outside the cluster that takes the container's place
 */
export function portMistakes(route: Route, ports: readonly number[], external?: string): readonly string[] {
  const { port, options } = route
  const server = external ? 'the outside host' : 'the container'
  const taken = `${routeUrl(route)} leads to port ${port} of ${server}`
  if (port === 443 && options.protocol !== 'https' && !options.proxyProtocol)
    return [
      `${taken}, in plain HTTP: the port in a route is ${server}'s, so remove it, or set ${HTTP_LABEL}.protocol=https if ${server} speaks HTTPS`,
    ]
  // Only routes from `io.swarmctl` labels match by `folder`, and only those labels write a port into a URL.
  if (port === 80 && route.match === 'folder' && ports.length > 0 && !ports.includes(80))
    return [
      `${taken}, but its known ports are ${ports.join(', ')}: the port in a route is the container's, not the proxy's`,
    ]
  if (port === 80 && options.protocol === 'https') return [`${taken}, in HTTPS: that port usually speaks plain HTTP`]
  return []
}
