// Converts swarmctl's own labels for access control and headers into route steps.

import { ValueError } from '../../lib/go-text/strconv.ts'
import type { Header, Route, RouteStep } from '../routes/route.ts'
import { ROUTE_OPTIONS } from '../settings/routes.ts'
import { settingValue, type ValueOf } from '../settings/setting.ts'

const HSTS_HEADER = 'Strict-Transport-Security'
const HSTS: Readonly<Record<string, string>> = {
  on: 'max-age=31536000',
  subdomains: 'max-age=31536000; includeSubDomains',
  preload: 'max-age=63072000; includeSubDomains; preload',
}
const CORS_MAX_AGE_SECONDS = 600

/** The options that a service's labels set, without defaults. */
export type GivenOptions = {
  readonly [Name in keyof typeof ROUTE_OPTIONS]?: ValueOf<(typeof ROUTE_OPTIONS)[Name]>
} & {
  readonly request: readonly Header[]
  readonly response: readonly Header[]
  readonly stack: string | undefined
}

/**
 * Builds the route steps for access control and headers. The steps for headers and CORS come before authentication, because a response that
 * refuses the client needs those headers too, and because a CORS preflight request carries no password.
 * @throws {ValueError}
 */
export function accessSteps(given: GivenOptions, scheme: Route['scheme']): readonly RouteStep[] {
  const { allow, cors, request, stack, 'basic-auth': secret, 'forward-auth': server } = given
  const steps: RouteStep[] = []
  const hsts = scheme === 'https' && HSTS[given.hsts ?? '']
  const response = [...(hsts ? [{ name: HSTS_HEADER, value: hsts }] : []), ...given.response]
  if (allow) steps.push({ kind: 'allow', ranges: allow })
  if (request.length + response.length > 0) steps.push({ kind: 'headers', request, response })
  if (cors?.includes('*') && given['cors.credentials'])
    throw new ValueError('browsers send no credentials to the origin *: list the origins in the option cors')
  if (cors)
    steps.push({
      kind: 'cors',
      origins: cors,
      originRegexes: [],
      methods: given['cors.methods'] ?? settingValue(ROUTE_OPTIONS['cors.methods'], {}),
      headers: given['cors.headers'] ?? settingValue(ROUTE_OPTIONS['cors.headers'], {}),
      exposed: given['cors.expose'] ?? [],
      credentials: given['cors.credentials'] ?? false,
      varies: !cors.includes('*'),
      maxAgeSeconds: CORS_MAX_AGE_SECONDS,
    })
  if (secret)
    steps.push({
      kind: 'users-secret',
      name: secret,
      userHeader: given['basic-auth.user-header'],
      removes: given['basic-auth.remove-header'],
      realm: given['basic-auth.realm'],
    })
  if (server)
    steps.push({
      kind: 'forward-auth',
      peer: { ...server.peer, stack },
      uri: server.uri,
      copied: given['forward-auth.headers'] ?? [],
      signIn: given['forward-auth.sign-in'],
    })
  return steps
}

/** Removes the HSTS header from the steps, because responses over plain HTTP must not carry it (RFC 6797 §7.2). */
export function withoutHsts(steps: readonly RouteStep[]): readonly RouteStep[] {
  return steps.map((step) =>
    step.kind === 'headers' ? { ...step, response: step.response.filter(({ name }) => name !== HSTS_HEADER) } : step,
  )
}
