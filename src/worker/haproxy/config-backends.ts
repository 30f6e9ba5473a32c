// The sections of HAProxy's configuration that reach tasks: a back end for each transport, and the relay for a second attempt.

import { throughGate } from './config-gate.ts'
import { FOREVER, found, HANDSHAKE_TIMEOUT, lines, PROGRAM_FOLDER, socket, TCP, UNSHARED } from './config-words.ts'
import { proxyProtocolOption, rootsPath, type Transport } from './transports.ts'

/** The type of the field of the PROXY protocol in which a request tells the relay where it must go. */
const ORDER_FIELD = '0xE0'
/**
 * A request fails if the task closes an idle connection just as the proxy reuses it. By default, Starman waits 1 s, gunicorn 2 s, and
 * Node.js, Apache and uvicorn 5 s. HAProxy has no such time, so each period of this length has its own pool.
 */
const POOL_MS = 750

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

/** By the first two letters of how a request has ended, the cause of a failure that HAProxy has answered itself. */
export const FAILURES: Readonly<Record<string, string>> = {
  SC: '502 no connection to the task, or its certificate is invalid',
  sC: '502 the task does not accept the connection',
  SH: '502 the task has closed the connection without an answer',
  PH: '502 the task gave no valid answer',
  sH: '504 the task did not answer in time',
}

/** A part of a log's format. It writes nothing there, but a line for each such failure to the container's log. */
export const WARN = `%[txn.sess_term_state,map_str(${PROGRAM_FOLDER}/failures.map),concat(|,txn.route),concat(|,txn.request),lua.warn]`

/** What follows the choice of an address. If the script has failed, HAProxy goes on with the next rule, so the first one refuses. */
export const FORWARD = `# for bytes above 127 in a URL; the script checks what else this lets through
  option accept-unsafe-violations-in-http-request
  option dontlognull
  http-request deny deny_status 500 unless ${found('backend')}
  http-request set-dst var(txn.address)
  http-request set-dst-port var(txn.port)
  use_backend %[var(txn.backend)]
  default_backend newer
  http-response lua.remove_hop_headers if { res.fhdr(connection) -m found } !{ status 101 }
  http-after-response set-status 502 if { status 503 } { txn.sess_term_state -m str SC sC }`

/** For a request that has passed the relay, which tells the address that it has reached in a header. */
const FROM_RELAY = `acl relayed srv_name -m beg relay
  http-after-response unset-var(txn.address) if relayed
  http-after-response set-var(txn.address) res.fhdr(swarmctl-entry) if relayed
  http-after-response del-header swarmctl-entry if relayed`

function relayServer(name: string, options = ''): string {
  const order = `set-proxy-v2-tlv-fmt(${ORDER_FIELD}) %[lua.order]`
  return `server ${name} ${socket('relay.sock')} ${UNSHARED} send-proxy-v2 ${order} ${options}`
}

/**
 * HAProxy can repeat a request only at a server of its configuration. That server is the relay, in which the script chooses another
 * address. The newest process has its socket, so an old one also passes it the requests for which it has no back end.
 */
export const RELAY = `frontend relay
  bind ${socket('relay.sock')} accept-proxy
  timeout client ${FOREVER}
  log ring@nowhere format raw local0
  log-format "${WARN}"
  http-request set-var(txn.order) fc_pp_tlv(${ORDER_FIELD})
  http-request lua.relay
  ${FORWARD}
  http-response set-var(txn.reached) bool(1)
  http-after-response set-header swarmctl-failed yes unless ${found('reached')}
  http-after-response set-header swarmctl-entry %[var(txn.address)] if ${found('address')}

backend newer
  retries 0
  ${FROM_RELAY}
  ${relayServer('relay')}`

/** Tells the script whether a task listens. The script's own sockets try a closed port for three seconds. */
export const KNOCK = `listen knock
  ${TCP}
  bind ${socket('knock.sock')} accept-proxy
  no option idle-close-on-response
  retries 0
  tcp-response content lua.knocked
  server task 0.0.0.0:0`

/** Ranges count the plain bytes. HAProxy would make the tag a weak one; with the mark, `ETAG_RULES` can give the task its own back. */
const COMPRESSION = `filter compression
  compression algo gzip
  compression minsize-res 512
  compression type ${COMPRESSED_TYPES.join(' ')}
  http-response replace-header etag '^"(.*)"$' 'W/"\\1-gzip"' if { res.comp }
  http-response del-header accept-ranges if { res.comp }`

