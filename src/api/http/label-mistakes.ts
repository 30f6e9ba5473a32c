// Labels that are valid, but probably do not mean what their author thinks.

import { editDistance } from '../../lib/edit-distance.ts'
import { HTTP_LABEL } from '../settings/routes.ts'
import { TOPICS } from '../settings/table.ts'
import type { Labels, ServiceSpec } from '../spec.ts'
import { type Route, routeUrl } from './route.ts'
import { guardingLabel } from './traefik-labels.ts'
import type { Middleware } from './traefik-middlewares.ts'

const MAX_TYPOS = 8
/** What users write before an option, and how many more slips still count. Other labels of ours are near the short ones. */
const PREFIXES: readonly (readonly [string, number])[] = [
  [HTTP_LABEL, 2],
  ['swarmctl.http', 1],
  ['io.swarmctl', 1],
  ['swarmctl', 0],
]
const OPTION_NAMES = TOPICS.routes.slice(1).map(({ label }) => label.slice(HTTP_LABEL.length + 1))
const SPELLINGS = OPTION_NAMES.flatMap((option) =>
  PREFIXES.map(([prefix, slips]) => ({ option, slips, letters: lettersOf(prefix + option.replace('.NAME', '')) })),
)

/** For a service with routes: the labels that the proxy does not read, although they look as if it should. */
export function unreadLabels(
  labels: Labels | undefined = {},
  shared: (name: string) => Middleware | undefined,
): readonly string[] {
  const guard = labels[HTTP_LABEL] !== undefined && guardingLabel(labels, shared)
  const typos = Object.keys(labels).flatMap((label) => {
    const meant = meantLabel(label)
    return meant ? [`label ${label} has no effect: did you mean ${meant}?`] : []
  })
  const lost = `label ${guard} may restrict access, but has no effect beside ${HTTP_LABEL}: remove one of the two, and use ${HTTP_LABEL}.allow, basic-auth or forward-auth with our label`
  return [...(guard ? [lost] : []), ...typos.slice(0, MAX_TYPOS)]
}

function meantLabel(label: string): string | undefined {
  const [, first = '', rest] = /^([^.]{5,9})(\.http\.(?:routers|middlewares|services)\..*)$/.exec(label) ?? []
  if (rest) return [1, 2].includes(editDistance(first.toLowerCase(), 'traefik')) ? `traefik${rest}` : undefined
  const [, start = label, header = 'NAME'] = /^(.*-header)\.(.*)$/.exec(label) ?? []
  const letters = lettersOf(start)
  if (label === HTTP_LABEL || !/swa|ctl/.test(letters)) return undefined
  const labelOf = (option: string): string => `${HTTP_LABEL}.${option.replace('NAME', () => header)}`
  if (OPTION_NAMES.some((option) => labelOf(option).toLowerCase() === label.toLowerCase())) return undefined
  const [nearest] = SPELLINGS.filter((one) => Math.abs(one.letters.length - letters.length) <= one.slips)
    .map((one) => ({ ...one, distance: editDistance(letters, one.letters) }))
    .filter(({ distance, slips }) => distance <= slips)
    .sort((a, b) => a.distance - b.distance)
  return nearest && labelOf(nearest.option)
}

function lettersOf(text: string): string {
  return text.toLowerCase().replace(/[^a-z]/g, '')
}

/** The proxy reads the labels of a service, and a stack file gives those under `labels:` to its containers. */
export function misplacedLabels({ Labels = {}, TaskTemplate }: ServiceSpec, readsTraefik: boolean): readonly string[] {
  const isOurs = (label: string): boolean => `${label.toLowerCase()}.`.startsWith(`${HTTP_LABEL}.`)
  const [first, ...more] = Object.keys(TaskTemplate?.ContainerSpec?.Labels ?? {})
    .filter((label) => (isOurs(label) || (readsTraefik && /^traefik\./i.test(label))) && !Object.hasOwn(Labels, label))
    .sort()
  if (first === undefined) return []
  const which = more.length > 0 ? `${first} and ${more.length} more are labels` : `${first} is a label`
  return [`${which} of the containers, which the proxy does not read: use deploy.labels in a stack file, or --label`]
}

/** @param ports those that the container is known to have */
export function portMistakes(route: Route, ports: readonly number[]): readonly string[] {
  const { port, options } = route
  const taken = `${routeUrl(route)} leads to port ${port} of the container`
  if (port === 443 && options.protocol !== 'https' && !options.proxyProtocol)
    return [
      `${taken}, in plain HTTP: the port in a route is the container's, so remove it, or set ${HTTP_LABEL}.protocol=https if the container speaks HTTPS`,
    ]
  // Only our own labels write a port into a URL, and only they match folders.
  if (port === 80 && route.match === 'folder' && ports.length > 0 && !ports.includes(80))
    return [
      `${taken}, but its known ports are ${ports.join(', ')}: the port in a route is the container's, not the proxy's`,
    ]
  if (port === 80 && options.protocol === 'https') return [`${taken}, in HTTPS: that port usually speaks plain HTTP`]
  return []
}
