// The known differences between Traefik and our proxy. Each has a row in docs/reference/traefik.md, which gives its reason.

import type { Observed } from './observe.ts'

export interface Difference {
  /** the first column of its row */
  readonly title: string
  /** Each matches whole lines `EXCHANGE | FACT | TRAEFIK | OURS`, after `h1 ` or `h2 `. A fact that one side lacks is `-`. */
  readonly lines: readonly RegExp[]
}

const pattern = (text: TemplateStringsArray, ...parts: readonly string[]): RegExp =>
  new RegExp(`^h[12] ${String.raw(text, ...parts).replaceAll(' | ', ' \\| ')}$`)

const NO_ANSWER = '(dies before the answer.*|dies in the header|speaks no HTTP)'
const OWN_PAGE = `(${NO_ANSWER}|no route|no password|foreign address|body over the limit|redirect (by .*|of a POST))`
const ROUTED_OTHERWISE = String.raw`(prefix and dots \S+|prefix in capitals|HTTPS route on port 80)`
const PAGE_FACTS = 'client (BODY|content-length|content-type|x-content-type-options)'

export const DIFFERENCES: readonly Difference[] = [
  {
    title: 'untidy paths',
    lines: [
      pattern`(?:untidy )?path (\S+) | task REQUEST | .* | GET \1`,
      pattern`prefix /api%2Fa | task REQUEST | GET /a | GET /%2Fa`,
      pattern`prefix and dots \S+ | (client STATUS | 200 | 400|task \S+ | .* | -|${PAGE_FACTS} | .*)`,
    ],
  },
  {
    title: 'letter case of a path',
    lines: [pattern`prefix in capitals | (client STATUS | 404 | 200|task \S+ | - | .*|${PAGE_FACTS} | .*)`],
  },
  { title: '`;` in a query', lines: [pattern`query (\S+) | task REQUEST | GET /\?a=1&b=2 | GET /\1`] },
  { title: 'no `Accept-Encoding`', lines: [pattern`.* | task accept-encoding | gzip | -`] },
  { title: '`X-Forwarded-Server`', lines: [pattern`.* | task x-forwarded-server | HOSTNAME | -`] },
  { title: '`X-Forwarded-Proto` of a WebSocket', lines: [pattern`WebSocket.* | task x-forwarded-proto | wss | https`] },
  {
    title: "a client's `Forwarded`, `X.Real.Ip`, `X_Forwarded_User`",
    lines: [pattern`other forwarded headers | task (forwarded|x\.real\.ip|x_forwarded_user) | .* | -`],
  },
  {
    title: '`Via`, `Server` and `Date` of an answer',
    lines: [
      pattern`.* | client via | - | 1\.[01] Caddy`,
      pattern`.* | client via | 1.1 cache | 1.1 Caddy(,| \+\+) 1.1 cache`,
      pattern`(${OWN_PAGE}|${ROUTED_OTHERWISE}|early hints) | client (hint )?server | - | Caddy`,
      pattern`(WebSocket|other upgrade) | client (server | - | Caddy|date | - | NOW)`,
    ],
  },
  { title: "a task's `Alt-Svc`", lines: [pattern`own Alt-Svc | client alt-svc | .* clear | h3=":443"; ma=\d+`] },
  {
    title: 'no `Content-Type`',
    lines: [
      pattern`no Content-Type | client content-type | - | text/html; charset=utf-8`,
      pattern`no Content-Type and nosniff | client content-type | - | application/octet-stream`,
    ],
  },
  {
    title: 'compression',
    lines: [
      pattern`compress (?!text \|).* | client vary | Accept-Encoding | -`,
      pattern`compress image | client (content-encoding | gzip | -|content-length | - | 2200)`,
    ],
  },
  {
    title: "the proxy's own pages",
    lines: [
      pattern`${OWN_PAGE} | ${PAGE_FACTS} | .*`,
      pattern`(dies in the header|speaks no HTTP) | client STATUS | 500 | 502`,
    ],
  },
  {
    title: 'redirects',
    lines: [
      pattern`redirect by regex | client STATUS | 301 | 308`,
      pattern`redirect by two matches | client STATUS | 302 | 307`,
      pattern`HTTPS route on port 80 | (client STATUS | 404 | 308|client location | - | https://shop.test/|${PAGE_FACTS} | .*)`,
    ],
  },
  {
    title: '`redirectregex` with several matches',
    lines: [pattern`redirect by two matches | client location | (.*)/a/new\?b | \1/a/old\?b`],
  },
  {
    title: 'the sticky cookie',
    lines: [pattern`sticky | client set-cookie | .* | task=\w{64}; Path=/; Secure; SameSite=None \+\+ own=1`],
  },
]

/** What Caddy 2.6 adds to these. */
export const OLD_CADDY: Difference = {
  title: 'with Caddy 2.6',
  lines: [
    pattern`.* | client server | (- | Caddy|app/1 | Caddy(,| \+\+) app/1)`,
    pattern`(Expect accepted|early hints) | client alt-svc | - | h3=.*`,
    pattern`dies between chunks | client END | broken | -`,
    pattern`sticky | client set-cookie | .* | task=\w{64}; Path=/ \+\+ own=1`,
  ],
}

export function differingLines(traefik: Observed, ours: Observed): readonly string[] {
  const keys = (a: object = {}, b: object = {}): readonly string[] => Object.keys({ ...a, ...b })
  return keys(traefik, ours).flatMap((exchange) =>
    keys(traefik[exchange], ours[exchange]).flatMap((fact) => {
      const [theirs = '-', own = '-'] = [traefik[exchange]?.[fact], ours[exchange]?.[fact]]
      return theirs === own ? [] : [`${exchange} | ${fact} | ${theirs} | ${own}`]
    }),
  )
}

export function explains({ lines }: Difference, line: string): boolean {
  return lines.some((one) => one.test(line))
}
