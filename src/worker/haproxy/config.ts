// Writes HAProxy's configuration. It has no route and no text from a service's labels: a script reads those from a table
// (site-table.ts), so that they change without a reload. docs/design/proxy.md follows a request through it.

import { PROXY_FOLDER } from '../../api/http/site.ts'
import { MAX_LIMITS } from '../../api/routes/route.ts'
import { PASSWORD_SOCKET } from '../proxy/password-sockets.ts'
import { PROBE_SOCKET } from '../proxy/probe.ts'
import { TABLE_FOLDER } from '../proxy/proxy-program.ts'
import { USUAL_HEADERS } from './header-case.ts'
import type { Transport } from './transports.ts'

export interface ConfigOptions {
  readonly transports: readonly Transport[]
  /** the ranges that may begin a connection with the PROXY protocol */
  readonly proxyProtocolFrom: readonly string[]
  /** false on a kernel without IPv6, where HAProxy could not start with such a listener */
  readonly hasIpv6: boolean
}

/** The folder of the configuration and of the files that it names, within the table. */
export const PROGRAM = 'program'
export const PROGRAM_FOLDER = `${TABLE_FOLDER}/${PROGRAM}`
export const CONFIG_FILE = 'haproxy.cfg'
export const CERTIFICATE_LIST = 'certificates.list'
export const ADMIN_SOCKET = 'admin.sock'
export const BCRYPT_SOCKET = 'bcrypt.sock'
/** An old process stays for its open connections, but only for this many reloads. */
export const MAX_RELOADS = 50

/** HAProxy has no value for "no limit" that a single request can take on. */
const FOREVER = '24d'
const PUBLIC_ROOTS = '/etc/ssl/certs/ca-certificates.crt'
const TLS = `ssl crt-list ${PROGRAM_FOLDER}/${CERTIFICATE_LIST} strict-sni`
/** The type of the field of the PROXY protocol in which a request tells the relay where it must go. */
const ORDER_FIELD = '0xE0'

const COMPRESSED_TYPES: readonly string[] = [
  ...['html', 'css', 'plain', 'javascript', 'csv', 'markdown', 'calendar', 'vtt', 'xml', 'x-'].map(
    (type) => `text/${type}`,
  ),
  ...['json', 'javascript', 'x-javascript', 'xml', 'wasm'].map((type) => `application/${type}`),
  ...['activity', 'geo', 'graphql-response', 'hal', 'ld', 'manifest', 'problem', 'vnd.api', 'fhir', 'feed'].map(
    (type) => `application/${type}+json`,
  ),
  ...['atom', 'rss', 'rdf', 'soap', 'xhtml'].map((type) => `application/${type}+xml`),
  ...['image/svg+xml', 'font/ttf', 'font/otf', 'image/x-icon', 'image/vnd.microsoft.icon'],
]

const socket = (name: string): string => `unix@${PROXY_FOLDER}/${name}`
const found = (name: string): string => `{ var(txn.${name}) -m found }`
const lines = (all: readonly string[]): string => all.join('\n  ')

/** The configuration and the files that it names, by their paths in PROGRAM_FOLDER; the scripts and certificates are not among them. */
export function configFiles(options: ConfigOptions): ReadonlyMap<string, string> {
  const { transports, proxyProtocolFrom } = options
  const sections = [
    GLOBAL,
    DEFAULTS,
    visitors(options),
    ...balancers(options),
    RELAY,
    CHECKS,
    ...transports.map(backends),
  ]
  const pem = (der: string): string =>
    `-----BEGIN CERTIFICATE-----\n${der.replace(/.{1,64}/g, '$&\n')}-----END CERTIFICATE-----\n`
  return new Map([
    ...transports.flatMap(({ id, trust }) =>
      typeof trust === 'object' ? [[`roots-${id}.pem`, trust.map(pem).join('')] as const] : [],
    ),
    ['balancers.list', `${proxyProtocolFrom.join('\n')}\n`],
    [CONFIG_FILE, `${sections.join('\n\n')}\n`],
  ])
}

