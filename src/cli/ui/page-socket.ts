// One WebSocket of the page, with backpressure in both directions, and the parser of the messages that the page sends through it.

import { on } from 'node:events'
import type { WebSocket } from 'ws'
import { LIMITS } from '../../api/limits.ts'
import { type PageAction, PLAN_CHOICES } from '../../api/page/actions.ts'
import type { PageRequest, StreamEnd, StreamStart, TerminalSize } from '../../api/page/protocol.ts'
import { isRecord } from '../../api/specs/spec-equality.ts'
import { CliError } from '../line/cli-error.ts'

/** With more unread messages than this, the socket is not read any further. */
const QUEUED_MESSAGES = 16
/** A browser repeats this close code in its answer. One that has closed first sends none, or another (RFC 6455, section 7.4.1). */
const NORMAL_CLOSURE = 1000

export class PageSocket {
  readonly #socket: WebSocket
  readonly #closed = new AbortController()
  readonly #messages: AsyncIterator<unknown[]>

  constructor(socket: WebSocket) {
    this.#socket = socket
    // Errors are ignored: an error closes the socket, so it cannot be reported to the page.
    socket.on('error', () => {}).once('close', () => this.#closed.abort())
    this.#messages = on(socket, 'message', { close: ['close'], highWaterMark: QUEUED_MESSAGES })
  }

  get closed(): AbortSignal {
    return this.#closed.signal
  }

  /** @returns the next message: a string for a text message, a Buffer for a binary one; undefined after the last message */
  async receive(): Promise<string | Buffer | undefined> {
    const next = await this.#messages.next().catch(() => undefined)
    if (!next || next.done) return undefined
    const [data, isBinary] = next.value as [Buffer, boolean]
    return isBinary ? data : data.toString()
  }

  start(start: StreamStart): void {
    this.#socket.send(JSON.stringify(start), () => {})
  }

  /** Resolves when the system has taken the bytes, or the socket has closed. */
  send(bytes: Uint8Array): Promise<void> {
    return new Promise((resolve) => this.#socket.send(bytes, { binary: true }, () => resolve()))
  }

  end(end: StreamEnd): void {
    this.#socket.send(JSON.stringify(end), () => {})
    this.#socket.close(NORMAL_CLOSURE)
  }

  /** Like `end`. @returns whether the page was still there to get it */
  async deliver(end: StreamEnd): Promise<boolean> {
    if (this.#socket.readyState !== this.#socket.OPEN) return false
    const code = new Promise<number>((resolve) => this.#socket.once('close', resolve))
    this.end(end)
    return (await code) === NORMAL_CLOSURE
  }
}

type Fields = Readonly<Record<string, unknown>>

/** A valid name cannot be mistaken for a flag, and has no `=`, which `service scale` uses as a separator. */
const NAME = /^[^-\s=\p{Cc}][^=\p{Cc}]{0,254}$/u
const MAX_TERMINAL_CELLS = 65_535

/** @throws {CliError} */
export function parsePageRequest(message: string | Buffer): PageRequest {
  const request = parseFields(message)
  if (request.kind === 'get') return { kind: 'get', path: text(request, 'path') }
  if (request.kind === 'act') return { kind: 'act', act: parseAction(fields(request.act)) }
  if (request.kind === 'dismiss') return { kind: 'dismiss', id: whole(request, 'id', 1) }
  if (request.kind === 'terminal')
    return { kind: 'terminal', taskId: name(request, 'taskId'), size: size(fields(request.size)) }
  throw invalid('kind', 'get, act, dismiss or terminal')
}

/** @throws {CliError} */
export function parseSize(message: string): TerminalSize {
  return size(parseFields(message))
}

function parseAction(given: Fields): PageAction {
  const kind = given.kind as PageAction['kind']
  switch (kind) {
    case 'scale':
      return { kind, service: name(given, 'service'), replicas: whole(given, 'replicas', 0) }
    case 'restart':
    case 'roll-back':
    case 'run-job':
      return { kind, service: name(given, 'service') }
    case 'start': {
      const [stack, service] = [name(given, 'stack'), name(given, 'service')]
      if (!service.startsWith(`${stack}_`) || !NAME.test(service.slice(`${stack}_`.length)))
        throw invalid('service', 'the name of its stack, "_" and a name of its own')
      return { kind, stack, service }
    }
    case 'roll-back-stack':
      return { kind, stack: name(given, 'stack'), release: whole(given, 'release', 1) }
    case 'drain':
    case 'activate':
      return { kind, node: name(given, 'node') }
    case 'plan':
    case 'deploy': {
      const file = text(given, 'file')
      if (Buffer.byteLength(file) > LIMITS.textFileBytes) throw invalid('file', `at most ${LIMITS.textFileBytes} bytes`)
      const choices = PLAN_CHOICES.map((choice) => [choice, flag(given, choice)] as const)
      return { kind, stack: name(given, 'stack'), file, ...Object.fromEntries(choices) }
    }
    default:
      throw invalid('kind', 'an action of the page')
  }
}

function flag(given: Fields, field: string): boolean {
  const value = given[field] ?? false
  if (typeof value !== 'boolean') throw invalid(field, 'true or false')
  return value
}

function size(given: Fields): TerminalSize {
  return { columns: whole(given, 'columns', 1, MAX_TERMINAL_CELLS), rows: whole(given, 'rows', 1, MAX_TERMINAL_CELLS) }
}

function parseFields(message: string | Buffer): Fields {
  try {
    return fields(JSON.parse(message.toString()))
  } catch {
    throw invalid('message', 'a JSON object')
  }
}

function fields(value: unknown): Fields {
  if (!isRecord(value)) throw invalid('message', 'a JSON object')
  return value
}

function text(given: Fields, key: string): string {
  const value = given[key]
  if (typeof value !== 'string') throw invalid(key, 'a text')
  return value
}

function name(given: Fields, key: string): string {
  const value = text(given, key)
  if (!NAME.test(value))
    throw invalid(key, 'a name of 1 to 255 characters, without "=" and without a "-" or blank at its start')
  return value
}

function whole(given: Fields, key: string, min: number, max: number = Number.MAX_SAFE_INTEGER): number {
  const value = given[key]
  if (typeof value === 'number' && Number.isInteger(value) && value >= min && value <= max) return value
  throw invalid(key, `a whole number from ${min} to ${max}`)
}

function invalid(key: string, wanted: string): CliError {
  return new CliError(`invalid ${key}: must be ${wanted}`)
}
