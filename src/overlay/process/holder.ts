// The holder process of swarmd-net. The holder keeps the sockets open; the server process does all the work with them. When one of the two
// dies, the other starts it again, so that clients can always connect to the sockets.

import { type ChildProcess, spawn } from 'node:child_process'
import { backoffMs } from '../../lib/async/backoff.ts'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { nodeProgram } from '../../lib/process/node-program.ts'
import { signalProcess } from '../../lib/process/signal-process.ts'
import { type Clock, type Timer, untilMultipleMs } from '../../lib/time/clock.ts'
import { type FromHolder, type FromServer, HOLDER_PROTOCOL, type OpenFailure } from './holder-protocol.ts'
import {
  type OpenerMessage,
  openSocket,
  opensPassively,
  type RawHandle,
  receivedHandle,
  type SocketSpec,
} from './raw-socket.ts'

export interface HolderOptions {
  /** Path of swarmd-net's main file. */
  readonly program: string
  /** Command-line arguments of the server process, after the command `serve`. */
  readonly serverArguments: readonly string[]
  readonly clock: Clock
  readonly log: Log
}

/** Channel to the server. The server is a child of this process, or its parent if the server has started this holder. */
export interface Channel {
  send(message: FromHolder, handle: RawHandle | undefined, sent: (error: Error | null) => void): void
  onMessage(listener: (message: FromServer, handle: unknown) => void): void
  onClose(listener: () => void): void
}

/** Only guards against a hang. Node.js can take over ten seconds to start on a busy machine, and a retry only adds to the load. */
const OPEN_TIMEOUT_MS = 30_000
export const PING_EVERY_MS = 5000
/**
 * A server process that sends nothing for this time is killed: it hangs, and so would all calls of the engine to it.
 */
const SILENCE_MAX_MS = 20_000
/** If the server process ends after at least this time, it is restarted at once. After shorter runs, the pauses between restarts grow. */
const LONG_LIFE_MS = 10_000
const RESTART_PAUSE_MS = { first: 50, max: 5000 }

export class Holder {
  readonly #options: HolderOptions
  readonly #held = new Map<string, RawHandle>()
  #program: string
  #channel: Channel | undefined
  #serverPid: number | undefined
  #heardMs = 0
  #startedMs = 0
  #failures = 0
  /** True while a server that has lost its holder sends its sockets to this new holder. */
  #receiving = false
  #ending = false
  #end: () => void = () => {}
  /** Resolves when this process should exit. */
  readonly ended: Promise<void>

  constructor(options: HolderOptions) {
    this.#options = options
    this.#program = options.program
    this.ended = new Promise((resolve) => {
      this.#end = resolve
    })
    this.#watch()
  }

  hold(name: string, handle: RawHandle): void {
    const old = this.#held.get(name)
    this.#held.set(name, handle)
    if (old && old !== handle) old.close()
  }

