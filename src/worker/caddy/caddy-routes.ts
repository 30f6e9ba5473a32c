// The building blocks of Caddy's routes (https://caddyserver.com/docs/json/apps/http/servers/routes/). Caddy replaces {placeholders} in
// most strings, and a placeholder can read files and environment variables. So user text must not contain any: values from labels have no
// braces (see route-values.ts), and `page` escapes the braces in a maintenance page.

export interface CaddyRoute {
  readonly match?: readonly object[]
  readonly handle: readonly object[]
  /** Only the first matching route of a group runs. */
  readonly group?: string
}

export function answer(status: number, body: string, type = 'text/plain'): object {
  return {
    handler: 'static_response',
    status_code: status,
    headers: { 'Content-Type': [`${type}; charset=utf-8`] },
    body,
  }
}

/** A handler that redirects with status 307 or 308, so that the client keeps the method and the body of its request. */
export function redirect(location: string, permanent: boolean): object {
  return { handler: 'static_response', status_code: permanent ? 308 : 307, headers: { Location: [location] } }
}

/**
 * Combines matchers with AND, and runs them in this order. One Caddy matcher can hold each kind of test only once, and runs its tests in a
 * random order. So "all match" is written as "none fails".
 */
export function every(matchers: readonly object[]): object {
  return matchers.length === 0 ? {} : { not: matchers.map((one) => ({ not: [one] })) }
}

/**
 * Runs `handle` if `source` matches `regex`. The placeholder {swarmctl.<name>} then holds `output`, with the regex's groups filled in.
 * @param unless values of that placeholder that count as no match
 */
export function whenMatches(
  name: string,
  source: string,
  regex: string,
  output: string,
  handle: readonly object[],
  unless: readonly string[] = [],
): readonly CaddyRoute[] {
  const result = `{swarmctl.${name}}`
  const mappings = [{ input_regexp: regex, outputs: [output] }]
  return [
    { handle: [{ handler: 'map', source, destinations: [result], mappings, defaults: ['-'] }] },
    { match: [{ not: [{ vars: { [result]: ['-', ...unless] } }] }], handle },
  ]
}

/**
 * Handlers that answer 503 with this HTML. Braces and backslashes in it are written as placeholders: Caddy replaces placeholders only once,
 * so the characters that come out of them stay plain text.
 */
export function page(html: string): readonly object[] {
  const body = html.replace(/[{\\]/g, (sign) => (sign === '{' ? '{http.vars.brace}' : '{http.vars.backslash}'))
  return [{ handler: 'vars', brace: '{', backslash: '\\' }, answer(503, body, 'text/html')]
}