/** Jetty marks its own tags with two hyphens. */
export const ETAG_RULES = lines(
  ['if-match', 'if-none-match'].map((name) => `http-request replace-value ${name} '^W/"(.*[^-]|)-gzip"$' '"\\1"'`),
)

/** Otherwise a task gets the scheme https, or no authority, and some refuse that. */
const H2C_TARGET = 'http-request set-uri http://%[req.fhdr(host)]%[pathq] if { req.fhdr(host) -m len gt 0 }'

/** The gate is told the client's address, and HAProxy would reuse a connection to it only for that client. */
const NO_CLIENT = `http-request set-src ipv4(0.0.0.0)
  http-request set-src-port int(0)`

/** HAProxy would pass an answer from HTTP/2 on in chunks, which HTTP/1.0 does not know. It can undo only chunks that it has received. */
const OLD_CLIENT = `use-server relay-http1 if ${found('old')}`

/** A filter costs time for every request of its back end, so a transport has a back end for each choice of filters. */
export function backends(transport: Transport): readonly string[] {
  const { id, isH2c, trust, gate, proxyProtocol } = transport
  const server = gate ? throughGate(transport, 'h1') : directServer(transport)
  // Without pool-low-conn, the pool would hold only as many connections as are in use at once, for all services together.
  const pool = `pool-conn-name date(0,ms),div(${POOL_MS}),concat(,txn.sni) pool-purge-delay 500ms pool-low-conn 10000`
  const [pooled, fresh] = isH2c && proxyProtocol ? [UNSHARED, UNSHARED] : [pool, 'pool-max-conn 0']
  const common = `retries 1
  retry-on conn-failure empty-response
  option redispatch 1
  http-reuse always
  ${trust ? HANDSHAKE_TIMEOUT : ''}
  # Some programs write a space into a header's name. Browsers refuse such an answer, so the header goes.
  option accept-unsafe-violations-in-http-response
  http-response del-header " " -m sub
  ${isH2c ? lines([H2C_TARGET, 'http-request set-var(txn.h2c) bool(1)']) : ''}
  http-request set-retries 0 if ${found('last')}
  http-request set-timeout server var(txn.timeout) if ${found('timeout')}
  http-response set-timeout server ${FOREVER} if ${found('timeout')}
  ${FROM_RELAY}
  ${gate && !proxyProtocol ? NO_CLIENT : ''}
  ${isH2c || trust ? OLD_CLIENT : ''}
  ${gate ? grpcServer(transport) : ''}
  use-server %[var(txn.server)] if ${found('server')}
  use-server pooled if TRUE
  server pooled ${server} ${pooled}
  server fresh ${server} ${fresh}
  # Only while HAProxy chooses the next server can it tell how the first attempt has failed, and it needs two servers to choose from.
  balance hash lua.judge
  ${lines(['relay', 'relay2'].map((name) => relayServer(name, isH2c || trust ? 'proto h2 ws h1' : '')))}
  # Over HTTP/2, the relay's 413 would end with its stream.
  ${relayServer('relay-http1', 'weight 0')}
  # Over HTTP/1, HAProxy passes on no length that the request has lacked.
  ${relayServer('relay-http2', 'weight 0 proto h2')}`
  const filters = {
    '': '',
    '-gzip': COMPRESSION,
    '-counted': 'filter lua.count',
    '-gzip-counted': `filter lua.count\n  ${COMPRESSION}`,
  }
  return Object.entries(filters).map(([suffix, filter]) => `backend ${id}${suffix}\n  ${filter}\n  ${common}`)
}

function directServer(transport: Transport): string {
  const { isH2c, trust } = transport
  // A resumed session skips the check of the name, and all services share this server's sessions.
  const tls = `ssl sni var(txn.sni) alpn h2,http/1.1 ws h1 no-ssl-reuse verify ${trust === 'any' ? 'none' : `required ca-file ${rootsPath(transport)}`}`
  return ['0.0.0.0:0 weight 0', isH2c && 'proto h2', trust && tls, proxyProtocolOption(transport)]
    .filter(Boolean)
    .join(' ')
}

/** Behind the gate, the usual server speaks HTTP/1.1. @returns the rule for gRPC, and the server for it */
function grpcServer(transport: Transport): string {
  return `use-server grpc if { req.fhdr(content-type) -m reg '^application/grpc($|[+;])' } !{ var(txn.server) -m beg relay }
  server grpc ${throughGate(transport, 'h2')} ${UNSHARED}`
}
