// There are two kinds of errors. A CodedError can happen in normal operation: callers check its code, and codes are also sent to other
// nodes. A failed assert is a bug and stops the process.

export interface CodedErrorOptions {
  /** the same call may succeed later without any change; default: false */
  readonly retryable?: boolean
  readonly cause?: unknown
  /** Data for programs (ids, limits). Must not contain secrets, because this data is sent to other nodes and logged. */
  readonly details?: Readonly<Record<string, unknown>>
}

/**
 * An error that can happen in normal operation. Programs check `code`, which never changes; `message` is for people and
 * may change.
 */
export class CodedError extends Error {
  readonly code: string
  readonly retryable: boolean
  readonly details: Readonly<Record<string, unknown>>

  constructor(code: string, message: string, options: CodedErrorOptions = {}) {
    super(message, options.cause === undefined ? undefined : { cause: options.cause })
    this.name = 'CodedError'
    this.code = code
    this.retryable = options.retryable ?? false
    this.details = options.details ?? {}
  }
}

/** A broken invariant, which means a bug. Catch it only to log it and stop. */
export class AssertionError extends Error {
  constructor(message: string) {
    super(message)
    this.name = 'AssertionError'
  }
}

export function assert(condition: unknown, message: string): asserts condition {
  if (!condition) throw new AssertionError(message)
}

/** The code of a CodedError or of a Node.js system error (ENOENT …); undefined for everything else. */
export function errorCode(error: unknown): string | undefined {
  if (error instanceof CodedError) return error.code
  if (error instanceof Error && 'code' in error && typeof error.code === 'string') return error.code
  return undefined
}

/** The text of any thrown value, for people. */
export function errorMessage(error: unknown): string {
  return error instanceof Error ? error.message : String(error)
}

/** For `catch`: a file that does not exist gives undefined, and other errors are thrown again. */
export function unlessMissing(error: unknown): undefined {
  if (errorCode(error) !== 'ENOENT') throw error
}
