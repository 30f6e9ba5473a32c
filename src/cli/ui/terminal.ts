// A shell in a task, for the page's terminal.

import type { Duplex } from 'node:stream'
import type { PageRequest, TerminalSize } from '../../api/page/protocol.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { ApiClient, ExecState } from '../docker/client.ts'
import { CLUSTER_VIEW } from '../docker/cluster-view.ts'
import { CliError } from '../line/cli-error.ts'
import { type PageSocket, parseSize } from './page-socket.ts'

type TerminalRequest = Extract<PageRequest, { readonly kind: 'terminal' }>

/**
 * The script that starts the shell. It first prints its process id, so that the shell can be sent SIGHUP later: an engine leaves a shell
 * running when its connection closes.
 */
const SHELL = 'echo $$; command -v bash >/dev/null && exec bash; exec sh'
const MAX_GREETING_BYTES = 4_096
const HANG_UP_MS = 5_000
const EXIT_TRIES = 20
const EXIT_RETRY_MS = 50

/** @returns the shell's exit code */
export async function runTerminal(
  request: TerminalRequest,
  socket: PageSocket,
  client: ApiClient,
  clock: Clock,
): Promise<number> {
  const attached = { AttachStdin: true, AttachStdout: true, AttachStderr: true, Tty: true }
  const exec = await createExec(client, request.taskId, SHELL, { ...attached, Env: ['TERM=xterm-256color'] })
  const body = { Detach: false, Tty: true }
  const shell = await client.hijack('POST', `${exec}/start`, { headers: CLUSTER_VIEW, body, lasts: 'endless' })
  const output: AsyncIterableIterator<Buffer> = shell[Symbol.asyncIterator]()
  const resize = async ({ rows, columns }: TerminalSize): Promise<void> => {
    const query = { h: String(rows), w: String(columns) }
    // An error is ignored, because the engine refuses to resize the terminal of a shell that has just ended.
    await client.text('POST', `${exec}/resize`, { query, headers: CLUSTER_VIEW, signal: socket.closed }).catch(() => {})
  }
  // Limits the wait for the shell to end, so that a task that hangs blocks neither the closing of a terminal nor Ctrl-C.
  const late = new AbortController()
  const giveUp = (): void => {
    const timer = clock.setTimer(HANG_UP_MS, () => late.abort())
    late.signal.addEventListener('abort', () => timer.cancel())
  }
  late.signal.addEventListener('abort', () => shell.destroy())
  if (socket.closed.aborted) giveUp()
  else socket.closed.addEventListener('abort', giveUp, { signal: late.signal })
  try {
    const { pid, rest } = await greeting(output)
    await resize(request.size)
    await socket.send(rest)
    try {
      await Promise.race([sendOutput(output, socket), sendInput(socket, shell, resize)])
      if (!socket.closed.aborted) return await exitCodeOf(client, exec, clock)
    } catch (error) {
      await hangUp(client, request.taskId, pid, exec, late.signal).catch(() => {})
      throw error
    }
    await hangUp(client, request.taskId, pid, exec, late.signal)
    return 1
  } finally {
    late.abort()
  }
}

/** @returns the exec's path in the API */
async function createExec(
  client: ApiClient,
  taskId: string,
  script: string,
  settings: object,
  signal?: AbortSignal,
): Promise<string> {
  const options = { headers: CLUSTER_VIEW, body: { ...settings, Cmd: ['sh', '-c', script] }, ...(signal && { signal }) }
  const { Id } = await client.json<{ Id: string }>('POST', `/containers/${encodeURIComponent(taskId)}/exec`, options)
  return `/exec/${Id}`
}

/** Reads the shell's first line, which is its process id. If the shell cannot start, the engine sends an error text instead. */
async function greeting(output: AsyncIterator<Buffer>): Promise<{ readonly pid: string; readonly rest: Buffer }> {
  let start = Buffer.alloc(0)
  while (!start.includes('\n') && start.length < MAX_GREETING_BYTES) {
    const next = await output.next()
    if (next.done) break
    start = Buffer.concat([start, next.value])
  }
  const [line, pid] = /^(\d+)\r*\n/.exec(start.toString('latin1')) ?? []
  if (line && pid) return { pid, rest: start.subarray(line.length) }
  const text = start.toString().trim()
  if (/executable file.* not found/.test(text))
    throw new CliError('the image of this task has no shell: "sh" was not found')
  throw new CliError(`the shell did not start: ${text || 'the task gave no answer'}`)
}

async function sendOutput(output: AsyncIterable<Buffer>, socket: PageSocket): Promise<void> {
  for await (const chunk of output) await socket.send(chunk)
}

async function sendInput(
  socket: PageSocket,
  shell: Duplex,
  resize: (size: TerminalSize) => Promise<void>,
): Promise<void> {
  const closed = new Promise((resolve) => socket.closed.addEventListener('abort', resolve))
  for (let message = await socket.receive(); message !== undefined; message = await socket.receive()) {
    if (typeof message === 'string') await resize(parseSize(message))
    else await Promise.race([new Promise((resolve) => shell.write(message, resolve)), closed])
  }
}

async function exitCodeOf(client: ApiClient, exec: string, clock: Clock): Promise<number> {
  // The engine may close the output a moment before it knows the exit code.
  for (let tries = 0; tries < EXIT_TRIES; tries++) {
    const { Running, ExitCode } = await inspect(client, exec)
    if (!Running && ExitCode !== null) return ExitCode
    await sleep(clock, EXIT_RETRY_MS)
  }
  throw new CliError('the connection to the task was lost')
}

async function hangUp(
  client: ApiClient,
  taskId: string,
  pid: string,
  exec: string,
  signal: AbortSignal,
): Promise<void> {
  // No signal is sent if the shell has ended, because its process id may then belong to another process.
  if (!(await inspect(client, exec, signal)).Running) return
  const kill = await createExec(client, taskId, `kill -HUP ${pid}`, {}, signal)
  await client.text('POST', `${kill}/start`, { headers: CLUSTER_VIEW, body: { Detach: true }, signal })
}

function inspect(client: ApiClient, exec: string, signal?: AbortSignal): Promise<ExecState> {
  return client.json('GET', `${exec}/json`, { headers: CLUSTER_VIEW, ...(signal && { signal }) })
}
