// `swarmctl run` runs a one-off command in a new container of a service.

import type { Duplex } from 'node:stream'
import { ONE_OFF_RENEW_MS, type OneOffJson, type OneOffOutputJson, type OneOffRequest } from '../../api/jobs/one-off.ts'
import { type PollOptions, poll } from '../../lib/async/poll.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { errorCode } from '../../lib/errors.ts'
import { sleep } from '../../lib/time/clock.ts'
import type { Command, Context } from '../command.ts'
import { type ApiClient, DaemonError } from '../docker/client.ts'
import { BROKEN_PIPE, CliError, ignoreCliError } from '../line/cli-error.ts'
import { type Flags, switchType, textType } from '../line/flags.ts'
import { type Attachment, commandOf, copyStreams, type Streams, streamsOf } from './attached.ts'

/** The exit code if the command did not start or its outcome is unknown, as in `docker run`. */
const NOT_RUN = 125
const SIGNAL_CODES = { SIGHUP: 129, SIGINT: 130, SIGTERM: 143 } as const
const POLL_MS = 100
/** A container is usually created within a tenth of a second, and its exit code is known at once. So the first looks follow closely. */
const FIRST_LOOKS: PollOptions = { everyMs: 10, withinMs: 300 }
/** How long the command waits for a node, and for the exit code after the output has ended. */
const TIMEOUT_MS = 30_000
const REMOVAL_MS = 5_000

interface Run extends Attachment {
  readonly context: Context
  /** aborts when the run is over, for whatever reason */
  readonly signal: AbortSignal
}

async function run(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const [service, Cmd] = commandOf(context, operands)
  const entrypoint = flags.maybe('entrypoint')
  const command = { Cmd, ...(entrypoint !== undefined && { Entrypoint: [entrypoint] }) }
  await runOneOff(context, service, streamsOf(context, flags), command)
}

/** @throws {CliError} with the command's exit code */
export async function runOneOff(
  context: Context,
  service: string,
  streams: Streams,
  command: OneOffRequest,
): Promise<void> {
  const { rows = 0, columns = 0 } = context.stdout
  const client = await context.client()
  const id = await create(client, service, {
    ...command,
    Tty: streams.isTerminal,
    ...(streams.isTerminal && rows > 0 && { ConsoleSize: [rows, columns] }),
    OpenStdin: streams.isInteractive,
  })
  const over = new AbortController()
  const running: Run = { ...streams, client, context, path: `/swarmd/one-offs/${id}`, signal: over.signal }
  const ended = runToEnd(running)
  const closed = closedOutput(context)
  let removal: Promise<boolean> | undefined
  try {
    const exitCode = await Promise.race([ended, renewLease(running), closed, nextSignal(running)])
    if (exitCode === undefined) return
    const secondSignal = nextSignal(running)
    removal = remove(running, id)
    // The removal stops the container. Show what the command prints until then.
    if (await removal)
      await Promise.race([
        ended.catch(ignoreCliError),
        secondSignal,
        closed,
        sleep(context.clock, TIMEOUT_MS, over.signal),
      ])
    throw new CliError('', exitCode)
  } finally {
    over.abort()
    await (removal ?? remove(running, id))
  }
}

/** Removes the job, and returns whether that has worked. If not, the lease expires. */
function remove({ client, context }: Run, id: string): Promise<boolean> {
  return withinTime(context.clock, REMOVAL_MS, undefined, (signal) =>
    client.text('DELETE', `/services/${id}`, { signal }),
  ).then(
    () => true,
    (error) => ignoreCliError(error) ?? false,
  )
}

async function create(client: ApiClient, service: string, body: OneOffRequest): Promise<string> {
  try {
    const path = `/swarmd/services/${encodeURIComponent(service)}/one-offs/create`
    return (await client.json<{ ID: string }>('POST', path, { body })).ID
  } catch (error) {
    throw error instanceof CliError ? new CliError(error.message, NOT_RUN) : error
  }
}

async function runToEnd(run: Run): Promise<void> {
  const { client, context, path, signal } = run
  await awaitContainer(run)
  const connection = await client.hijack('POST', `${path}/attach`, { lasts: 'endless', signal })
  connection.on('error', () => {})
  signal.addEventListener('abort', () => connection.destroy())
  await start(run, connection)
  const isComplete = await copyStreams(context, connection, run).then(
    () => hasWholeOutput(run),
    () => false,
  )
  if (!isComplete)
    throw new CliError(
      'the connection was lost: the command is stopped, and its input or output may be incomplete',
      NOT_RUN,
    )
  const end = await awaitState(run, ({ State }) => State === 'exited' || State === 'failed', TIMEOUT_MS)
  if (!end)
    throw new CliError('the command has ended, but its exit code has not arrived: see `swarmctl status`', NOT_RUN)
  throwUnlessSuccess(end)
}

