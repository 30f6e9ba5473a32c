// Writes HAProxy's configuration. It has no route and no text from a service's labels: a script reads those from a table
// (site-table.ts), so that they change without a reload. docs/design/proxy.md follows a request through it.

import type { ProxySettings } from '../../api/http/proxy-settings.ts'
import { PROXY_FOLDER } from '../../api/http/site.ts'
import { MAX_LIMITS } from '../../api/routes/route.ts'
import { PASSWORD_SOCKET } from '../proxy/password-sockets.ts'
import { PROBE_SOCKET } from '../proxy/probe.ts'
import { backends, ETAG_RULES, FAILURES, FORWARD, KNOCK, RELAY, WARN } from './config-backends.ts'
import { gateSections } from './config-gate.ts'
import { SHORTCUT_ANSWER, SHORTCUT_REQUEST } from './config-shortcut.ts'
import {
  ADMIN_SOCKET,
  BCRYPT_SOCKET,
  CERTIFICATE_LIST,
  FOREVER,
  found,
  lines,
  PROGRAM_FOLDER,
  STAND_IN,
  STAND_IN_SOCKET,
  socket,
  VERSION_MAP,
} from './config-words.ts'
import { USUAL_HEADERS } from './header-case.ts'
import type { Transport } from './transports.ts'

export interface ConfigOptions extends Pick<ProxySettings, 'proxyProtocolFrom' | 'logsAccess'> {
  readonly transports: readonly Transport[]
  /** false on a kernel without IPv6, where HAProxy could not start with such a listener */
  readonly hasIpv6: boolean
}

export const CONFIG_FILE = 'haproxy.cfg'
/** The descriptor of the pipe to scripts/access-log.pl. */
export const LOG_DESCRIPTOR = 3
/** An old process stays for its open connections, but only for this many reloads. */
export const MAX_RELOADS = 50

const TLS = `ssl crt-list ${PROGRAM_FOLDER}/${CERTIFICATE_LIST} strict-sni`

/** The configuration and the files that it names, by their paths in PROGRAM_FOLDER; the scripts and certificates are not among them. */
export function configFiles(options: ConfigOptions): ReadonlyMap<string, string> {
  const { transports, proxyProtocolFrom } = options
  const sections = [
    GLOBAL,
    DEFAULTS,
    `.if !defined(${STAND_IN})`,
    visitors(options),
    ...balancers(options),
    '.endif',
    RELAY,
    KNOCK,
    CHECKS,
    ...transports.flatMap(backends),
    ...gateSections(transports),
    STAND_IN_READY,
  ]
  return new Map([
    ...transports.flatMap(({ id, trust }) =>
      typeof trust === 'object' ? [[`roots-${id}.pem`, trust.map(trustedPem).join('')] as const] : [],
    ),
    [VERSION_MAP, 'table 0\n'],
    ['balancers.list', `${proxyProtocolFrom.join('\n')}\n`],
    [
      'failures.map',
      Object.entries(FAILURES)
        .map(([ending, cause]) => `${ending} ${cause}\n`)
        .join(''),
    ],
    [CONFIG_FILE, `${sections.join('\n\n')}\n`],
  ])
}

/** Without the mark "trusted for servers", OpenSSL would trust only a root, and not an intermediate CA. */
function trustedPem(der: string): string {
  const marked = Buffer.concat([Buffer.from(der, 'base64'), Buffer.from('300c300a06082b06010505070301', 'hex')])
  const text = marked.toString('base64').replace(/.{1,64}/g, '$&\n')
  return `-----BEGIN TRUSTED CERTIFICATE-----\n${text}-----END TRUSTED CERTIFICATE-----\n`
}

