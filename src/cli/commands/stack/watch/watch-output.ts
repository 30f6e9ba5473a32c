// Prints what `stack watch` does, between the lines of the logs.

import { relative } from 'node:path'
import { Writable } from 'node:stream'
import { StringDecoder } from 'node:string_decoder'
import { errorCode, errorMessage } from '../../../../lib/errors.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import { someOf } from '../../../../lib/text/some-of.ts'
import type { Context } from '../../../command.ts'
import { CliError } from '../../../line/cli-error.ts'

const MOST_NAMES = 4

export class WatchOutput {
  readonly #context: Pick<Context, 'stdout' | 'stderr'>

  constructor(context: Pick<Context, 'stdout' | 'stderr'>) {
    this.#context = context
  }

  readonly say = (text: string): void => void this.#context.stdout.write(prefixed(text))
  readonly warn = (text: string): void => void this.#context.stderr.write(prefixed(text))
}

/** A non-TTY stream that passes each complete line to `onLine`. */
export function lineStream(onLine: (line: string) => void): Writable {
  const decoder = new StringDecoder()
  let rest = ''
  return new Writable({
    write(chunk: Buffer, _, done) {
      const lines = (rest + decoder.write(chunk)).split(/\r\n?|\n/)
      rest = lines.pop() ?? ''
      for (const line of lines) if (line !== '') onLine(line)
      done()
    },
    final(done) {
      if (rest !== '') onLine(rest)
      done()
    },
  })
}

/** Lists the first names and counts the others: "a, b, c, d and 3 more". */
export function fewOf(names: readonly string[]): string {
  return someOf(names, MOST_NAMES)
}

export function localPaths(paths: readonly string[]): string {
  return fewOf(paths.map((path) => relative('.', path) || '.'))
}

/** Returns the message of an expected, operational error. Any other error is rethrown. */
export function problemOf(error: unknown): string {
  if (errorCode(error) === 'ECONNRESET') return 'the connection to the daemon was lost'
  if (error instanceof CliError || errorCode(error) !== undefined) return errorMessage(error)
  throw error
}

function prefixed(text: string): string {
  const lines = text.trimEnd().split(/\r*\n|\r+/)
  return lines.map((line) => `watch    | ${printable(line.replaceAll('\t', '  '))}\n`).join('')
}
