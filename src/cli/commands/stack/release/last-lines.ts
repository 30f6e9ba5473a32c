import type { TaskJson } from '../../../../api/docker-json.ts'
import { errorCode } from '../../../../lib/errors.ts'
import { printable } from '../../../../lib/escape-units.ts'
import { CliError } from '../../../line/cli-error.ts'
import type { Context } from '../../../line/command.ts'
import { frames } from '../../../output/frames.ts'

const LINES = 10
const LINE_CHARACTERS = 500
const MOST_BYTES = 1024 * 1024
/** The task's node may be the very thing that has failed. */
const PATIENCE_MS = 5_000
// biome-ignore lint/suspicious/noControlCharactersInRegex: the escape begins a colour
const COLOUR = /\x1b\[[\d;]*m/g

/** The end of a task's output, safe for terminals and without its secrets. Empty if the user may not read it, or it does not arrive in time. */
export async function lastLines(context: Context, taskId: string): Promise<readonly string[]> {
  const client = await context.client()
  const path = `/tasks/${encodeURIComponent(taskId)}`
  const late = new AbortController()
  const timer = context.clock.setTimer(PATIENCE_MS, () => late.abort())
  const chunks: Buffer[] = []
  try {
    const { signal } = late
    const task = await client.json<TaskJson>('GET', path, { signal })
    const query = { stdout: '1', stderr: '1', tail: String(LINES), masked: '1' }
    const body = await client.stream('GET', `${path}/logs`, { query, signal })
    let bytes = 0
    for await (const part of task.Spec?.ContainerSpec?.TTY ? body : frames(body)) {
      const chunk = Buffer.isBuffer(part) ? part : (part as { readonly line: Buffer }).line
      chunks.push(chunk)
      bytes += chunk.length
      if (bytes > MOST_BYTES) break
    }
  } catch (error) {
    if (!(error instanceof CliError) && errorCode(error) === undefined && !late.signal.aborted) throw error
  } finally {
    timer.cancel()
  }
  const text = Buffer.concat(chunks).toString().trimEnd()
  return text === '' ? [] : text.split(/\r?\n/).slice(-LINES).map(shown)
}

function shown(line: string): string {
  const plain = line.replace(COLOUR, '').replaceAll('\t', '  ')
  return printable(plain.length > LINE_CHARACTERS ? `${plain.slice(0, LINE_CHARACTERS)}…` : plain)
}
