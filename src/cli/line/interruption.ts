/** The exit code that shells report for a program that SIGINT has ended. */
export const INTERRUPTED_EXIT_CODE = 130

/** Handles Ctrl-C for one command. Ctrl-C ends the program as usual, unless the command has called `signal`: then it aborts that signal. */
export class Interruption {
  #controller: AbortController | undefined
  readonly #abort = (): void => this.#controller?.abort()

  signal(): AbortSignal {
    if (!this.#controller) {
      this.#controller = new AbortController()
      process.once('SIGINT', this.#abort)
    }
    return this.#controller.signal
  }

  close(): void {
    process.off('SIGINT', this.#abort)
  }
}