const GLOBAL = `global
.if !defined(${STAND_IN})
  stats socket ${PROXY_FOLDER}/${ADMIN_SOCKET} level admin expose-fd listeners
  mworker-max-reloads ${MAX_RELOADS}
.endif
  # By default, HAProxy takes memory for a million connections.
  fd-hard-limit 131072
  # The header of a request or an answer must fit into one buffer, beside what the proxy adds.
  tune.bufsize 90112
  tune.maxrewrite 24576
  tune.http.maxhdr 1000
  tune.memory.hot-size 2097152
  # Nearly all clients resume a session by its ticket, and no pattern is slow enough for a cache.
  tune.ssl.cachesize 1000
  tune.pattern.cache-size 0
  # A browser fails the requests that still wait for a stream when a process stops.
  tune.h2.fe.max-concurrent-streams 250
  tune.quic.frontend.max-streams-bidi 250
  tune.h2.fe.glitches-threshold 1000
  tune.quic.frontend.glitches-threshold 1000
  # Otherwise the kernel takes megabytes for a slow client at once, and its task sees a download that pauses.
  tune.notsent-lowat.client 131072
  tune.stick-counters ${MAX_LIMITS}
  ssl-default-bind-options ssl-min-ver TLSv1.2
  ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20
  ssl-default-bind-ciphersuites TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256
  # HAProxy's own list lets some clients agree on P-384, which takes ten times as long.
  ssl-default-bind-curves X25519MLKEM768:X25519:P-256:P-384
  ssl-load-extra-files none
  ssl-security-level 1
  # By default, nginx in front of the proxy speaks HTTP/1.0, also for a GET or DELETE with a body.
  h1-accept-payload-with-any-method
  ${lines(USUAL_HEADERS.map((name) => `h1-case-adjust ${name.toLowerCase()} ${name}`))}
  tune.lua.bool-sample-conversion normal
  lua-prepend-path ${PROGRAM_FOLDER}/?.lua
  lua-load-per-thread ${PROGRAM_FOLDER}/main.lua
  lua-load ${PROGRAM_FOLDER}/rates.lua

# for a log whose format only calls the script
ring nowhere
  size 4096
  maxlen 80`

const STAND_IN_READY = `.if defined(${STAND_IN})
frontend ready
  bind ${socket(STAND_IN_SOCKET)}
.endif`

const failurePage = (status: number, text: string): string =>
  `http-error status ${status} content-type "text/plain; charset=utf-8" string "${text}\\n"`

const DEFAULTS = `defaults
  mode http
  timeout client-hs 1m
  timeout http-request 1m
  timeout http-keep-alive 5m
  timeout client 5m
  timeout client-fin 1m
  timeout connect 2s
  timeout server ${FOREVER}
  timeout tunnel ${FOREVER}
  option clitcpka
  clitcpka-idle 1m
  option abortonclose
  option idle-close-on-response
  option http-drop-request-trailers
  option h1-case-adjust-bogus-client
  option h1-case-adjust-bogus-server
  ${failurePage(400, 'Bad Request')}
  ${failurePage(408, 'Request Timeout')}
  ${failurePage(500, 'Internal Server Error')}
  ${failurePage(502, 'The service gave no valid answer.')}
  ${failurePage(503, 'The service gave no valid answer.')}
  ${failurePage(504, 'The service did not answer in time.')}`

/** One line for both families, because HAProxy keeps a copy of each certificate for each line. */
function bind(protocol: 'ipv' | 'quic', port: number, { hasIpv6 }: ConfigOptions): string {
  return `bind ${protocol}4@0.0.0.0:${port}${hasIpv6 ? `,${protocol}6@[::]:${port} v6only` : ''}`
}

const json = (fetch: string): string => `%[${fetch},bytes(0,2048),json(utf8s)]`

/** The fields of the access log that tell the request as it has arrived. */
const REQUEST = `"method":"${json('method')}","host":"${json('req.fhdr(host)')}","uri":"${json('pathq')}","proto":"HTTP/${json('req.ver')}"},"agent":"${json('req.fhdr(user-agent,1)')}","referer":"${json('req.fhdr(referer,1)')}"`

/** proxy/access-log.ts reads these lines. */
const LOG_LINE = [
  '{"ts":%[date(0,us)]e-6,"duration":%[date(0,us),sub(txn.start)]e-6,"status":%ST,"ending":"%ts"',
  '"size":"%[var(txn.length)]","sent":%B,"head":"%[var(txn.head)]"',
  '"user_id":"%[var(txn.user)]"%[var(txn.route)],"upstream":"%[var(txn.address),concat(:,txn.port)]"',
  '"request":{"client_ip":"%[var(txn.client)]",%[var(txn.request)]}',
].join()