  /**
   * Opens sockets and keeps them open. Returns those that could not be opened.
   * @param netns path of a network namespace; empty: this process's own
   */
  async open(netns: string, sockets: readonly SocketSpec[]): Promise<readonly OpenFailure[]> {
    const needsChild = netns !== '' || !sockets.every(opensPassively)
    const { opened, failures } = await (needsChild ? openInChild(this.#options, netns, sockets) : openHere(sockets))
    for (const [name, handle] of opened) this.hold(name, handle)
    return failures
  }

  /** Closes all sockets and ends this holder. Call it only while no server is running. */
  closeAll(): void {
    this.#ending = true
    for (const handle of this.#held.values()) handle.close()
    this.#held.clear()
    this.#end()
  }

  startServer(): void {
    if (this.#ending) return
    this.#startedMs = this.#options.clock.nowMs()
    const child = spawn(nodeProgram(), [this.#program, 'serve', ...this.#options.serverArguments], {
      stdio: ['ignore', 'inherit', 'inherit', 'ipc'],
      detached: true,
    })
    child.on('error', (error) => this.#options.log.error({ reason: error.message }, 'cannot start the server process'))
    child.on('exit', (code, signal) => {
      if (!this.#ending) this.#options.log.warn({ code, signal, pid: child.pid }, 'the server process ended')
    })
    this.#serverPid = child.pid
    this.#serve(childChannel(child))
  }

  #serve(channel: Channel): void {
    this.#channel = channel
    this.#listen(channel)
    for (const [name, handle] of this.#held) this.#send(channel, { kind: 'socket', name }, handle)
    this.#send(channel, { kind: 'start', protocol: HOLDER_PROTOCOL, pid: process.pid })
  }

  /** Takes over all sockets from a running server whose holder has died. */
  adopt(channel: Channel): void {
    this.#startedMs = this.#options.clock.nowMs()
    this.#channel = channel
    this.#receiving = true
    this.#listen(channel)
  }

  /** Shuts the server down, then ends this holder. */
  stop(): void {
    this.#ending = true
    if (this.#channel) this.#send(this.#channel, { kind: 'stop' })
    else this.#end()
  }

  #listen(channel: Channel): void {
    const { clock } = this.#options
    this.#heardMs = clock.nowMs()
    channel.onMessage((message, handle) => {
      this.#heardMs = clock.nowMs()
      if (this.#channel === channel) this.#onMessage(channel, message, handle)
    })
    channel.onClose(() => {
      if (this.#channel === channel) this.#onServerGone()
    })
  }

  #send(channel: Channel, message: FromHolder, handle?: RawHandle): void {
    channel.send(message, handle, (error) => {
      if (error) this.#options.log.debug({ reason: error.message }, 'cannot send a message to the server process')
    })
  }

  #onMessage(channel: Channel, message: FromServer, handle: unknown): void {
    switch (message.kind) {
      case 'hello':
        this.#serverPid = message.pid
        return
      case 'pong':
        return
      case 'open':
        void this.#openFor(channel, message.id, message.netns, message.sockets)
        return
      case 'drop':
        for (const name of message.names) {
          this.#held.get(name)?.close()
          this.#held.delete(name)
        }
        return
      case 'replace-server':
        this.#program = message.program
        this.#failures = 0
        this.#send(channel, { kind: 'stop' })
        return
      case 'release':
        this.#channel = undefined
        this.#ending = true
        this.#end()
        return
      case 'end':
        this.stop()
        return
      case 'hold': {
        const raw = receivedHandle(handle)
        if (raw) this.hold(message.name, raw)
        return
      }
      case 'held':
        this.#receiving = false
        this.#send(channel, { kind: 'start', protocol: HOLDER_PROTOCOL, pid: process.pid })
        return
    }
  }

  async #openFor(channel: Channel, id: number, netns: string, sockets: readonly SocketSpec[]): Promise<void> {
    const failures = await this.open(netns, sockets)
    for (const { name } of sockets) {
      const handle = this.#held.get(name)
      if (handle && !failures.some((failure) => failure.name === name))
        this.#send(channel, { kind: 'socket', name }, handle)
    }
    this.#send(channel, { kind: 'opened', id, failures })
  }

  #onServerGone(): void {
    const { clock, log } = this.#options
    this.#channel = undefined
    this.#serverPid = undefined
    if (this.#ending) {
      this.#end()
      return
    }
    if (this.#receiving) {
      // Some sockets are missing, so this holder cannot start a server. It also closes the lock sockets: while they are
      // open, no other swarmd-net can start.
      log.warn({ held: this.#held.size }, 'the server process died before it had sent all sockets')
      this.closeAll()
      return
    }
    if (clock.nowMs() - this.#startedMs >= LONG_LIFE_MS) this.#failures = 0
    const pauseMs = this.#failures === 0 ? 0 : backoffMs(RESTART_PAUSE_MS, this.#failures)
    this.#failures++
    clock.setTimer(pauseMs, () => this.startServer())
  }

  #watch(): void {
    const { clock, log } = this.#options
    const look = (): void => {
      if (this.#ending) return
      const channel = this.#channel
      if (channel) {
        if (clock.nowMs() - this.#heardMs > SILENCE_MAX_MS && this.#serverPid !== undefined) {
          log.error(
            { pid: this.#serverPid, silentMs: SILENCE_MAX_MS },
            'killing the server process: it does not answer',
          )
          this.#heardMs = clock.nowMs()
          signalProcess(this.#serverPid, 'SIGKILL')
        } else this.#send(channel, { kind: 'ping' })
      }
      this.#watchTimer = clock.setTimer(untilMultipleMs(clock.nowMs(), PING_EVERY_MS), look)
    }
    this.#watchTimer = clock.setTimer(untilMultipleMs(clock.nowMs(), PING_EVERY_MS), look)
    void this.ended.then(() => this.#watchTimer?.cancel())
  }

  #watchTimer: Timer | undefined
}

/** Channel to a server that this holder has started. It is exported for its test. */
export function childChannel(child: ChildProcess): Channel {
  return {
    send: (message, handle, sent) => {
      if (child.connected) child.send(message, handle, {}, sent)
    },
    onMessage: (listener) => void child.on('message', (message, handle) => listener(message as FromServer, handle)),
    onClose: (listener) => {
      // Usually all three events below fire. If the process could not start for lack of file descriptors, only `close` fires.
      let closed = false
      const close = (): void => {
        if (!closed) listener()
        closed = true
      }
      child.once('disconnect', close)
      child.once('exit', close)
      child.once('close', close)
    },
  }
}

/** Channel to the server that started this holder. */
export function parentChannel(): Channel {
  return {
    send: (message, handle, sent) => {
      if (process.connected) process.send?.(message, handle, {}, sent)
    },
    onMessage: (listener) => void process.on('message', (message, handle) => listener(message as FromServer, handle)),
    onClose: (listener) => {
      if (process.connected) process.once('disconnect', listener)
      else process.nextTick(listener) // The server died during the start of this process: no event will follow.
    },
  }
}

interface OpenedSockets {
  readonly opened: ReadonlyMap<string, RawHandle>
  readonly failures: readonly OpenFailure[]
}

async function openHere(sockets: readonly SocketSpec[]): Promise<OpenedSockets> {
  const opened = new Map<string, RawHandle>()
  const failures: OpenFailure[] = []
  for (const spec of sockets) {
    try {
      opened.set(spec.name, await openSocket(spec))
    } catch (error) {
      failures.push({ name: spec.name, code: errorCode(error) ?? '', message: errorMessage(error) })
    }
  }
  return { opened, failures }
}

/** Opens sockets in a child process. Never throws: if the child fails, each of its sockets is listed in `failures`. */
export async function openInChild(
  options: Pick<HolderOptions, 'program' | 'clock'>,
  netns: string,
  sockets: readonly SocketSpec[],
): Promise<OpenedSockets> {
  const opened = new Map<string, RawHandle>()
  const failures: OpenFailure[] = []
  const answered = (): number => opened.size + failures.length
  // In the child, descriptor 3 is the channel to this process, so the sockets that it inherits start at 4.
  const inherited = sockets.filter((spec) => spec.kind === 'fd')
  const specs = sockets.map((spec) => (spec.kind === 'fd' ? { ...spec, fd: 4 + inherited.indexOf(spec) } : spec))
  const command = [nodeProgram(), options.program, 'open', JSON.stringify(specs)]
  const [file = '', ...rest] = netns ? ['nsenter', `--net=${netns}`, '--', ...command] : command
  const child = spawn(file, rest, {
    stdio: ['ignore', 'inherit', 'inherit', 'ipc', ...inherited.map((spec) => spec.fd)],
  })
  await new Promise<void>((resolve) => {
    const timer = options.clock.setTimer(OPEN_TIMEOUT_MS, () => child.kill('SIGKILL'))
    const done = (): void => {
      timer.cancel()
      resolve()
    }
    child.once('error', (error) => {
      failures.push({ name: '', code: '', message: errorMessage(error) })
      done()
    })
    child.once('exit', done)
    child.on('message', (data, handle) => {
      const message = data as OpenerMessage
      const raw = receivedHandle(handle)
      if (message.kind === 'opened' && raw) opened.set(message.name, raw)
      else if (message.kind === 'failed') failures.push(message)
      if (answered() === sockets.length) child.send({ kind: 'done' })
    })
  })
  for (const { name } of sockets) {
    if (opened.has(name) || failures.some((failure) => failure.name === name)) continue
    failures.push({ name, code: '', message: failures.find((one) => one.name === '')?.message ?? 'not opened' })
  }
  return { opened, failures: failures.filter((failure) => failure.name !== '') }
}
