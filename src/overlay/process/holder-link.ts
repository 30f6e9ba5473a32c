// The server's connection to its holder, the process that keeps the sockets open while a server restarts. The holder sends its sockets to
// the server, and opens further ones when the server asks for them. If the holder dies, the server starts a new holder and sends it all
// sockets.

import { spawn } from 'node:child_process'
import { CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { nodeProgram } from '../../lib/process/node-program.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { openInChild } from './holder.ts'
import { type FromHolder, type FromServer, HOLDER_PROTOCOL, type OpenFailure } from './holder-protocol.ts'
import { type RawHandle, receivedHandle, type SocketSpec } from './raw-socket.ts'

/** Channel to the holder. The first holder is the parent of this process; a holder that replaced it is a child. */
interface Channel {
  readonly connected: boolean
  send(message: FromServer, handle?: RawHandle): void
}

export interface HolderLinkOptions {
  readonly program: string
  /** Command-line arguments after the command name, the same for holder and server. */
  readonly arguments: readonly string[]
  /** True: this server ends when its holder has died, and systemd restarts swarmd-net. False: the server starts a new holder. */
  readonly supervised: boolean
  /** Called when this process must shut down. */
  readonly onStop: () => void
  readonly clock: Clock
  readonly log: Log
}

const START_TIMEOUT_MS = 10_000
const RESTART_PAUSE_MS = 1000

export class HolderLink {
  readonly #options: HolderLinkOptions
  readonly #sockets = new Map<string, RawHandle>()
  readonly #opening = new Map<number, (failures: readonly OpenFailure[]) => void>()
  #channel: Channel
  #nextId = 1
  #pid = 0
  #closed = false
  #started: () => void = () => {}
  #orphaned: () => void = () => {}
  /** Resolves with true when the holder has sent all sockets, or with false if it died before that. */
  readonly #hasStarted: Promise<boolean>

  constructor(options: HolderLinkOptions) {
    this.#options = options
    if (!process.send) throw new CodedError('NO_HOLDER', 'this command is for swarmd-net itself')
    this.#hasStarted = new Promise((resolve) => {
      this.#started = () => resolve(true)
      this.#orphaned = () => resolve(false)
    })
    this.#channel = {
      get connected() {
        return process.connected
      },
      send: (message, handle) => void process.send?.(message, handle, {}, () => {}),
    }
    const channel = this.#channel
    process.on('message', (message, handle) => this.#onMessage(channel, message as FromHolder, handle))
    process.on('disconnect', () => this.#onGone(channel))
    if (!process.connected) process.nextTick(() => this.#onGone(channel)) // the holder died while this process was starting
    this.#send({ kind: 'hello', pid: process.pid })
  }

  get pid(): number {
    return this.#pid
  }

  /**
   * Waits until the holder has sent all its sockets.
   * @throws {CodedError} HOLDER_SILENT
   */
  async start(): Promise<void> {
    await new Promise<void>((resolve, reject) => {
      const timer = this.#options.clock.setTimer(START_TIMEOUT_MS, () =>
        reject(new CodedError('HOLDER_SILENT', 'the holder process does not answer')),
      )
      void this.#hasStarted.then((whole) => {
        timer.cancel()
        if (whole) resolve()
        else reject(new CodedError('HOLDER_SILENT', 'the holder process died before it had sent all sockets'))
      })
    })
  }

  socket(name: string): RawHandle | undefined {
    return this.#sockets.get(name)
  }

  /**
   * Asks the holder to open sockets in a network namespace and to keep them open. Skips those that it already has.
   * @param netns path of the namespace
   * @throws {CodedError} SOCKET_FAILED
   */
  async open(netns: string, wanted: readonly SocketSpec[]): Promise<void> {
    const sockets = wanted.filter(({ name }) => !this.#sockets.has(name))
    if (sockets.length === 0) return
    const id = this.#nextId++
    const failures = await new Promise<readonly OpenFailure[]>((resolve) => {
      this.#opening.set(id, resolve)
      this.#send({ kind: 'open', id, netns, sockets })
    })
    const [failure] = failures
    if (failure) throw new CodedError('SOCKET_FAILED', `${failure.name}: ${failure.message}`, { retryable: true })
  }

  /** Opens sockets in a network namespace for this process alone. Never rejects: sockets that failed are missing. */
  async openUnheld(netns: string, sockets: readonly SocketSpec[]): Promise<ReadonlyMap<string, RawHandle>> {
    return (await openInChild(this.#options, netns, sockets)).opened
  }

  get names(): readonly string[] {
    return [...this.#sockets.keys()]
  }

  /** Closes these sockets here and in the holder. Does not close the `Server` objects that use them. */
  drop(names: readonly string[]): void {
    if (names.length === 0) return
    for (const name of names) {
      this.#sockets.get(name)?.close()
      this.#sockets.delete(name)
    }
    this.#send({ kind: 'drop', names })
  }

  /** Asks the holder to stop this server process and to start the next one from the main file `program`. */
  replaceServer(program: string): void {
    this.#send({ kind: 'replace-server', program })
  }

  /** Stops the holder, which stops this server first. */
  end(): void {
    this.#send({ kind: 'end' })
  }

  /** Call this before the server ends. A holder that dies afterwards is not replaced. */
  close(): void {
    this.#closed = true
  }

  #send(message: FromServer, handle?: RawHandle): void {
    if (this.#channel.connected) this.#channel.send(message, handle)
  }

  #onMessage(channel: Channel, message: FromHolder, handle: unknown): void {
    if (channel !== this.#channel) return
    switch (message.kind) {
      case 'socket': {
        const raw = receivedHandle(handle)
        if (raw) this.#sockets.set(message.name, raw)
        return
      }
      case 'start':
        this.#pid = message.pid
        this.#started()
        // A holder with another protocol version may not understand later messages.
        if (message.protocol !== HOLDER_PROTOCOL) this.#replaceHolder()
        return
      case 'opened':
        this.#opening.get(message.id)?.(message.failures)
        this.#opening.delete(message.id)
        return
      case 'ping':
        this.#send({ kind: 'pong' })
        return
      case 'stop':
        this.#options.onStop()
        return
    }
  }

  #replaceHolder(): void {
    this.#send({ kind: 'release' })
    this.#startHolder()
  }

  #onGone(channel: Channel): void {
    if (channel !== this.#channel || this.#closed) return
    if (this.#pid === 0) {
      this.#orphaned() // `start` fails: a new holder would lack the sockets that were not sent
      return
    }
    if (this.#options.supervised) {
      this.#options.onStop()
      return
    }
    this.#options.log.warn({ pid: this.#pid }, 'the holder process died: starting another one')
    this.#startHolder()
  }

  #startHolder(): void {
    const { program, log, clock } = this.#options
    const child = spawn(nodeProgram(), [program, 'hold', ...this.#options.arguments], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      detached: true,
    })
    const channel: Channel = {
      get connected() {
        return child.connected
      },
      send: (message, handle) => void child.send(message, handle, {}, () => {}),
    }
    this.#channel = channel
    child.on('error', (error) => {
      log.error({ reason: error.message }, 'cannot start a holder process')
      clock.setTimer(RESTART_PAUSE_MS, () => {
        if (this.#channel === channel && !this.#closed) this.#startHolder()
      })
    })
    child.on('message', (message, handle) => this.#onMessage(channel, message as FromHolder, handle))
    child.on('disconnect', () => {
      if (child.pid !== undefined) this.#onGone(channel) // without a pid, the `error` listener tries again
    })
    child.unref()
    this.#send({ kind: 'hello', pid: process.pid })
    for (const [name, handle] of this.#sockets) this.#send({ kind: 'hold', name }, handle)
    this.#send({ kind: 'held' })
    // Calls of `open` get no answer from the old holder any more. Let them fail, so that their callers try again.
    for (const answer of this.#opening.values()) {
      answer([{ name: 'holder', code: '', message: 'the holder process died' }])
    }
    this.#opening.clear()
  }
}
