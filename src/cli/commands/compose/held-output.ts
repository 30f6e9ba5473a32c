// Keeps the progress lines of `compose run` from a script, because cron mails each line.

import { Writable } from 'node:stream'
import type { Context } from '../../command.ts'

/** Of a long build, only the end explains a failure. */
const MAX_HELD_CHARACTERS = 64 * 1024

/**
 * Runs `work` with a context whose standard output, which belongs to the command, goes to standard error. Warnings pass at once.
 * @param isShown false: the output is printed only if `work` fails
 */
export async function withHeldOutput<T>(
  context: Context,
  isShown: boolean,
  work: (context: Context) => Promise<T>,
): Promise<T> {
  let held = ''
  const holder = new Writable({
    decodeStrings: false,
    write: (chunk: Buffer | string, _encoding, done) => {
      held = (held + chunk.toString()).slice(-MAX_HELD_CHARACTERS)
      done()
    },
  })
  try {
    return await work(Object.create(context, { stdout: { value: isShown ? context.stderr : holder } }) as Context)
  } catch (error) {
    context.stderr.write(held)
    throw error
  }
}
