// Runs the command of a `post_start` or `pre_stop` hook in the task's container. The command outlives swarmd, and the engine keeps its exit
// code for some minutes, so a restarted swarmd can get the result by the id of the exec.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import type { Readable } from 'node:stream'
import { StringDecoder } from 'node:string_decoder'
import type { CommandHook } from '../../api/hooks/task-hooks.ts'
import { framesOf } from '../../api/logs/log-frames.ts'
import { CodedError, errorCode } from '../../lib/errors.ts'
import { SecretMask } from '../../lib/text/secret-mask.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { stepAborted, taskFailed } from '../executor.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'

export interface HookRun {
  readonly engine: EngineClient
  readonly clock: Clock
  /** id of the task's container */
  readonly containerId: string
  readonly output: HookOutput
  readonly signal: AbortSignal
}

interface ExecState {
  readonly Running: boolean
  /** the command's exit code; null until the command has ended */
  readonly ExitCode: number | null
}

const POLL_MS = 200

/**
 * @param known.execId the exec of an earlier attempt; undefined if there was none
 * @param known.keep stores the id of a new exec, before its command starts
 * @returns the exit code
 * @throws {CodedError} TASK_FAILED if the container has ended; the errors of EngineClient
 */
export async function runExec(
  run: HookRun,
  hook: CommandHook,
  known: { readonly execId: string | undefined; readonly keep: (execId: string) => Promise<void> },
): Promise<number> {
  const { clock, signal } = run
  let { execId } = known
  while (!signal.aborted) {
    try {
      let state = execId === undefined ? undefined : await stateOf(run, execId)
      if (execId === undefined || !state) {
        execId = await create(run, hook)
        await known.keep(execId)
      }
      if (!state || (!state.Running && state.ExitCode === null)) {
        await run.output.read(execOutput(run.engine, execId, signal))
        state = await stateOf(run, execId)
      }
      if (state && !state.Running && state.ExitCode !== null) return state.ExitCode
    } catch (error) {
      if (errorCode(error) !== 'ENGINE_ERROR') throw error
      if (!(await isAlive(run))) throw taskFailed('the container has ended')
      // 409: the container is paused, which happens briefly while one of its volumes is copied.
      if (!isEngineError(error, 409)) throw error
    }
    await sleep(clock, POLL_MS, signal)
  }
  throw stepAborted()
}

async function create({ engine, containerId, signal }: HookRun, hook: CommandHook): Promise<string> {
  const body = {
    Cmd: [...hook.command],
    User: hook.user,
    Privileged: hook.isPrivileged,
    WorkingDir: hook.workingDir,
    Env: [...hook.environment],
    AttachStdout: true,
    AttachStderr: true,
  }
  return (await engine.docker(signal).getContainer(containerId).exec(body)).id
}

/** The exec's current state; undefined if the engine has forgotten the exec. */
function stateOf({ engine, signal }: HookRun, execId: string): Promise<ExecState | undefined> {
  return engine.docker(signal).getExec(execId).inspect().catch(unlessGone)
}

async function isAlive({ engine, containerId, signal }: HookRun): Promise<boolean> {
  const { State } = await engine.docker(signal).getContainer(containerId).inspect()
  return State.Status === 'running' || State.Status === 'paused'
}

/**
 * The relay's shell script. The first `cat` passes the output on, and ends when swarmd no longer reads it. The second then discards the
 * rest. Either one ends when the engine closes the connection.
 */
const RELAY = 'cat; exec cat >/dev/null'
const BODY = '{"Tty":false}'
const END_OF_HEAD = '\r\n\r\n'

/**
 * Starts the exec, and yields its output as frames (see log-frames.ts) until the command ends, the connection breaks or `signal` aborts. If
 * the engine cannot write the output to its client, it sets the exit code to 126, whatever the command does. So a separate relay process
 * holds the connection to the engine. The relay outlives swarmd, and discards the output once swarmd is gone.
 * @throws {CodedError} ENGINE_ERROR if the engine refuses the start; ENGINE_UNAVAILABLE
 */
async function* execOutput(engine: EngineClient, execId: string, signal: AbortSignal): AsyncIterable<Uint8Array> {
  const answer = await send(engine, execId)
  const end = (): void => void answer.destroy()
  signal.addEventListener('abort', end, { once: true })
  try {
    if (!signal.aborted) yield* bodyOf(answer)
  } catch (error) {
    if (!signal.aborted) throw error
  } finally {
    signal.removeEventListener('abort', end)
    end()
  }
}

async function send(engine: EngineClient, execId: string): Promise<Readable> {
  const head = [
    `POST /v${await engine.apiVersion()}/exec/${execId}/start HTTP/1.1`,
    'Host: docker',
    'Connection: close',
    'Content-Type: application/json',
    `Content-Length: ${BODY.length}`,
  ]
  const socket = await engine.socket()
  try {
    const relay = spawn('sh', ['-c', RELAY], { stdio: [socket, 'pipe', 'ignore'], detached: true })
    await once(relay, 'spawn')
    relay.unref()
    // Without a listener, Node.js would discard unread output when the process exits.
    relay.stdout.on('readable', () => {})
    await new Promise((resolve) => socket.write(`${head.join('\r\n')}${END_OF_HEAD}${BODY}`, resolve))
    return relay.stdout
  } finally {
    socket.destroy()
  }
}

async function* bodyOf(answer: AsyncIterable<Buffer>): AsyncIterable<Uint8Array> {
  let head: Buffer | undefined = Buffer.alloc(0)
  for await (const chunk of answer) {
    if (!head) {
      yield chunk
      continue
    }
    head = Buffer.concat([head, chunk])
    const at = head.indexOf(END_OF_HEAD)
    if (at < 0) continue
    const status = Number(head.toString('latin1', 9, 12))
    const rest = head.subarray(at + END_OF_HEAD.length)
    if (status !== 200)
      throw new CodedError('ENGINE_ERROR', `the engine answers ${status} ${rest.toString().trim()}`, {
        details: { status },
      })
    head = undefined
    yield rest
  }
}

const SHOWN_CHARACTERS = 500

/**
 * Keeps the end of a hook's output, for the task's error message. Secrets are masked before the output is truncated, because a secret that
 * is cut in two would no longer be recognized.
 */
export class HookOutput {
  readonly #mask: SecretMask
  #text = ''

  constructor(secrets: readonly string[]) {
    this.#mask = new SecretMask(secrets)
  }

  async read(frames: AsyncIterable<Uint8Array>): Promise<void> {
    const decoder = new StringDecoder()
    const kept = SHOWN_CHARACTERS + this.#mask.longest
    for await (const portion of framesOf(frames)) {
      for (const { payload } of portion) this.#text = this.#mask.apply(this.#text + decoder.write(payload)).slice(-kept)
    }
  }

  /** The kept output as a single line. */
  get text(): string {
    return this.#text
      .slice(-SHOWN_CHARACTERS)
      .replace(/[\p{Cc}\p{Cs}]+/gu, ' ')
      .trim()
  }
}