const GLOBAL = `global
  stats socket ${PROXY_FOLDER}/${ADMIN_SOCKET} level admin
  mworker-max-reloads ${MAX_RELOADS}
  # By default, HAProxy takes memory for a million connections.
  fd-hard-limit 131072
  # The header of a request or an answer must fit into one buffer, beside what the proxy adds.
  tune.bufsize 81920
  tune.maxrewrite 12288
  tune.http.maxhdr 1000
  tune.memory.hot-size 4194304
  tune.h2.fe.glitches-threshold 1000
  tune.quic.frontend.glitches-threshold 1000
  # Otherwise the kernel takes megabytes for a slow client at once, and its task sees a download that pauses.
  tune.notsent-lowat.client 131072
  tune.stick-counters ${MAX_LIMITS}
  ssl-default-bind-options ssl-min-ver TLSv1.2
  ssl-default-bind-ciphers ECDHE+AESGCM:ECDHE+CHACHA20
  ssl-default-bind-ciphersuites TLS_AES_128_GCM_SHA256:TLS_AES_256_GCM_SHA384:TLS_CHACHA20_POLY1305_SHA256
  ssl-load-extra-files none
  ssl-security-level 1
  ${lines(USUAL_HEADERS.map((name) => `h1-case-adjust ${name.toLowerCase()} ${name}`))}
  # A client that leaves while its request waits is an error to Lua. The script reports its own errors.
  tune.lua.log.stderr off
  tune.lua.log.loggers off
  tune.lua.bool-sample-conversion normal
  lua-prepend-path ${PROGRAM_FOLDER}/?.lua
  lua-load-per-thread ${PROGRAM_FOLDER}/main.lua
  lua-load ${PROGRAM_FOLDER}/rates.lua

# The log's format calls the script, which writes the files. Nothing else is left to store.
ring nowhere
  size 4096
  maxlen 80`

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

/** What follows the script's choice of an address. If the script has failed, HAProxy goes on with the next rule, so the first one refuses. */
const FORWARD = `# for bytes above 127 in a URL; the script checks what else this lets through
  option accept-unsafe-violations-in-http-request
  log ring@nowhere format raw local0
  log-format %[lua.finish]
  option dontlognull
  http-request deny deny_status 500 unless ${found('backend')}
  http-request set-dst var(txn.address)
  http-request set-dst-port var(txn.port)
  use_backend %[var(txn.backend)]
  default_backend newer
  http-after-response set-var(txn.relayed) res.fhdr(swarmctl-entry) if { srv_name -m beg relay }
  http-after-response del-header swarmctl-entry`

