// Asks the user for a confirmation, or for a line with a secret, such as an unlock key, which the terminal must not show.

import { createInterface } from 'node:readline'
import { Writable } from 'node:stream'
import { LIMITS } from '../api/limits.ts'
import type { Context } from './command.ts'
import { CliError } from './line/cli-error.ts'

/** The exit code of a process that Ctrl-C has ended. */
const INTERRUPTED = 130

/**
 * Returns the first line of the input without surrounding blanks, or '' if there is no input.
 * @throws {CliError} after Ctrl-C, or if the line is too long
 */
export async function hiddenLine({ stdin, stdout }: Context, prompt: string): Promise<string> {
  const silent = new Writable({ write: (_chunk, _encoding, done) => done() })
  const lines = createInterface({ input: stdin, ...(stdin.isTTY ? { output: silent, terminal: true } : {}) })
  // The iterator must exist before the prompt is printed; otherwise an answer that comes at once would be lost.
  const answers = lines[Symbol.asyncIterator]()
  if (stdin.isTTY) stdout.write(prompt)
  let isInterrupted = false
  lines.once('SIGINT', () => {
    isInterrupted = true
    lines.close()
  })
  let sizeBytes = 0
  const count = (chunk: Buffer | string) => {
    sizeBytes += chunk.length
    if (sizeBytes > LIMITS.textFileBytes) lines.close()
  }
  stdin.on('data', count)
  const answer = await answers.next()
  lines.close()
  stdin.off('data', count)
  if (sizeBytes > LIMITS.textFileBytes)
    throw new CliError(`stdin: the line is too long: ${LIMITS.textFileBytes} bytes at most`)
  if (stdin.isTTY) stdout.write('\n')
  if (isInterrupted) throw new CliError('', INTERRUPTED)
  return answer.done ? '' : String(answer.value).trim()
}

/** Returns true if the user answers "y". The end of the input counts as "no". */
export async function confirm({ stdin, stdout }: Context, question: string): Promise<boolean> {
  stdout.write(question)
  const lines = createInterface({ input: stdin })
  const answer = await lines[Symbol.asyncIterator]().next()
  // An open readline interface would keep the process alive.
  lines.close()
  return !answer.done && String(answer.value).trim().toLowerCase() === 'y'
}
