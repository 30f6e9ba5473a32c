// An HTTP connection whose other end is a program, such as `ssh`. Written data goes to the program's standard input, and read data comes
// from its standard output. What a login shell prints before the first answer is left out.

import { type ChildProcess, type ChildProcessByStdio, spawn } from 'node:child_process'
import type { Socket } from 'node:net'
import { Duplex, type Readable, type Writable } from 'node:stream'
import { CodedError, errorCode } from '../errors.ts'
import { IS_WINDOWS } from '../files/local-path.ts'

const MAX_STDERR_CHARACTERS = 4096
const MAX_GREETING_BYTES = 64 * 1024
const ANSWER_START = 'HTTP/1.'

/** The children share one listener, because Node warns about more than ten. */
const running = new Set<ChildProcess>()
const killAll = (): void => {
  for (const child of running) child.kill()
}

export class CommandConnection extends Duplex {
  readonly #child: ChildProcessByStdio<Writable, Readable, Readable>
  #complaint = ''
  /** Whether the connection waits in the pool of an HTTP agent. */
  #isIdle = false
  /** the output so far; undefined once the first answer has begun */
  #greeting: Buffer | undefined = Buffer.alloc(0)

  /**
   * If the program cannot be started or its exit code is not 0, the connection fails with COMMAND_FAILED. The error's
   * message contains the program's standard error.
   * @param advice text for the error message: what the user should check
   * @param shown how the error message names the command
   */
  constructor(
    program: string,
    words: readonly string[],
    advice: string,
    shown: string = [program, ...words].join(' '),
  ) {
    super({ allowHalfOpen: true })
    // The program runs in its own session, as with the docker CLI. So Ctrl-C in the terminal reaches only this process,
    // which may still need the connection. On Windows, that would open a window for each jump host.
    const child = spawn(program, words, { stdio: ['pipe', 'pipe', 'pipe'], detached: !IS_WINDOWS })
    this.#child = child
    const fail = (why: string) => {
      const text = this.#complaint.trim() || (this.#greeting?.toString().trim() ?? '')
      this.destroy(new CodedError('COMMAND_FAILED', `command [${shown}] ${why}, ${advice}: stderr=${text}`))
    }
    child.on('error', (error) => {
      const isAbsent = errorCode(error) === 'ENOENT'
      fail(isAbsent ? 'could not be started: executable file not found in $PATH' : `failed: ${error.message}`)
    })
    // An error here means that the program has ended without reading its input. It is ignored, because the program's
    // exit code says why.
    child.stdin.on('error', () => {})
    child.stderr.on('data', (chunk: Buffer) => {
      this.#complaint = `${this.#complaint}${chunk.toString()}`.slice(-MAX_STDERR_CHARACTERS)
    })
    child.stdout.on('data', (chunk: Buffer) => {
      const data = this.#withoutGreeting(chunk)
      if (data && !this.push(data)) child.stdout.pause()
    })
    child.on('close', (code, signal) => {
      if (this.destroyed) return
      // An agent notices only that an idle connection closes, not that its data ends. It would send the next request into the void.
      if (this.#isIdle) return void this.destroy()
      if (code !== 0) return fail(`has exited with ${signal ? `signal ${signal}` : `exit status ${code}`}`)
      if (this.#greeting?.length) this.push(this.#greeting)
      this.push(null)
    })
    if (running.size === 0) process.once('exit', killAll)
    running.add(child)
  }

  #withoutGreeting(chunk: Buffer): Buffer | undefined {
    if (!this.#greeting) return chunk
    const output = Buffer.concat([this.#greeting, chunk])
    const start = output.indexOf(ANSWER_START)
    const isWaiting = start < 0 && output.length <= MAX_GREETING_BYTES
    this.#greeting = isWaiting ? output : undefined
    return isWaiting ? undefined : output.subarray(Math.max(start, 0))
  }

  override _read(): void {
    this.#child.stdout.resume()
  }

  override _write(chunk: Buffer, _encoding: string, done: () => void): void {
    this.#child.stdin.write(chunk, () => done())
  }

  override _final(done: () => void): void {
    this.#child.stdin.end(() => done())
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    running.delete(this.#child)
    if (running.size === 0) process.off('exit', killAll)
    this.#child.kill()
    done(error)
  }

  // An HTTP agent calls the following methods as on a socket. For example, it calls `unref` on an idle connection, so
  // that this connection does not keep the process alive.

  ref(): this {
    this.#isIdle = false
    this.#child.ref()
    for (const pipe of this.#pipes()) pipe.ref()
    return this
  }

  unref(): this {
    this.#isIdle = true
    this.#child.unref()
    for (const pipe of this.#pipes()) pipe.unref()
    return this
  }

  setKeepAlive(): this {
    return this
  }

  setNoDelay(): this {
    return this
  }

  setTimeout(): this {
    return this
  }

  #pipes(): readonly Socket[] {
    const { stdin, stdout, stderr } = this.#child
    return [stdin, stdout, stderr] as unknown as readonly Socket[]
  }
}