async function hasWholeOutput({ client, context, path, signal }: Run): Promise<boolean> {
  const output = await withinTime(context.clock, TIMEOUT_MS, signal, (limited) =>
    poll(context.clock, { everyMs: POLL_MS, signal: limited }, () =>
      client.json<OneOffOutputJson>('GET', `${path}/output`, { signal: limited }).catch(throwIfRefused),
    ),
  )
  return output?.IsComplete ?? false
}

async function awaitContainer(run: Run): Promise<void> {
  let reason = ''
  const hasNode = ({ State, Reason }: OneOffJson): boolean => {
    if (State === 'waiting' && Reason !== reason && Reason !== '') run.context.stderr.write(`waiting: ${Reason}\n`)
    if ((State === 'preparing' || State === 'created') && Reason !== reason && Reason !== '')
      run.context.stderr.write(`warning: the command ${Reason}\n`)
    reason = Reason
    return State !== 'waiting'
  }
  if (!(await awaitState(run, hasNode, TIMEOUT_MS)))
    throw new CliError(`the command got no node within ${TIMEOUT_MS / 1000} seconds: ${reason}`, NOT_RUN)
  const prepared = await awaitState(run, ({ State }) => State !== 'preparing')
  if (prepared) throwUnlessSuccess(prepared)
}

async function start(run: Run, connection: Duplex): Promise<void> {
  const { client, context, path, signal } = run
  // The request can be repeated without harm, as it must be after an election.
  const isStarted = await poll(context.clock, { everyMs: POLL_MS, withinMs: TIMEOUT_MS, signal }, () =>
    client.text('POST', `${path}/start`, { signal }).then(() => true, throwIfRefused),
  )
  if (!isStarted)
    throw new CliError('the managers did not confirm the start of the command: see `swarmctl status`', NOT_RUN)
  // The engine takes the size of a terminal only from a running container.
  if (!run.isTerminal) return
  await awaitState(run, ({ State }) => State !== 'created' || connection.readableLength > 0)
}

/** A failed request is repeated, because the managers may be electing a leader. */
async function awaitState(
  run: Run,
  isReached: (state: OneOffJson) => boolean,
  withinMs = Infinity,
): Promise<OneOffJson | undefined> {
  const { client, context, path, signal } = run
  const look = async (): Promise<OneOffJson | false | undefined> => {
    const state = await client.json<OneOffJson>('GET', path, { signal }).catch(throwIfRefused)
    return state && isReached(state) && state
  }
  const early = await poll(context.clock, { ...FIRST_LOOKS, signal }, look)
  return early ?? (await poll(context.clock, { everyMs: POLL_MS, withinMs, signal }, look))
}

function throwUnlessSuccess({ State, Reason, ExitCode = 0 }: OneOffJson): void {
  if (State === 'failed') throw new CliError(`the command has failed: ${Reason}`, NOT_RUN)
  if (ExitCode !== 0) throw new CliError(Reason, ExitCode)
}

async function renewLease({ client, context, path, signal }: Run): Promise<void> {
  for (;;) {
    await sleep(context.clock, ONE_OFF_RENEW_MS, signal)
    if (signal.aborted) return
    await withinTime(context.clock, ONE_OFF_RENEW_MS, signal, (limited) =>
      client.text('POST', `${path}/renew`, { signal: limited }),
    ).catch(throwIfRefused)
  }
}

/** A `catch` handler that ignores the errors that may pass by themselves. */
function throwIfRefused(error: unknown): undefined {
  if (error instanceof DaemonError && error.status < 500) throw new CliError(error.message, NOT_RUN)
  return ignoreCliError(error)
}

/** Resolves with the exit code for the next signal. That signal does not end the process, so that the container can be removed first. */
function nextSignal({ signal }: Run): Promise<number> {
  return new Promise((resolve) => {
    for (const [name, exitCode] of Object.entries(SIGNAL_CODES)) {
      const stop = (): void => resolve(exitCode)
      process.once(name, stop)
      signal.addEventListener('abort', () => process.off(name, stop))
    }
  })
}

function closedOutput({ stdout, stderr }: Context): Promise<never> {
  return new Promise((_resolve, reject) => {
    for (const output of [stdout, stderr])
      output.once('error', (error) => reject(errorCode(error) === 'EPIPE' ? new CliError('', BROKEN_PIPE) : error))
  })
}

export const runCommand: Command = {
  name: 'run',
  usage: '[OPTIONS] SERVICE [--] COMMAND [ARG...]',
  summary: 'Run a one-off command in a new container of a service',
  examples: `  swarmctl run -it shop_web -- ./manage.py shell
  swarmctl run -i shop_db -- psql -h db < dump.sql
  swarmctl run -it --entrypoint '' shop_web -- sh    # if the entrypoint crashes`,
  flags: [
    { name: 'entrypoint', type: textType, help: 'Overwrite the entrypoint of the service and its image' },
    { name: 'interactive', short: 'i', type: switchType, help: 'Pass STDIN to the command' },
    { name: 'tty', short: 't', type: switchType, help: 'Allocate a pseudo-TTY' },
  ],
  operands: { min: 1, max: undefined },
  stopAtOperand: true,
  completeOperand: 'service',
  run,
}
