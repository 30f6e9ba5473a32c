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
const OWN_PAGE = `(${NO_ANSWER}|path /a%zz|no route|no password|foreign address|body over the limit|redirect (by .*|of a POST))`
const HTTP_3 = String.raw`h3=":443"; ma=\d+`
const PAGE_FACTS = 'client (BODY|content-length|content-type|x-content-type-options)'

export const DIFFERENCES: readonly Difference[] = [
  {
    title: 'untidy paths',
    lines: [
      pattern`(?:untidy )?path (\S+) | task REQUEST | .* | GET \1`,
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
    title: '`:443` in a host, over HTTP/2',
    lines: [pattern`host \S+:443 | task (x-forwarded-)?host | (\S+):443 | \2`],
  },
  { title: '`Expect`, over HTTP/2', lines: [pattern`Expect accepted | task expect | - | 100-continue`] },
  {
    title: '`Alt-Svc`',
    lines: [
      pattern`own Alt-Svc | client alt-svc | .* clear | ${HTTP_3}`,
      pattern`(OPTIONS \*|path /a%zz|Expect accepted|early hints) | client alt-svc | - | ${HTTP_3}`,
      pattern`(WebSocket|other upgrade|early hints) | client (hint )?alt-svc | ${HTTP_3} | -`,
    ],
  },
  {
    title: 'an answer in HTTP/1.0',
    lines: [pattern`answer until the end | client (connection | close|transfer-encoding | chunked) | -`],
  },
  {
    title: 'compression',
    lines: [
      pattern`compress (?!text \|).* | client vary | Accept-Encoding | -`,
      pattern`compress text | client (transfer-encoding | - | chunked|etag | "a" | W/"a-gzip")`,
      pattern`compress image | client (content-encoding | gzip | -|content-length | - | 2200)`,
    ],
  },
  {
    title: "the proxy's own pages",
    lines: [
      pattern`${OWN_PAGE} | ${PAGE_FACTS} | .*`,
      pattern`path /a%zz | client (END | broken | -|STATUS | - | 400|date | - | NOW)`,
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
    title: 'the sticky cookie',
    lines: [pattern`sticky | client set-cookie | .* | own=1 \+\+ task=\w{64}; Path=/; Secure; SameSite=None`],
  },
]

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
