// The sections of HAProxy's configuration for a certificate that HAProxy cannot verify alone: one that is trusted without its issuer, or
// that must have an IP address. A back end sends its request as soon as the handshake has ended, which leaves no moment for a further
// check. So such a request goes in clear to the gate, which makes the TLS connection and holds all bytes until scripts/gate.lua agrees.

import { createHash } from 'node:crypto'
import { FOREVER, found, HANDSHAKE_TIMEOUT, lines, socket, TCP } from './config-words.ts'
import { proxyProtocolOption, rootsPath, type Transport } from './transports.ts'

/** The type of the field of the PROXY protocol that has `BACKEND|ADDRESS|NAME`. */
const ORDER_FIELD = '0xE1'
/** The request is written before the handshake, so the task cannot choose the protocol. */
const PROTOCOLS = { h1: 'http/1.1', h2: 'h2' } as const

/** HAProxy goes on without a filter that has failed to start, so a connection gets a back end only if the filter has said that it holds. */
const FRONTEND = `frontend gate
  mode tcp
  bind ${socket('gate.sock')} accept-proxy
  timeout client ${FOREVER}
  log ring@nowhere format raw local0
  # Without %B, HAProxy would log before the check.
  log-format "%B %[var(txn.unverified),lua.warn_of_gate]"
  filter lua.hold
  tcp-request content set-var(txn.order) fc_pp_tlv(${ORDER_FIELD})
  tcp-request content set-var(txn.unverified) var(txn.order),field(2,|,0)
  tcp-request content set-var(txn.name) var(txn.order),field(3,|,0)
  tcp-request content set-var(txn.sni) var(txn.name) unless { lua.expects_address -m bool }
  tcp-request content set-dst var(txn.order),field(2,|)
  use_backend %[var(txn.order),field(1,|)] if ${found('held')}`

export function gateSections(transports: readonly Transport[]): readonly string[] {
  const gated = transports.filter(({ gate }) => gate)
  return gated.length > 0 ? [FRONTEND, ...gated.flatMap(gateBackends)] : []
}

/** The address and options of a server that reaches tasks through the gate. */
export function throughGate({ id }: Transport, protocol: keyof typeof PROTOCOLS): string {
  const order = `set-proxy-v2-tlv-fmt(${ORDER_FIELD}) gate-${id}-${protocol}|%[var(txn.address)]|%[var(txn.sni)]`
  return `${socket('gate.sock')} weight 0 proto ${protocol} send-proxy-v2 ${order}`
}

/** OpenSSL verifies the chain at the server `issued`. If that fails, or no root could issue, `own` takes only a listed certificate. */
function gateBackends(transport: Transport): readonly string[] {
  const { id, gate } = transport
  const { ownCertificates: own, hasIssuers } = gate!
  const digests = own.map((der) => createHash('sha256').update(der, 'base64').digest('hex'))
  return Object.entries(PROTOCOLS).map(([protocol, alpn]) => {
    const server = `0.0.0.0:0 ssl sni var(txn.sni) alpn ${alpn} no-ssl-reuse ${proxyProtocolOption(transport)}`
    return `backend gate-${id}-${protocol}
  ${TCP}
  ${HANDSHAKE_TIMEOUT}
  retries ${hasIssuers && own.length > 0 ? 1 : 0}
  option redispatch 1
  acl trusted srv_name -m str issued
  ${lines(digests.map((digest) => `acl trusted ssl_s_der,sha2(256) -m bin ${digest}`))}
  tcp-response content reject unless trusted { lua.is_certified -m bool }
  tcp-response content set-var(txn.verified) bool(1)
  tcp-response content unset-var(txn.unverified)
  ${hasIssuers ? `use-server issued if TRUE\n  server issued ${server} weight 0 verify required ca-file ${rootsPath(transport)}` : ''}
  # With only one server to choose from, HAProxy would wait a second before it tries that one.
  ${own.length > 0 ? lines(['own', 'own2'].map((name) => `server ${name} ${server} verify none`)) : ''}`
  })
}
