// `swarmctl support-bundle` saves the node's state for a bug report. The file contains no secrets.

import { errorMessage } from '../../lib/errors.ts'
import { syncOutput, writeInPlace } from '../../lib/files/durable-file.ts'
import { formatTime } from '../../lib/time/clock.ts'
import type { Command, Context } from '../command.ts'
import { BROKEN_PIPE, CliError } from '../line/cli-error.ts'
import { type Flags, textType } from '../line/flags.ts'

async function run(context: Context, flags: Flags): Promise<void> {
  const path = flags.text('output') || `swarmctl-support-${timestamp(context.clock.wallMs())}.tar.gz`
  if (path === '-' && context.stdout.isTTY) {
    throw new CliError('cowardly refusing to write an archive to a terminal: use -o FILE, or redirect')
  }
  const client = await context.client()
  const response = await client.stream('GET', '/swarmd/support-bundle')
  const archive = Buffer.concat(await response.toArray())
  if (path === '-') {
    context.endWithReader(BROKEN_PIPE)
    context.stdout.write(archive)
    syncOutput(context.stdout)
    return
  }
  try {
    await writeInPlace(path, archive, 0o600)
  } catch (error) {
    throw new CliError(`failed to write the bundle: ${errorMessage(error)}`)
  }
  context.stdout.write(`${path}\n`)
}

/** The time for the file name, such as 20261121T115600Z. */
function timestamp(wallMs: number): string {
  return formatTime(wallMs).replace(/\.\d+/, '').replaceAll(/[-:]/g, '')
}

export const supportBundleCommand: Command = {
  name: 'support-bundle',
  usage: '[OPTIONS]',
  summary: 'Save the state of the node as an archive, without secrets',
  examples: `  swarmctl support-bundle
  swarmctl support-bundle -o - | ssh helpdesk 'cat > bundle.tgz'`,
  flags: [
    {
      name: 'output',
      short: 'o',
      type: textType,
      help: 'Write to this file, "-" for STDOUT, instead of one named after the time',
    },
  ],
  operands: { min: 0, max: 0 },
  run,
}
