// Translates the labels of one Traefik service: how the proxy connects to the tasks.

import { STICKY_COOKIE } from '../api/http/route-labels.ts'
import type { Route, RouteOptions, Step } from '../api/routes/route.ts'
import { folderOf, hostOf, portOf, validName, wordOf } from '../api/routes/route-values.ts'
import type { Fields } from './traefik-middlewares.ts'
import { ifValid } from './traefik-options.ts'

export function traefikService(
  service: Fields,
): Pick<Route, 'port' | 'options'> & { readonly steps: readonly Step<never>[] } {
  const field = (key: string): string | undefined => service.get(`loadbalancer.${key}`) || undefined
  const [port, protocol] = [field('server.port'), field('server.scheme')]
  const isSticky = [...service].some(([key, value]) => key.startsWith('loadbalancer.sticky') && value !== 'false')
  const options: RouteOptions = {
    protocol: protocol && wordOf(protocol, 'http', 'h2c', 'https'),
    sticky: isSticky ? validName(field('sticky.cookie.name') ?? STICKY_COOKIE) : undefined,
    hidesHost: /^(false|f|0)$/i.test(field('passhostheader') ?? '') || undefined,
  }
  const attributes = cookieAttributes((key) => field(`sticky.cookie.${key}`))
  return {
    port: port === undefined ? undefined : portOf(port),
    options,
    steps: options.sticky && attributes ? [{ kind: 'cookie', name: options.sticky, attributes }] : [],
  }
}

/**
 * The attributes of the sticky cookie, as in a Set-Cookie header; undefined if the labels set none. An invalid attribute is left out, as a
 * browser would ignore it too.
 */
function cookieAttributes(option: (key: string) => string | undefined): string | undefined {
  if (!['path', 'domain', 'maxage', 'httponly', 'secure', 'samesite'].some(option)) return undefined
  const valid = (key: string, write: (text: string) => string): readonly string[] => {
    const text = option(key)
    return text ? (ifValid(() => [write(text)]) ?? []) : []
  }
  const isOn = (key: string): boolean => /^(true|t|1)$/i.test(option(key) ?? '')
  const seconds = Number(/^-?\d{1,15}$/.exec(option('maxage') ?? '')?.[0] ?? 0)
  return [
    valid('path', (text) => `Path=${folderOf(text) || '/'}`)[0] ?? 'Path=/',
    ...valid('domain', (text) => `Domain=${hostOf(text.replace(/^\./, ''))}`),
    ...(seconds === 0 ? [] : [`Max-Age=${Math.max(0, seconds)}`]),
    ...(isOn('httponly') ? ['HttpOnly'] : []),
    ...(isOn('secure') ? ['Secure'] : []),
    ...valid(
      'samesite',
      (text) => `SameSite=${wordOf(text, 'none', 'lax', 'strict').replace(/^./, (first) => first.toUpperCase())}`,
    ),
  ].join('; ')
}
