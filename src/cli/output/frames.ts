// Decodes Docker's multiplexed streams, which carry stdout and stderr of a container on one connection.

import { CliError } from '../line/cli-error.ts'

const HEADER_BYTES = 8
export const STDERR = 2

/**
 * Yields the content of each frame: a line of a log, or one write of the container. `stream` is STDERR if the container
 * wrote to stderr.
 * @throws {CliError} if the stream contains an error of the daemon, or ends within a frame
 */
export async function* frames(
  body: AsyncIterable<unknown>,
): AsyncGenerator<{ readonly stream: number; readonly line: Buffer }> {
  let buffer: Buffer = Buffer.alloc(0)
  for await (const chunk of body) {
    buffer = buffer.length === 0 ? (chunk as Buffer) : Buffer.concat([buffer, chunk as Buffer])
    while (buffer.length >= HEADER_BYTES) {
      const end = HEADER_BYTES + buffer.readUInt32BE(4)
      if (buffer.length < end) break
      const stream = buffer[0]!
      const line = buffer.subarray(HEADER_BYTES, end)
      buffer = buffer.subarray(end)
      if (stream > STDERR) throw new CliError(line.toString())
      yield { stream, line }
    }
  }
  if (buffer.length > 0) throw new CliError('the output is incomplete: the connection to the daemon was lost')
}