function visitors(options: ConfigOptions): string {
  const tcp =
    options.proxyProtocolFrom.length > 0
      ? [`bind ${socket('80.sock')} accept-proxy`, `bind ${socket('443.sock')} accept-proxy ${TLS}`]
      : [bind('ipv', 80, options), `${bind('ipv', 443, options)} ${TLS}`]
  const counters = Array.from(
    { length: MAX_LIMITS },
    (_, at) => `http-request track-sc${at} var(txn.count${at}) if ${found(`count${at}`)}`,
  )
  return `frontend visitors
  ${lines(tcp)}
  ${bind('quic', 443, options)} ${TLS}
  bind ${socket(PROBE_SOCKET)} name probe
  stick-table type string len 64 size 1m expire 10s
  log ${options.logsAccess ? `fd@${LOG_DESCRIPTOR}` : 'ring@nowhere'} len 65535 format raw local0
  log-format '%{-M}o${options.logsAccess ? LOG_LINE : ''}${WARN}'
  # A connection that fails before a request has none of those fields.
  error-log-format %[str()]
  http-request set-var(txn.start) date(0,us)
  http-request set-var(txn.client) src
  http-request set-var(txn.old) bool(1) if { req.ver 1.0 }
  http-request set-var-fmt(txn.request) '${REQUEST}'
  http-request set-uri %[pathq] if { req.ver -m beg 1 } { url_beg -i http }
  ${ETAG_RULES}
  ${SHORTCUT_REQUEST}
  http-request deny deny_status 400 if !${found('shortcut')} { req.hdrs -m reg '\\x00' }
  http-request lua.route unless ${found('shortcut')}
  ${lines(counters)}
  http-request set-var(txn.wait) var(txn.rates),lua.take
  http-request lua.resume if ${found('limited')}
  http-request set-src var(txn.source) if ${found('source')}
  # A stream of gRPC or Connect may be silent in both directions, with its request still open.
  http-request set-timeout client ${FOREVER} if { req.fhdr(content-type) -m beg application/grpc application/connect+ }
  ${FORWARD}
  http-response lua.replace if ${found('pages')}
  http-after-response set-var(txn.length) res.fhdr(content-length)
  http-after-response set-var-fmt(txn.head) "%[res.hdrs,length] %[res.fhdr_cnt]" unless ${found('length')}
  http-after-response del-header swarmctl-failed
  http-after-response del-header keep-alive
  http-after-response del-header te
  http-after-response del-header transfer-encoding if ${found('old')}
  http-after-response del-header proxy-authenticate
  http-after-response del-header upgrade unless { status 101 }
  http-after-response del-header alt-svc
  http-after-response add-header alt-svc 'h3=":443"; ma=2592000' if { ssl_fc } { status ge 200 }
  http-after-response add-header date %[date,http_date] if !{ res.fhdr(date) -m found } { status ge 200 }
  http-after-response lua.edit if ${found('edits')}
  ${SHORTCUT_ANSWER}`
}

/** A listener either demands the PROXY protocol or refuses it. So these look at the first bytes, and add the line if it is missing. */
function balancers(options: ConfigOptions): readonly string[] {
  if (options.proxyProtocolFrom.length === 0) return []
  return [80, 443].map(
    (port) => `listen port${port}
  mode tcp
  ${bind('ipv', port, options)}
  acl listed src -f ${PROGRAM_FOLDER}/balancers.list
  tcp-request inspect-delay 1m
  tcp-request content accept if !listed || { req.len ge 6 }
  tcp-request content reject if WAIT_END
  use-server named if listed { req.payload(0,6) -m bin 50524f585920 0d0a0d0a000d }
  server named ${socket(`${port}.sock`)} weight 0
  server unnamed ${socket(`${port}.sock`)} send-proxy-v2`,
  )
}

/** One password is hashed at a time. A client or a user list with many waiting checks comes last, so a flood delays only its own kind. */
const CHECKS = `frontend checks
  bind ${socket('checks.sock')}
  stick-table type string len 64 size 100k expire 10s
  http-request track-sc0 req.hdr(client)
  http-request track-sc1 req.hdr(list)
  http-request deny deny_status 429 if { sc_trackers(0) gt 100 } || { sc_trackers(1) gt 1000 }
  http-request set-var(txn.waiting) sc_trackers(0)
  http-request set-priority-class sc_trackers(1),add(txn.waiting)
  use_backend %[path,bytes(1)]

backend bcrypt
  timeout queue 20s
  server bcrypt ${socket(BCRYPT_SOCKET)} maxconn 1 pool-max-conn 0

backend weak
  timeout queue 20s
  server worker ${socket(PASSWORD_SOCKET)} maxconn 1 pool-max-conn 0`
