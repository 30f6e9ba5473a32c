// HTTP requests to servers outside the cluster: the receivers of notifications, and ACME servers. Those with https go through the proxy in
// HTTPS_PROXY, by Go's rules, so that the Docker Engine's proxy settings work here too.

import { type IncomingMessage, type OutgoingHttpHeaders, request as plainRequest, STATUS_CODES } from 'node:http'
import { request as tlsRequest } from 'node:https'
import { isIP, type Socket } from 'node:net'
import { unescape as decodePercent } from 'node:querystring'
import { connect } from 'node:tls'
import { CodedError, errorCode } from '../lib/errors.ts'
import { containsAddress, parseAddress, parseCidr } from '../lib/ip/cidr.ts'
import { responseTo } from '../lib/net/http-exchange.ts'

export interface OutsideRequest {
  readonly url: string
  readonly method: string
  readonly headers: OutgoingHttpHeaders
  readonly body: string | undefined
  /** the only root certificates to trust for this server; undefined: those that Node.js trusts by default */
  readonly ca?: string | undefined
  readonly signal: AbortSignal
}

type Environment = Readonly<Record<string, string | undefined>>

/**
 * Connection options that give each address of a host more time. Node.js moves on to the next address after only 250 ms by default, which
 * can be too short for a server on another continent.
 */
const CONNECTION = { agent: false, autoSelectFamilyAttemptTimeout: 2_500 } as const
const NEVER_PROXIED: readonly string[] = ['localhost', '127.0.0.0/8', '::1']

/**
 * Resolves with the head of the answer; the caller reads or destroys the rest.
 * @throws {CodedError} PROXY_FAILED, whose message names neither the server nor the proxy's password; or the errors of Node.js
 */
export async function outsideRequest(request: OutsideRequest): Promise<IncomingMessage> {
  const { method, headers, body, ca, signal } = request
  const url = new URL(request.url)
  const proxy = proxyFor(url, process.env)
  const socket = proxy && (await tunnel(proxy, url, signal))
  const host = hostOf(url)
  const way = socket
    ? { defaultPort: 443, createConnection: () => connect({ socket, host, ca, servername: isIP(host) ? '' : host }) }
    : { ...CONNECTION, ca }
  const outgoing = requester(url)(url, { method, headers, signal, ...way })
  outgoing.on('close', () => socket?.destroy())
  return responseTo(outgoing, body)
}

/** @throws {CodedError} PROXY_FAILED */
export function proxyFor(url: URL, environment: Environment): URL | undefined {
  const given = environment.HTTPS_PROXY || environment.https_proxy
  const exceptions = (environment.NO_PROXY || environment.no_proxy || '').toLowerCase().split(/[\s,]+/)
  if (!given || url.protocol !== 'https:' || [...NEVER_PROXIED, ...exceptions].some((one) => covers(one, url)))
    return undefined
  const text = given.includes('://') ? given : `http://${given}`
  if (/^https?:/i.test(text) && URL.canParse(text)) return new URL(text)
  throw new CodedError('PROXY_FAILED', 'HTTPS_PROXY is not an address such as http://proxy.example.com:3128')
}

/** Whether an entry of NO_PROXY matches the URL. A name matches its subdomains too; with a leading dot, it matches only them. */
function covers(exception: string, url: URL): boolean {
  const [, bracketed, plain, port] = /^(?:\[(.+)\]|([^:]+))(?::(\d+))?$/.exec(exception) ?? []
  if (port !== undefined && port !== portOf(url)) return false
  const [name, host] = [bracketed ?? plain ?? exception, hostOf(url)]
  if (name === '*' || name === '') return name === '*'
  const address = parseAddress(host)
  if (!address) return name === host || host.endsWith(name.replace(/^(\*?\.)?/, '.'))
  const range = parseCidr(name.includes('/') ? name : `${name}/${name.includes(':') ? 128 : 32}`)
  return range !== undefined && containsAddress(range, address)
}

function tunnel(proxy: URL, url: URL, signal: AbortSignal): Promise<Socket> {
  const path = `${url.hostname}:${portOf(url)}`
  const login = Buffer.from(decodePercent(`${proxy.username}:${proxy.password}`)).toString('base64')
  const headers = { host: path, ...(proxy.username && { 'proxy-authorization': `Basic ${login}` }) }
  // Otherwise Node.js would use the name in the Host header as the proxy's TLS server name.
  const servername = isIP(hostOf(proxy)) ? '' : proxy.hostname
  return new Promise((resolve, reject) => {
    const fail = (what: string): void => reject(new CodedError('PROXY_FAILED', `the proxy in HTTPS_PROXY ${what}`))
    requester(proxy)(proxy.origin, { method: 'CONNECT', path, headers, servername, signal, ...CONNECTION })
      .on('connect', ({ statusCode = 0 }, socket) => {
        if (statusCode >= 200 && statusCode < 300) return resolve(socket)
        socket.destroy()
        fail(`answered ${statusCode} ${STATUS_CODES[statusCode] ?? ''}`.trim())
      })
      .on('error', (error) => fail(`gave no valid answer (${errorCode(error) ?? 'no code'})`))
      .end()
  })
}

function requester({ protocol }: URL): typeof tlsRequest {
  return protocol === 'https:' ? tlsRequest : plainRequest
}

function hostOf({ hostname }: URL): string {
  return hostname.replace(/^\[|\]$/g, '')
}

function portOf({ port }: URL): string {
  return port || '443'
}
