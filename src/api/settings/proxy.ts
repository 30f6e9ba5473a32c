// The cluster's settings for its HTTP proxy and for ACME.

import { ACME_SERVER_NAMES, ACME_SERVERS, directoryOf, upstreamRangesIn } from '../routes/route-values.ts'
import { parseConstraint } from '../validation/constraint.ts'
import { isImageReference } from '../validation/image-reference.ts'
import { flag, formatOf, textThat } from './formats.ts'
import { rowMaker } from './setting.ts'

/** A branch that gets only fixes. Its tag has no patch number, so a node pulls the newest patch for each new task. */
const DEFAULT_IMAGE = 'haproxy:3.2'

const row = rowMaker(['cluster'])

const SENDERS = formatOf(
  'at most 1,000 addresses or ranges such as 192.0.2.0/24, separated by commas, and none that is /0',
  [],
  (text) => {
    const ranges = upstreamRangesIn(text)
    return ranges.length > 0 ? ranges : undefined
  },
)

export const PROXY = {
  isOn: row({
    label: 'io.swarmctl.http',
    help: 'whether the cluster runs its HTTP proxy while services have routes',
    format: flag('auto', 'off'),
    byDefault: 'auto',
  }),
  image: row({
    label: 'io.swarmctl.http.image',
    help: 'the image of the proxy; a change replaces the proxies one by one, and is rolled back if a new one fails',
    format: textThat('an image of HAProxy 3.2', [DEFAULT_IMAGE], isImageReference),
    byDefault: DEFAULT_IMAGE,
  }),
  placement: row({
    label: 'io.swarmctl.http.placement',
    help: 'which nodes run the proxy; the others pass connections on to one of them',
    format: formatOf('constraints, separated by commas', ['node.role==manager'], (text) => {
      const parts = text.split(',')
      return parts.every((one) => parseConstraint(one).kind === 'constraint')
        ? parts.map((one) => one.trim())
        : undefined
    }),
    unset: 'all nodes',
  }),
  readsTraefik: row({
    label: 'io.swarmctl.http.traefik-labels',
    help: 'whether the Traefik labels of services become routes',
    format: flag('on', 'off'),
    byDefault: 'off',
  }),
  trustedProxies: row({
    label: 'io.swarmctl.http.trusted-proxies',
    help: 'the CDN or load balancer in front, whose headers name the client and its scheme',
    format: SENDERS,
  }),
  clientHeader: row({
    label: 'io.swarmctl.http.trusted-proxies.header',
    help: 'the header in which a trusted proxy names the client',
    format: textThat(
      'the name of a header that has only addresses, such as CF-Connecting-IP',
      ['X-Forwarded-For', 'CF-Connecting-IP', 'X-Real-Ip'],
      (text) => /^(?=.{1,64}$)[a-z0-9]+(?:-[a-z0-9]+){1,4}$/i.test(text) && !isReserved(text),
    ),
    byDefault: 'X-Forwarded-For',
  }),
  proxyProtocolFrom: row({
    label: 'io.swarmctl.http.proxy-protocol.from',
    help: 'the load balancers that may begin a connection with the PROXY protocol, version 1 or 2',
    format: SENDERS,
  }),
  logsAccess: row({
    label: 'io.swarmctl.http.access-log',
    help: 'whether the proxies log requests, for route logs and the metrics of requests',
    format: flag('on', 'off'),
    byDefault: 'on',
  }),
  acme: row({
    label: 'io.swarmctl.http.acme',
    help: 'the ACME server that issues web certificates; setting it accepts its terms',
    format: textThat(ACME_SERVERS, ['off', ...ACME_SERVER_NAMES], (text) => text === 'off' || !!directoryOf(text)),
    byDefault: 'off',
  }),
  acmeEmail: row({
    label: 'io.swarmctl.http.acme.email',
    help: 'the contact of the ACME account',
    format: textThat('an email address', [], (text) => /^[\w.+'-]{1,64}@[\w.-]{1,253}$/.test(text)),
  }),
  acmeTrust: row({
    label: 'io.swarmctl.http.acme.trust',
    help: 'the config with the root certificate of a private ACME server',
    format: textThat('the name of a config', [], isObjectName),
    unset: 'the public roots',
  }),
  acmeEab: row({
    label: 'io.swarmctl.http.acme.eab',
    help: 'the secret with KEY_ID:HMAC_KEY of an external account at the ACME server',
    format: textThat('the name of a secret', [], isObjectName),
  }),
  acmeDnsHook: row({
    label: 'io.swarmctl.http.acme.dns-hook',
    help: 'the program on each manager that sets DNS records for ACME challenges',
    format: textThat('an absolute path', [], (text) => text.startsWith('/') && !text.includes('\0')),
  }),
}

/** Whether the header has a meaning of its own. Such a header cannot carry the client's address, because the proxy overwrites it. */
function isReserved(header: string): boolean {
  return /^(?:content-|accept-|if-|sec-|proxy-|transfer-|cache-|keep-alive$|user-agent$|x-forwarded-(?!for$))/i.test(
    header,
  )
}

function isObjectName(text: string): boolean {
  return /^[\w.-]{1,64}$/.test(text)
}
