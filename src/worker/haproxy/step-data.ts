// Turns the steps and limits of a route into the data that scripts/steps.lua runs.

import type { SiteRoute } from '../../api/http/site.ts'
import type { Header, Limit, Peer, Step } from '../../api/routes/route.ts'
import { parseAddress, parseCidr, widthOf } from '../../lib/ip/cidr.ts'
import type { LuaValue } from './lua-value.ts'
import { pcreOf } from './pcre.ts'
import { digestOf } from './transports.ts'

const IPV4_MAPPED = 0xffffn << 32n

/** Limits come before the first login, so that they also count wrong passwords. */
export function stepsData({ steps, limits = [], backend }: SiteRoute, peer: (one: Peer) => LuaValue): LuaValue {
  const all = steps.map((step) => stepData(step, peer))
  if (limits.length === 0) return all
  const login = steps.findIndex(({ kind }) => kind === 'basic-auth' || kind === 'forward-auth')
  const ofKind = (kind: Limit['kind']): LuaValue =>
    limits.filter((limit) => limit.kind === kind).map((limit) => limitData(limit, backend.serviceId))
  return all.toSpliced(login < 0 ? all.length : login, 0, {
    kind: 'limits',
    rates: ofKind('rate'),
    counts: ofKind('concurrent'),
  })
}

/** Each range as its first and last address in 32 hexadecimal digits, with IPv4 mapped into IPv6. Lua compares these as text. */
export function rangesData(ranges: readonly string[]): LuaValue {
  return ranges.map((text) => {
    const address = parseAddress(text)
    const { family, base, prefix } = address
      ? { ...address, base: address.value, prefix: widthOf(address.family) }
      : parseCidr(text)!
    const first = family === 4 ? IPV4_MAPPED + base : base
    const digits = (value: bigint): string => value.toString(16).padStart(32, '0')
    return {
      isIpv4: family === 4,
      first: digits(first),
      last: digits(first + (1n << BigInt(widthOf(family) - prefix)) - 1n),
    }
  })
}

function stepData(step: Step, peer: (one: Peer) => LuaValue): LuaValue {
  switch (step.kind) {
    case 'allow':
      return { ...step, ranges: rangesData(step.ranges) }
    case 'basic-auth': {
      const { users, weakUsers = [], userHeader, ...login } = step
      const weak = weakUsers
        .map((line) => line.split(':'))
        .map(([name = '', hash = '']) => [name, { hash, checker: 'weak' }] as const)
      const all = [...users.map(({ name, bcrypt }) => [name, { hash: bcrypt, checker: 'bcrypt' }] as const), ...weak]
      return { ...login, userHeader: userHeader?.toLowerCase(), users: Object.fromEntries(all), anyUser: all[0]?.[1] }
    }
    case 'forward-auth':
      return { ...step, peer: peer(step.peer), copied: step.copied.map(lower), sent: step.sent?.map(lower) }
    case 'error-pages': {
      const rewritten = step.rewrites
        .toReversed()
        .flatMap(({ statuses, to }) => statuses.map((status) => [status, to] as const))
      const statuses = Object.fromEntries([...step.statuses.map((status) => [status, status] as const), ...rewritten])
      return { kind: step.kind, peer: peer(step.peer), uri: step.uri, statuses }
    }
    case 'headers':
      return { kind: step.kind, request: step.request.map(headerData), response: step.response.map(headerData) }
    case 'cors':
      return { ...step, originRegexes: step.originRegexes.map((regex) => pcreOf(regex)) }
    case 'replace-path':
    case 'redirect-regex': {
      const groups = [...step.to.matchAll(/\$(\d)/g)].map(([, group]) => Number(group))
      const use = { groups, isForPath: step.kind === 'replace-path' }
      return { ...step, regex: pcreOf(step.regex, use), later: pcreOf(step.regex, { ...use, isAtStart: false }) }
    }
    case 'strip-regex':
      return { kind: step.kind, regexes: step.regexes.map((regex) => pcreOf(`^(?:${regex})`, { isForPath: true })) }
    case 'allow-hosts':
    case 'cookie':
    case 'max-body':
    case 'strip-prefix':
    case 'add-prefix':
    case 'redirect':
    case 'unavailable':
      return step
  }
}

function limitData(limit: Limit, serviceId: string): LuaValue {
  const { source, requests } = limit
  return {
    id: digestOf(JSON.stringify([serviceId, limit])),
    ...(typeof source === 'string' ? { source } : { source: 'header', header: source.header.toLowerCase() }),
    ...(limit.kind === 'rate' ? { everyUs: (limit.periodMs * 1e3) / requests, burst: limit.burst } : { requests }),
  }
}

function headerData({ name, value }: Header): LuaValue {
  return { name: name.toLowerCase(), value: value || undefined }
}

function lower(name: string): string {
  return name.toLowerCase()
}