/** One line for both families, because HAProxy keeps a copy of each certificate for each line. */
function bind(protocol: 'ipv' | 'quic', port: number, { hasIpv6 }: ConfigOptions): string {
  return `bind ${protocol}4@0.0.0.0:${port}${hasIpv6 ? `,${protocol}6@[::]:${port} v6only` : ''}`
}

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
  http-request deny deny_status 400 if { req.hdrs -m reg \\\\x00 }
  http-request set-uri %[pathq] if { req.ver -m beg 1 } { url_beg -i http }
  http-request lua.route
  ${lines(counters)}
  http-request set-var(txn.wait) var(txn.rates),lua.take if ${found('rates')}
  http-request lua.resume if ${found('limited')}
  http-request set-src var(txn.client) if ${found('client')}
  # A stream of gRPC may be silent in both directions, with its request still open.
  http-request set-timeout client ${FOREVER} if { req.hdr(content-type) -m beg application/grpc }
  ${FORWARD}
  http-response lua.replace if ${found('pages')}
  http-response set-var(txn.length) res.hdr_val(content-length)
  http-response set-var-fmt(txn.head) "%[res.hdrs,length] %[res.fhdr_cnt]" unless ${found('length')}
  http-after-response del-header keep-alive
  http-after-response del-header proxy-authenticate
  http-after-response del-header upgrade unless { status 101 }
  http-after-response del-header alt-svc
  http-after-response add-header alt-svc 'h3=":443"; ma=2592000' if { ssl_fc } { status ge 200 }
  http-after-response add-header date %[date,http_date] if { status ge 200 } !{ res.fhdr(date) -m found }
  http-after-response lua.edit if ${found('edits')}`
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

function relayServer(name: string, options = ''): string {
  const order = `set-proxy-v2-tlv-fmt(${ORDER_FIELD}) %[lua.order]`
  return `server ${name} ${socket('relay.sock')} pool-max-conn 0 send-proxy-v2 ${order} ${options}`
}

/**
 * HAProxy can repeat a request only at a server of its configuration. That server is the relay, in which the script chooses another
 * address. The newest process has its socket, so an old one also passes it the requests for which it has no back end.
 */
const RELAY = `frontend relay
  bind ${socket('relay.sock')} accept-proxy
  timeout client ${FOREVER}
  http-request set-var(txn.order) fc_pp_tlv(${ORDER_FIELD})
  http-request lua.relay
  ${FORWARD}
  http-response set-var(txn.answered) bool(1)
  http-after-response set-status 502 if { status 503 } ${found('backend')} !${found('answered')}
  http-after-response set-var(txn.relayed) var(txn.address) unless { srv_name -m beg relay }
  http-after-response set-header swarmctl-entry %[var(txn.relayed)] if ${found('relayed')}

backend newer
  retries 0
  ${relayServer('relay')}`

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

/** A filter costs time for every request of its back end, so each transport has a back end without any. */
function backends(transport: Transport): string {
  const { id, isH2c, trust } = transport
  const server = `0.0.0.0:0 weight 0 ${serverOptions(transport).join(' ')}`
  const common = `retries 1
  retry-on conn-failure empty-response
  option redispatch 1
  http-reuse always
  http-request set-retries 0 if ${found('last')}
  http-request set-timeout server var(txn.timeout) if ${found('timeout')}
  http-response set-timeout server ${FOREVER} if ${found('timeout')}
  use-server %[var(txn.server,pooled)] if TRUE
  server pooled ${server} pool-conn-name var(txn.pool) pool-purge-delay 500ms
  server fresh ${server} pool-max-conn 0
  # Only while HAProxy chooses the next server can it tell how the first attempt has failed, and it needs two servers to choose from.
  balance hash lua.judge
  ${lines(['relay', 'relay2'].map((name) => relayServer(name, isH2c || trust ? 'proto h2 ws h1' : '')))}`
  return `backend ${id}
  ${common}

backend ${id}-counted
  filter lua.body
  ${common}

backend ${id}-gzip
  filter compression
  filter lua.body
  http-response set-var(txn.etag) res.fhdr(etag)
  http-response set-var(txn.encoding) res.fhdr(content-encoding)
  compression algo gzip
  compression minsize-res 512
  compression type ${COMPRESSED_TYPES.join(' ')}
  ${common}`
}

function serverOptions({ id, isH2c, proxyProtocol, trust }: Transport): readonly string[] {
  const roots = trust === 'public' ? PUBLIC_ROOTS : `${PROGRAM_FOLDER}/roots-${id}.pem`
  // A resumed session skips the check of the name, and all services share this server's sessions.
  const tls = `ssl sni var(txn.sni) alpn h2,http/1.1 ws h1 no-ssl-reuse verify ${trust === 'any' ? 'none' : `required ca-file ${roots}`}`
  return [
    ...(isH2c ? ['proto h2'] : []),
    ...(trust ? [tls] : []),
    ...(proxyProtocol ? [proxyProtocol === 'v1' ? 'send-proxy' : 'send-proxy-v2'] : []),
  ]
}
