// Translates Traefik's access control middlewares.

import { headerNameOf, headerNamesOf, peerUrlOf, realmOf, urlTemplateOf } from '../api/routes/header-values.ts'
import type { RouteStep } from '../api/routes/route.ts'
import { itemsOf, nameOf, numberOf, orElse, rangesOf, usersOf } from '../api/routes/route-values.ts'
import { ValueError } from '../lib/go-text/strconv.ts'
import type { TraefikOptions } from './traefik-options.ts'

const WEAK_USER = /^[\w.@+-]{1,128}:(?:\$(?:apr)?1\$[^$\s]{1,8}\$[./A-Za-z0-9]{22}|\{SHA\}[+/A-Za-z0-9]{27}=)$/

export function basicAuthStep(options: TraefikOptions): RouteStep {
  if (options.unread.includes('basicauth.usersfile') && !options.unread.includes('basicauth.users'))
    throw new ValueError('the proxy cannot read basicauth.usersfile: list the users in basicauth.users')
  // If a user is listed twice, the last line wins.
  const lines = [...new Map(options.required('users', itemsOf).map((line) => [line.split(':')[0], line])).values()]
  const weakUsers = lines.filter((line) => WEAK_USER.test(line))
  const others = lines.filter((line) => !WEAK_USER.test(line))
  const users = orElse(
    () => (others.length > 0 ? usersOf(others.join()) : []),
    () => {
      throw new ValueError(
        'a user is not NAME:HASH with a hash in bcrypt (cost 4 to 14), MD5 or SHA-1; in a stack file, write each $ as $$',
      )
    },
  )
  return {
    kind: 'basic-auth',
    users,
    weakUsers: weakUsers.length > 0 ? weakUsers : undefined,
    realm: options.ifValid('realm', realmOf) ?? 'traefik',
    userHeader: options.optional('headerfield', headerNameOf),
    removes: options.isOn('removeheader'),
  }
}

export function allowStep(options: TraefikOptions): RouteStep {
  const status = options.optional('rejectstatuscode', (text) => numberOf('status', text, 200, 599))
  if (options.optional('ipstrategy.depth', (text) => text !== '0'))
    throw new ValueError('ipstrategy.depth is not supported: set the trusted proxies of the cluster instead')
  return { kind: 'allow', ranges: options.required('sourcerange', rangesOf), status }
}

/** @param stack the stack of the service whose labels define the middleware */
export function forwardAuthStep(options: TraefikOptions, stack: string | undefined): RouteStep {
  const { peer, uri } = options.required('address', (text) => peerUrlOf(text, stack))
  // These options are irrelevant: the proxy always writes the forwarded headers itself, and never buffers a body.
  options.skip('trustforwardheader', 'headerfield', 'maxbodysize', 'maxresponsebodysize', 'tls')
  for (const option of ['forwardbody', 'preserverequestmethod'])
    if (options.isOn(option)) throw new ValueError(`forwardauth.${option} is not supported`)
  return {
    kind: 'forward-auth',
    peer: { ...peer, verifies: !options.isOn('tls.insecureskipverify') },
    uri,
    copied: options.optional('authresponseheaders', headerNamesOf) ?? [],
    sent: options.optional('authrequestheaders', headerNamesOf),
    cookies: options.optional('addauthcookiestoresponse', (text) => itemsOf(text).map(nameOf)),
    signIn: options.optional('authsigninurl', urlTemplateOf),
    resolvesLocation: !options.isOn('preservelocationheader'),
  }
}
