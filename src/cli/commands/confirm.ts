// Asks the user to confirm a change.

import { createInterface } from 'node:readline'
import type { Context } from '../command.ts'

/** Returns true if the user answers "y". The end of the input counts as "no". */
export async function confirm({ stdin, stdout }: Context, question: string): Promise<boolean> {
  stdout.write(question)
  const lines = createInterface({ input: stdin })
  const answer = await lines[Symbol.asyncIterator]().next()
  // An open readline interface would keep the process alive.
  lines.close()
  return !answer.done && String(answer.value).trim().toLowerCase() === 'y'
}
