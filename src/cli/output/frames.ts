// Decodes Docker's multiplexed streams, which carry stdout and stderr of a container on one connection.

import { FrameReader, STREAM } from '../../api/logs/log-frames.ts'
import { CliError } from '../line/cli-error.ts'

export const STDERR: number = STREAM.stderr

/**
 * Yields the content of each frame: a line of a log, or one write of the container. `stream` is STDERR if the container
 * wrote to stderr.
 * @throws {CliError} if the stream contains an error of the daemon, is malformed, or ends within a frame
 */
export async function* frames(
  body: AsyncIterable<unknown>,
): AsyncGenerator<{ readonly stream: number; readonly line: Buffer }> {
  const reader = new FrameReader()
  for await (const chunk of body) {
    const portion = reader.push(chunk as Buffer)
    if (!portion) throw new CliError('the output of the daemon is malformed')
    for (const { stream, payload } of portion) {
      if (stream > STDERR) throw new CliError(payload.toString())
      yield { stream, line: payload }
    }
  }
  if (reader.isWithinFrame) throw new CliError('the output is incomplete: the connection to the daemon was lost')
}
