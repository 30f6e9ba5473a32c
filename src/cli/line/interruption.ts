import type { Clock } from '../../lib/time/clock.ts'

/** The exit code that shells report for a program that SIGINT has ended. */
export const INTERRUPTED_EXIT_CODE = 130
/** The same for SIGTERM. */
const TERMINATED_EXIT_CODE = 143

/** A SIGTERM that follows the first signal this soon is the same request: `timeout` signals its child, and then its process group. */
const REPEAT_MS = 1_000

/** Handles Ctrl-C for one command. Ctrl-C ends the program as usual, unless the command has called `signal`: then it aborts that signal. */
export class Interruption {
  readonly #clock: Clock
  #controller: AbortController | undefined
  #abortedMs: number | undefined
  #outlivesSession = false
  #isTerminated = false

  constructor(clock: Clock) {
    this.#clock = clock
  }

  signal(): AbortSignal {
    if (!this.#controller) {
      this.#controller = new AbortController()
      process.once('SIGINT', this.#abort)
      if (this.#outlivesSession) process.on('SIGTERM', this.#terminate)
    }
    return this.#controller.signal
  }

  /** Ignores SIGHUP from now on, and takes SIGTERM as Ctrl-C. Call it before `signal`. */
  outliveSession(): void {
    this.#outlivesSession = true
    process.on('SIGHUP', this.#ignore)
  }

  /** The program's exit code, given that of its command. A script must learn that SIGTERM has cut the command short. */
  exitCode(own: number): number {
    return this.#isTerminated ? TERMINATED_EXIT_CODE : own
  }

  close(): void {
    process.off('SIGINT', this.#abort).off('SIGTERM', this.#terminate).off('SIGHUP', this.#ignore)
  }

  readonly #ignore = (): void => {}

  readonly #abort = (): void => {
    this.#abortedMs = this.#clock.nowMs()
    process.off('SIGINT', this.#abort)
    this.#controller?.abort()
  }

  readonly #terminate = (): void => {
    this.#isTerminated = true
    if (this.#abortedMs === undefined) this.#abort()
    else if (this.#clock.nowMs() - this.#abortedMs >= REPEAT_MS) {
      this.close()
      process.kill(process.pid, 'SIGTERM')
    }
  }
}
