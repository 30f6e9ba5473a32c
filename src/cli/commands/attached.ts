// Connects the standard streams and the terminal of swarmctl to a command in a container.

import { spawnSync } from 'node:child_process'
import type { Duplex, Readable } from 'node:stream'
import { sleep } from '../../lib/time/clock.ts'
import type { Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { CLUSTER_VIEW } from '../docker/cluster-view.ts'
import { CliError } from '../line/cli-error.ts'
import type { Flags } from '../line/flags.ts'
import { frames, STDERR } from '../output/frames.ts'

export interface Streams {
  readonly isTerminal: boolean
  readonly isInteractive: boolean
}

export interface Attachment extends Streams {
  readonly client: ApiClient
  /** the API path of the command; its terminal is resized at `path`/resize */
  readonly path: string
}

const CANNOT_ATTACH = 1
const RESIZE_TRIES = 10
const RESIZE_RETRY_MS = 50

/** Splits the operands `TARGET [--] COMMAND [ARG...]`. */
export function commandOf({ commandPath }: Context, operands: readonly string[]): readonly [string, readonly string[]] {
  const [target = '', ...given] = operands
  const command = given[0] === '--' ? given.slice(1) : given
  if (command.length === 0) throw new CliError(`"${commandPath}" requires a command: ${commandPath} ${target} -- sh`)
  return [target, command]
}

/** Reads the flags --tty and --interactive. */
export function streamsOf({ stdin }: Context, flags: Flags): Streams {
  const isTerminal = flags.on('tty')
  const isInteractive = flags.on('interactive')
  if (isTerminal && isInteractive && !stdin.isTTY) throw new CliError('the input device is not a TTY', CANNOT_ATTACH)
  return { isTerminal, isInteractive }
}

/** Copies input and output until the output ends. Then closes the connection and restores the terminal. */
export async function copyStreams(context: Context, connection: Duplex, attachment: Attachment): Promise<void> {
  const { client, path, isTerminal, isInteractive } = attachment
  const restore = isTerminal ? followTerminal(context, client, path, isInteractive) : undefined
  try {
    if (isInteractive) sendInput(context.stdin, connection)
    else if (!isTerminal) connection.end()
    await showOutput(context, connection, isTerminal)
  } finally {
    restore?.()
    connection.destroy()
    // an open standard input would keep the process alive
    context.stdin.unpipe?.(connection)
    context.stdin.pause()
  }
}

function sendInput(stdin: Readable, connection: Duplex): void {
  // Without a listener, input that arrives after the command has ended would end the process with an error.
  connection.on('error', () => {})
  stdin.pipe(connection)
}

async function showOutput({ stdout, stderr }: Context, connection: Duplex, isTerminal: boolean): Promise<void> {
  const written = async (out: typeof stdout, data: Buffer) => {
    if (!out.write(data)) await new Promise((resolve) => out.once('drain', resolve))
  }
  if (isTerminal) {
    for await (const chunk of connection) await written(stdout, chunk as Buffer)
    return
  }
  for await (const { stream, line } of frames(connection)) await written(stream === STDERR ? stderr : stdout, line)
}

interface Terminal {
  on(event: 'resize', listener: () => void): unknown
  off(event: 'resize', listener: () => void): unknown
}

/**
 * Sends the size of the terminal to the command. With `isInteractive`, also sends each key at once instead of whole
 * lines.
 * @returns a function that restores the terminal
 */
function followTerminal(context: Context, client: ApiClient, path: string, isInteractive: boolean): () => void {
  const input = context.stdin as typeof context.stdin & { setRawMode?(raw: boolean): unknown }
  const output = context.stdout as typeof context.stdout & Terminal
  let isOver = false
  const send = async (): Promise<void> => {
    // Some terminals report the size 0.
    if (!output.isTTY || !output.rows || !output.columns) return
    const query = { h: String(output.rows), w: String(output.columns) }
    // The engine refuses the size until it has created the command's terminal, which may happen after the connection
    // opens.
    for (let i = 0; i < RESIZE_TRIES && !isOver; i++) {
      try {
        return void (await client.text('POST', `${path}/resize`, { query, headers: CLUSTER_VIEW }))
      } catch {
        await sleep(context.clock, RESIZE_RETRY_MS)
      }
    }
  }
  const resize = () => void send()
  if (isInteractive) {
    input.setRawMode?.(true)
    // The command's own terminal already adds the carriage returns. With `opost`, which Node's raw mode leaves on, this
    // terminal would add more of them, so `opost` is switched off. Node restores it when raw mode ends, also after a
    // signal.
    spawnSync('stty', ['-opost'], { stdio: ['inherit', 'ignore', 'ignore'] })
  }
  resize()
  output.on('resize', resize)
  return () => {
    isOver = true
    output.off('resize', resize)
    if (isInteractive) input.setRawMode?.(false)
  }
}
