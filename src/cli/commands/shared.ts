// Functions that several groups of commands share.

import type { Scope } from '../../api/settings/setting.ts'
import { parseCsvRecord } from '../../lib/go-text/csv.ts'
import type { Context } from '../command.ts'
import { SilenceError } from '../docker/connection-error.ts'
import type { RequestOptions } from '../docker/daemon-link.ts'
import { CliError } from '../line/cli-error.ts'
import type { Flags } from '../line/flags.ts'

/**
 * Removes each object and prints its name. An error does not stop the loop.
 * @throws {CliError} at the end, with all errors
 */
export async function removeAll(
  context: Context,
  refs: readonly string[],
  collection: string,
  query: NonNullable<RequestOptions['query']> = {},
): Promise<void> {
  const client = await context.client()
  await removeEach(context, refs, (ref) =>
    client.text('DELETE', `/${collection}/${encodeURIComponent(ref)}`, { query }),
  )
}

/** Like `removeAll`, with a function that removes one object. */
export async function removeEach(
  context: Context,
  refs: readonly string[],
  remove: (ref: string) => Promise<unknown>,
): Promise<void> {
  const errors: string[] = []
  for (const ref of refs) {
    try {
      await remove(ref)
      context.stdout.write(`${ref}\n`)
    } catch (error) {
      if (!(error instanceof CliError)) throw error
      errors.push(error.message)
      if (error instanceof SilenceError) break
    }
  }
  if (errors.length > 0) throw new CliError(errors.join('\n'))
}

/** The value of --format, or 'pretty' for --pretty. @throws {CliError} if --format has text after "pretty" */
export function refuseFormatAfterPretty(flags: Flags): string {
  const format = flags.on('pretty') ? 'pretty' : flags.text('format')
  if (format.startsWith('pretty') && format !== 'pretty') {
    throw new CliError('cannot supply extra formatting options to the pretty template')
  }
  return format
}

/** All values of a flag that can be repeated. Each use of the flag can have several values, separated by commas. */
export function csvValues(flags: Flags, name: string): readonly string[] {
  return flags.list(name).flatMap((text) => (text === '' ? [] : parseCsvRecord(text)))
}

/**
 * Warns about mistyped settings where Docker's API has no field for warnings: on nodes, secrets, configs and the cluster.
 * @param given the values of a label flag: `NAME=VALUE` or `NAME`
 */
export async function warnAboutLabels(context: Context, scope: Scope, given: readonly string[]): Promise<void> {
  if (given.length === 0) return
  // Imported here, so that commands without labels do not have to load the table of settings.
  const { labelWarnings } = await import('../../api/settings/warnings.ts')
  const labels = Object.fromEntries(given.map((text) => [text.replace(/=.*/s, ''), '']))
  for (const warning of labelWarnings(scope, labels)) context.stderr.write(`${warning}\n`)
}
