// The server of `swarmctl ui`. api/page/protocol.ts describes what it answers.

import { once } from 'node:events'
import { createServer, type IncomingMessage, type ServerResponse, STATUS_CODES } from 'node:http'
import type { AddressInfo } from 'node:net'
import { extname } from 'node:path'
import type { Duplex } from 'node:stream'
import { pipeline } from 'node:stream/promises'
import { gzipSync } from 'node:zlib'
import { type WebSocket, WebSocketServer } from 'ws'
import { LIMITS } from '../../api/limits.ts'
import { SOCKET } from '../../api/page/protocol.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'
import { DaemonError } from '../docker/client.ts'
import { CliError } from '../line/cli-error.ts'
import { isOwnHost, isOwnOrigin, isSecret, readablePath } from './guards.ts'
import { redirectHtml } from './open-browser.ts'
import { NOT_READABLE, problemText, type StreamSources, serveStream } from './serve-stream.ts'

export interface PageServerOptions extends StreamSources {
  readonly files: ReadonlyMap<string, PageFile>
  readonly random: Random
}

const HEADERS = {
  // The policy allows inline styles, because xterm.js and uPlot set them.
  'Content-Security-Policy':
    "default-src 'none'; script-src 'self'; style-src 'self' 'unsafe-inline'; img-src 'self' data:; connect-src 'self'; base-uri 'none'; form-action 'none'; frame-ancestors 'none'",
  'Cache-Control': 'no-store',
  'Cross-Origin-Opener-Policy': 'same-origin',
  'Cross-Origin-Resource-Policy': 'same-origin',
  'Referrer-Policy': 'no-referrer',
  'X-Content-Type-Options': 'nosniff',
  'X-Frame-Options': 'DENY',
}

const FORBIDDEN = 'copy the whole address that "swarmctl ui" has printed into the address bar of your browser'
const TOKEN_BYTES = 24

