// `swarmctl system dial-stdio` copies bytes between its standard streams and the daemon. A client with `-H ssh://…`
// runs this command on the remote machine. The daemon may still answer after the standard input has ended.

import { finished } from 'node:stream/promises'
import { errorCode, errorMessage } from '../../lib/errors.ts'
import type { Command, Context } from '../command.ts'
import { CliError } from '../line/cli-error.ts'

async function dialStdio(context: Context): Promise<void> {
  const connection = await context.dial()
  // Without a listener, swarmctl would crash on input that arrives after the daemon has closed the connection.
  connection.on('error', () => {})
  context.endWithReader(0)
  context.stdin.pipe(connection)
  connection.pipe(context.stdout, { end: false })
  try {
    await finished(connection, { writable: false })
  } catch (error) {
    if (errorCode(error) !== 'ERR_STREAM_PREMATURE_CLOSE') throw new CliError(errorMessage(error))
  } finally {
    context.stdin.unpipe(connection)
    context.stdin.destroy()
    connection.destroy()
  }
}

export const dialStdioCommand: Command = {
  name: 'dial-stdio',
  usage: '',
  summary: 'Proxy the stdio stream to the daemon connection. Should not be invoked manually.',
  examples: `  swarmctl -H ssh://admin@manager-1 node ls    # runs it on manager-1`,
  flags: [],
  operands: { min: 0, max: 0 },
  run: dialStdio,
}
