// Changes the path of a request by regular expressions.

import type { Step } from '../../api/routes/route.ts'
import { literal, setInRequest } from './caddy-headers.ts'
import { type CaddyRoute, whenMatches } from './caddy-routes.ts'

/** The path as the client has escaped it. */
const PATH = '{swarmctl.path}'
const DEFINE_PATH: CaddyRoute = {
  handle: [
    {
      handler: 'map',
      source: '{http.request.uri}',
      destinations: [PATH],
      mappings: [{ input_regexp: '^[^?]*', outputs: ['$0'] }],
    },
  ],
}

export function replacePathRoutes(
  { regex, to }: Extract<Step, { kind: 'replace-path' }>,
  index: number,
): readonly CaddyRoute[] {
  const handle = [setInRequest('X-Replaced-Path', PATH), replace(regex, to.replace(/\$(\d)/g, '$${$1}'))]
  return [DEFINE_PATH, ...whenMatches(`replace${index}`, PATH, regex, 'yes', handle)]
}

/** Returns routes that remove a prefix from the path. Only the first regular expression that matches the start of the path is applied. */
export function stripRegexRoutes(
  { regexes }: Extract<Step, { kind: 'strip-regex' }>,
  index: number,
): readonly CaddyRoute[] {
  const name = `prefix${index}`
  const regex = `^(?:${regexes.map((one) => `(?:${one})`).join('|')})`
  const handle = [setInRequest('X-Forwarded-Prefix', `{swarmctl.${name}}`), replace(regex, '')]
  return [DEFINE_PATH, ...whenMatches(name, PATH, regex, '$0', handle)]
}

function replace(find: string, to: string): object {
  return {
    handler: 'rewrite',
    path_regexp: [
      { find, replace: literal(to) },
      { find: '^/?', replace: '/' },
    ],
  }
}