export class PageServer {
  readonly #options: PageServerOptions
  readonly #token: string
  /**
   * A one-time secret path that redirects to the page. The file that `openBrowser` opens links to this path, because the page's own address
   * refuses requests from another origin, such as that file.
   */
  #ticket: string | undefined
  readonly #http = createServer((request, response) => void this.#answer(request, response))
  readonly #sockets = new WebSocketServer({
    noServer: true,
    maxPayload: LIMITS.pageMessageBytes,
    handleProtocols: () => SOCKET.protocol,
  })
  readonly #streams = new Set<Promise<void>>()

  constructor(options: PageServerOptions) {
    const secret = (): string => Buffer.from(options.random.bytes(TOKEN_BYTES)).toString('hex')
    this.#options = options
    this.#token = secret()
    this.#ticket = secret()
    this.#http.on('upgrade', (request, socket, head) => this.#upgrade(request, socket, head))
  }

  /** @returns the page's address, and a one-time address that leads to it from any origin */
  async listen(port: number): Promise<{ readonly address: string; readonly entrance: string }> {
    try {
      await once(this.#http.listen(port, '127.0.0.1'), 'listening')
    } catch (error) {
      const cause = errorCode(error) === 'EADDRINUSE' ? 'another program has it' : errorMessage(error)
      throw new CliError(`cannot listen on port ${port}: ${cause}`)
    }
    const origin = `http://127.0.0.1:${(this.#http.address() as AddressInfo).port}`
    return { address: `${origin}/${this.#token}/`, entrance: `${origin}/${this.#ticket}` }
  }

  /** Resolves when all shells and commands have ended. */
  async close(): Promise<void> {
    this.#http.close()
    this.#http.closeAllConnections()
    this.#options.actions.interruptAll()
    for (const socket of this.#sockets.clients) socket.terminate()
    await Promise.all(this.#streams)
  }

  async #answer(request: IncomingMessage, response: ServerResponse): Promise<void> {
    const { headers, method, url = '' } = request
    for (const [name, value] of Object.entries(HEADERS)) response.setHeader(name, value)
    const [, secret = '', target] = /^\/([^/]*)(?:\/(.*))?$/s.exec(url) ?? []
    if (!isOwnHost(headers)) return sendJson(response, 403, { message: FORBIDDEN })
    if (this.#ticket !== undefined && isSecret(secret, this.#ticket)) {
      this.#ticket = undefined
      return void response.writeHead(200, { 'Content-Type': 'text/html' }).end(redirectHtml(`/${this.#token}/`))
    }
    if (!isOwnOrigin(headers) || !isSecret(secret, this.#token)) return sendJson(response, 403, { message: FORBIDDEN })
    if (method !== 'GET') return sendJson(response.setHeader('Allow', 'GET'), 405, { message: 'only GET is allowed' })
    if (target === undefined) return void response.writeHead(308, { Location: `/${this.#token}/` }).end()
    if (target.startsWith('api/')) return await this.#read(target.slice('api/'.length), response)
    const name = target.split('?')[0] || 'index.html'
    if (name === 'session') return sendJson(response, 200, this.#options.connection.session)
    if (name === 'failures') return sendJson(response, 200, this.#options.actions.failures.list)
    const file = this.#options.files.get(name)
    if (!file) return sendJson(response, 404, { message: 'page not found' })
    const takesGzip = /\bgzip\b/.test(String(headers['accept-encoding']))
    response.writeHead(200, { 'Content-Type': file.type, ...(takesGzip && { 'Content-Encoding': 'gzip' }) })
    response.end(takesGzip ? file.gzipped : file.text)
  }

  async #read(target: string, response: ServerResponse): Promise<void> {
    const path = readablePath(target)
    if (path === undefined) return sendJson(response, 403, { message: NOT_READABLE })
    const gone = new AbortController()
    response.once('close', () => response.writableFinished || gone.abort())
    try {
      await this.#options.connection.use(async (client) => {
        const answer = await client.stream('GET', path, { signal: gone.signal })
        const isJson = answer.headers['content-type']?.startsWith('application/json')
        response.writeHead(200, { 'Content-Type': isJson ? 'application/json' : 'application/octet-stream' })
        await pipeline(answer, response)
      })
    } catch (error) {
      if (response.headersSent) response.destroy()
      else sendJson(response, error instanceof DaemonError ? error.status : 502, { message: problemText(error) })
    }
  }

  #upgrade(request: IncomingMessage, socket: Duplex, head: Buffer): void {
    const { headers, url } = request
    socket.on('error', () => socket.destroy())
    const [protocol, secret = ''] = (headers['sec-websocket-protocol'] ?? '').split(/\s*,\s*/)
    const isOurs = isOwnHost(headers) && isOwnOrigin(headers) && isSecret(secret, this.#token)
    if (!isOurs || url !== SOCKET.path || protocol !== SOCKET.protocol) refuse(socket, 403)
    else if (this.#streams.size >= LIMITS.pageStreams) refuse(socket, 429)
    else this.#sockets.handleUpgrade(request, socket, head, (opened) => this.#serve(opened))
  }

  #serve(socket: WebSocket): void {
    const stream = serveStream(socket, this.#options).finally(() => this.#streams.delete(stream))
    this.#streams.add(stream)
  }
}

function sendJson(response: ServerResponse, status: number, value: unknown): void {
  response.writeHead(status, { 'Content-Type': 'application/json' }).end(`${JSON.stringify(value)}\n`)
}

function refuse(socket: Duplex, status: number): void {
  const answer = `HTTP/1.1 ${status} ${STATUS_CODES[status]}\r\nConnection: close\r\nContent-Length: 0\r\n\r\n`
  socket.end(answer, () => socket.destroy())
}

declare const SWARMCTL_PAGE: string | undefined

export interface PageFile {
  readonly type: string
  readonly text: string
  readonly gzipped: Buffer
}

const TYPES: Readonly<Record<string, string>> = {
  '.html': 'text/html; charset=utf-8',
  '.js': 'text/javascript; charset=utf-8',
  '.css': 'text/css; charset=utf-8',
  '.svg': 'image/svg+xml',
}

/** The files of the page. scripts/bundle.mjs puts them into the program. */
export function bundledPage(): ReadonlyMap<string, PageFile> {
  if (typeof SWARMCTL_PAGE !== 'string') throw new CliError('this build has no page: run dist/swarmctl.mjs')
  return pageFiles(JSON.parse(SWARMCTL_PAGE) as Record<string, string>)
}

/** @param texts the contents of the files, by file name */
export function pageFiles(texts: Readonly<Record<string, string>>): ReadonlyMap<string, PageFile> {
  return new Map(
    Object.entries(texts).map(([name, text]) => [
      name,
      { type: TYPES[extname(name)] ?? 'text/plain; charset=utf-8', text, gzipped: gzipSync(text) },
    ]),
  )
}
