// `swarmctl exec` runs a command in the container of a task, on any node.

import type { Command, Context } from '../command.ts'
import type { ExecState } from '../docker/client.ts'
import { CLUSTER_VIEW } from '../docker/cluster-view.ts'
import { BROKEN_PIPE, CliError } from '../line/cli-error.ts'
import { environmentType, type Flags, switchType, textType } from '../line/flags.ts'
import { commandOf, copyStreams, streamsOf } from './attached.ts'
import { execWords, isNamed, orEngineCommands } from './engine-commands.ts'

async function run(context: Context, flags: Flags, operands: readonly string[]): Promise<void> {
  const [target, command] = commandOf(context, operands)
  const request = () => ({ isMeant: isNamed(target), wordsFor: execWords(context, flags) })
  await orEngineCommands(context, () => exec(context, flags, target, command), request)
}

async function exec(context: Context, flags: Flags, target: string, command: readonly string[]): Promise<void> {
  const { isTerminal, isInteractive } = streamsOf(context, flags)
  const isDetached = flags.on('detach')
  const client = await context.client()
  const container = `/containers/${encodeURIComponent(target)}`
  const { Id } = await client.json<{ Id: string }>('POST', `${container}/exec`, {
    headers: CLUSTER_VIEW,
    body: {
      AttachStdin: isInteractive && !isDetached,
      AttachStdout: !isDetached,
      AttachStderr: !isDetached,
      Tty: isTerminal,
      Cmd: command,
      Detach: isDetached,
      ...(flags.list('env').length > 0 ? { Env: flags.list('env') } : {}),
      ...(flags.maybe('user') === undefined ? {} : { User: flags.text('user') }),
      ...(flags.maybe('workdir') === undefined ? {} : { WorkingDir: flags.text('workdir') }),
      ...(flags.on('privileged') ? { Privileged: true } : {}),
    },
  })
  const path = `/exec/${Id}`
  if (isDetached) {
    await client.text('POST', `${path}/start`, { headers: CLUSTER_VIEW, body: { Detach: true, Tty: isTerminal } })
    return
  }
  const connection = await client.hijack('POST', `${path}/start`, {
    headers: CLUSTER_VIEW,
    body: { Detach: false, Tty: isTerminal },
    lasts: 'endless',
  })
  context.endWithReader(BROKEN_PIPE)
  await copyStreams(context, connection, { client, path, isTerminal, isInteractive })
  const { ExitCode, Running } = await client.json<ExecState>('GET', `${path}/json`, { headers: CLUSTER_VIEW })
  if (Running || ExitCode === null) throw new CliError(`the connection to ${target} was lost while the command ran`)
  if (ExitCode !== 0) throw new CliError('', ExitCode)
}

export const execCommand: Command = {
  name: 'exec',
  usage: '[OPTIONS] SERVICE[.SLOT]|TASK|CONTAINER [--] COMMAND [ARG...]',
  summary: 'Execute a command in a running task or container of any node',
  examples: `  swarmctl exec -it web.1 -- sh         # slot 1 of web, on any node
  swarmctl exec web -- cat /etc/hosts   # where one task of web runs
  swarmctl exec worker2/redis -- top    # container redis of node worker2`,
  flags: [
    { name: 'detach', short: 'd', type: switchType, help: 'Detached mode: run command in the background' },
    { name: 'env', short: 'e', type: environmentType, help: 'Set environment variables' },
    { name: 'interactive', short: 'i', type: switchType, help: 'Keep STDIN open even if not attached' },
    { name: 'privileged', type: switchType, help: 'Give extended privileges to the command' },
    { name: 'tty', short: 't', type: switchType, help: 'Allocate a pseudo-TTY' },
    { name: 'user', short: 'u', type: textType, help: 'Username or UID (format: "<name|uid>[:<group|gid>]")' },
    { name: 'workdir', short: 'w', type: textType, help: 'Working directory inside the container' },
  ],
  operands: { min: 1, max: undefined },
  stopAtOperand: true,
  completeOperand: 'service',
  run,
}
