// Translates Traefik's middleware `headers`: custom headers, security headers, CORS and allowed hosts.

import { regexesOf } from '../api/routes/go-regex.ts'
import { fewHeaders, headerNameOf, headerValueOf, originOf, tokensOf } from '../api/routes/header-values.ts'
import type { Header, Route, Step } from '../api/routes/route.ts'
import { invalid, itemsOf, numberOf } from '../api/routes/route-values.ts'
import { ifValid, type TraefikOptions } from './traefik-options.ts'

const TEXT_HEADERS = {
  customframeoptionsvalue: 'X-Frame-Options',
  custombrowserxssvalue: 'X-Xss-Protection',
  contentsecuritypolicy: 'Content-Security-Policy',
  contentsecuritypolicyreportonly: 'Content-Security-Policy-Report-Only',
  publickey: 'Public-Key-Pins',
  referrerpolicy: 'Referrer-Policy',
  permissionspolicy: 'Permissions-Policy',
  featurepolicy: 'Feature-Policy',
} as const

const SWITCHED_HEADERS = {
  framedeny: { name: 'X-Frame-Options', value: 'DENY' },
  contenttypenosniff: { name: 'X-Content-Type-Options', value: 'nosniff' },
  browserxssfilter: { name: 'X-Xss-Protection', value: '1; mode=block' },
} as const

/**
 * Translates the options of a `headers` middleware into route steps. An invalid response header is skipped, and stays in `options.unread`.
 * @throws {ValueError} only for invalid options that affect the request
 */
export function headerSteps(options: TraefikOptions, scheme: Route['scheme']): readonly Step<never>[] {
  const isDevelopment = options.isOn('isdevelopment')
  const hosts = options.optional('allowedhosts', (text) => itemsOf(text).map(allowedHostOf))
  if (!hosts) options.skip('hostsproxyheaders')
  if (scheme === 'https') {
    options.skip('sslredirect', 'ssltemporaryredirect', ...(options.isOn('sslforcehost') ? [] : ['sslhost']))
    options.skip(...options.keysOf('sslproxyheaders').map((key) => `sslproxyheaders.${key}`))
  }
  const custom = (option: string, key: string): Header => ({
    name: headerNameOf(key),
    value: options.optional(`${option}.${key}`, headerValueOf) ?? '',
  })
  const request = fewHeaders(options.keysOf('customrequestheaders')).map((key) => custom('customrequestheaders', key))
  const all = [
    ...securityHeaders(options, scheme, isDevelopment),
    ...(ifValid(() => fewHeaders(options.keysOf('customresponseheaders'))) ?? []).flatMap(
      (key) => ifValid(() => custom('customresponseheaders', key)) ?? [],
    ),
  ]
  const response = [...new Map(all.map((header) => [header.name, header])).values()]
  return [
    ...corsSteps(options),
    ...(hosts && !isDevelopment ? [{ kind: 'allow-hosts', hosts } as const] : []),
    ...(request.length + response.length > 0 ? [{ kind: 'headers', request, response } as const] : []),
  ]
}

function allowedHostOf(text: string): string {
  if (/^[\w.-]{1,253}(:\d{1,5})?$/.test(text)) return text
  throw invalid('host', text, 'must be like shop.example.com')
}

function secondsOf(text: string): number {
  return numberOf('time', text, 0, Number.MAX_SAFE_INTEGER)
}

function securityHeaders(options: TraefikOptions, scheme: Route['scheme'], isDevelopment: boolean): readonly Header[] {
  const isOn = (option: string): boolean => ifValid(() => options.isOn(option)) ?? false
  const seconds = options.ifValid('stsseconds', secondsOf)
  const hsts = `max-age=${seconds}${isOn('stsincludesubdomains') ? '; includeSubDomains' : ''}${isOn('stspreload') ? '; preload' : ''}`
  const hasHsts = (isOn('forcestsheader') || scheme === 'https') && Boolean(seconds) && !isDevelopment
  return [
    ...(hasHsts ? [{ name: 'Strict-Transport-Security', value: hsts }] : []),
    ...Object.entries(SWITCHED_HEADERS).flatMap(([option, header]) => (isOn(option) ? [header] : [])),
    ...Object.entries(TEXT_HEADERS).flatMap(([option, name]) => {
      const value = options.ifValid(option, headerValueOf)
      return value && (option !== 'publickey' || scheme === 'https') ? [{ name, value }] : []
    }),
  ]
}

function corsSteps(options: TraefikOptions): readonly Step<never>[] {
  const list = (option: string, parse: (text: string) => readonly string[]): readonly string[] =>
    options.ifValid(`accesscontrol${option}`, parse) ?? []
  const lists = {
    origins: list('alloworiginlist', (text) => itemsOf(text).map(originOf)),
    originRegexes: list('alloworiginlistregex', regexesOf),
    methods: list('allowmethods', tokensOf),
    headers: list('allowheaders', tokensOf),
    exposed: list('exposeheaders', tokensOf),
  }
  const credentials = ifValid(() => options.isOn('accesscontrolallowcredentials')) ?? false
  const varies = ifValid(() => options.isOn('addvaryheader')) ?? false
  const maxAgeSeconds = options.ifValid('accesscontrolmaxage', secondsOf) ?? 0
  const isUsed = credentials || varies || maxAgeSeconds > 0 || Object.values(lists).some(({ length }) => length > 0)
  return isUsed ? [{ kind: 'cors', ...lists, credentials, varies, maxAgeSeconds }] : []
}
