// Tasks that speak HTTPS with a certificate of the test's choice, and count what reaches them.

import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import { createSecureServer, type Http2SecureServer } from 'node:http2'
import { createServer, type Socket } from 'node:net'
import type { Test } from 'tap'
import type { Certificate, Config } from '../../../src/api/objects.ts'
import { createKey, createLeafCertificate, publicKeyOf } from '../../../src/lib/crypto/x509.ts'
import { WEB_ROOT } from '../../support/label-sites.ts'
import { aConfig } from '../../support/objects.ts'

export const SECURE_PORT = 8443
export const DAY_MS = 86_400_000

export interface Identity {
  readonly cert: string
  readonly key: string
}

export interface SecureTask {
  /** By default, it answers with the version of HTTP, the server name of the handshake, and the body of the request. */
  readonly server: Http2SecureServer
  /** the open connections */
  readonly sockets: ReadonlySet<Socket>
  readonly seen: { handshakes: number; bytes: number; readonly proxyLines: string[] }
}

interface Issued {
  readonly dnsNames?: readonly string[]
  readonly addresses?: readonly (readonly number[])[]
  readonly root?: Certificate
  readonly notBeforeMs?: number
  readonly notAfterMs?: number
}

export function issue({ dnsNames = [], addresses = [], root = WEB_ROOT, ...dates }: Issued): Identity {
  const key = createKey()
  const cert = createLeafCertificate({
    issuerPem: root.certPem,
    issuerKeyPem: root.keyPem,
    subject: { commonName: 'task' },
    publicKey: publicKeyOf(key),
    dnsNames,
    addresses: addresses.map((bytes) => Uint8Array.from(bytes)),
    serial: Buffer.concat([Buffer.of(1), randomBytes(8)]),
    notBeforeMs: Date.now() - 2 * DAY_MS,
    notAfterMs: Date.now() + 2 * DAY_MS,
    ...dates,
  })
  return { cert, key }
}

export function trusting(Name: string, ...pems: readonly string[]): Config {
  return aConfig(Name, { spec: { Name, Data: btoa(pems.join('')) } })
}

/** Runs until the end of `t`. @param readsProxyLine whether each connection begins with a line of the PROXY protocol */
export async function secureTask(
  t: Test,
  address: string,
  identity: Identity,
  readsProxyLine = false,
): Promise<SecureTask> {
  const seen: SecureTask['seen'] = { handshakes: 0, bytes: 0, proxyLines: [] }
  const server = createSecureServer({ ...identity, allowHTTP1: true }, (request, response) => {
    const { servername } = request.socket as { servername?: string | false }
    response.setHeader('x-seen', `${request.httpVersion} ${servername || '-'}`)
    response.addTrailers({ 'grpc-status': '0' })
    request.pipe(response)
  })
  server.on('secureConnection', (socket) => {
    seen.handshakes++
    socket.on('close', () => {
      seen.bytes += socket.bytesRead
    })
  })
  const sockets = new Set<Socket>()
  const listener = createServer((socket) => {
    sockets.add(socket.on('close', () => sockets.delete(socket)).on('error', () => {}))
    if (!readsProxyLine) return void server.emit('connection', socket)
    socket.once('data', (chunk: Buffer) => {
      const end = chunk.indexOf('\r\n')
      seen.proxyLines.push(chunk.toString('latin1', 0, end))
      socket.pause().unshift(chunk.subarray(end + 2))
      server.emit('connection', socket)
    })
  })
  await once(listener.listen(SECURE_PORT, address), 'listening')
  t.teardown(() => {
    listener.close()
    for (const socket of sockets) socket.destroy()
  })
  return { server, sockets, seen }
}
