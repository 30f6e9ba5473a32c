// `swarmctl status` shows what is wrong now and what to do about it. It exits with 1 if anything is wrong.

import { downText, type HintJson, type ProblemJson, type StatusJson } from '../../../api/observe/problems.ts'
import { waitLine } from '../../../api/observe/task-wait.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { humanDuration } from '../../../lib/go-text/units.ts'
import { countText } from '../../../lib/text/count-text.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { Command, Context } from '../../command.ts'
import { DaemonError, isDockerEngine } from '../../docker/client.ts'
import { readAll } from '../../docker/daemon-link.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flags, formatFlag, switchType } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'
import { formatAnswer } from '../../output/inspect.ts'
import { engineCommandsText, ownStatus, swarmInfo } from '../engine-commands.ts'
import { nodeText } from './node-text.ts'

async function run(context: Context, flags: Flags, stacks: readonly string[]): Promise<void> {
  const isText = flags.text('format') === '' && !flags.on('quiet')
  const status = await readStatus(context, stacks, isText)
  const said = output(status, flags, context.clock.wallMs(), context.stdout.isTTY === true)
  context.stdout.write(isText ? context.pasteable(said) : said)
  const mayBeOwn = isText && status.Problems.some(({ Kind }) => Kind === 'no-leader' || Kind === 'node-down')
  const own = mayBeOwn ? await ownStatus(context) : undefined
  const ownText = own ? nodeText(own, context.clock.wallMs()) : ''
  if (ownText !== '') {
    context.stdout.write(`\n${ownText}`)
    context.stdout.write(await engineCommandsText(context, own))
  }
  if (own?.WaitsFor) throw stillStarting(own.WaitsFor)
  if (status.Problems.length > 0) throw new CliError('')
}

function stillStarting(awaited: string): CliError {
  return new CliError(`this node is still starting, and waits for ${printable(awaited)}`)
}

function output(status: StatusJson, flags: Flags, nowMs: number, isTerminal: boolean): string {
  if (flags.text('format') !== '') return formatAnswer('swarmctl.status', status, flags.text('format'))
  if (flags.on('quiet')) return status.Problems.map(({ Key }) => `${Key}\n`).join('')
  return statusText(status, nowMs, flags.on('all') ? 'all' : 'folded', isTerminal)
}

/** After this time, swarmctl prints a note that the daemon does not answer. A working manager answers sooner, even without a leader. */
const SILENCE_NOTE_MS = 12_000

/** Asks the daemon for the status. If the daemon cannot answer, that is itself the problem to report, so the error explains why. */
async function readStatus(context: Context, stacks: readonly string[], isText: boolean): Promise<StatusJson> {
  const client = await context.client()
  const note = context.clock.setTimer(SILENCE_NOTE_MS, () =>
    context.stderr.write('The daemon does not answer: it may be frozen or cut off. Try another manager. Waiting...\n'),
  )
  try {
    const query = { stacks: stacks.length > 0 ? stacks.join(',') : undefined }
    return await client.json<StatusJson>('GET', '/swarmd/status', { query })
  } catch (error) {
    throw error instanceof DaemonError ? await explained(context, error, isText) : error
  } finally {
    note.cancel()
  }
}

async function explained(context: Context, error: DaemonError, isText: boolean): Promise<CliError> {
  const client = await context.client()
  const ping = await client.stream('GET', '/_ping').catch(() => undefined)
  if (!ping) return error
  await readAll(ping)
  if (isDockerEngine(String(ping.headers.server)))
    return new CliError(`the daemon is a Docker Engine, and status needs swarmd: select a manager with -H or --context`)
  if (ping.headers.swarm === 'active/worker') {
    const own = await ownStatus(context)
    if (isText && own) {
      context.stdout.write(nodeText(own, context.clock.wallMs()))
      context.stdout.write(await engineCommandsText(context, own))
    }
    return own?.WaitsFor ? stillStarting(own.WaitsFor) : await onWorker(context, own?.NoLeaderSince !== undefined)
  }
  return error
}

async function onWorker(context: Context, lacksLeader: boolean): Promise<CliError> {
  const swarm = await swarmInfo(context, await context.client())
  const addresses = (swarm?.RemoteManagers ?? []).map(({ Addr }) => printable(Addr.replace(/:\d+$/, '')))
  const managers = addresses.length > 0 ? ` (${addresses.join(', ')})` : ''
  const rejoin = lacksLeader
    ? `\nIf the managers have new addresses, run "${PROGRAM} swarm rejoin HOST:PORT" here, with that of one.`
    : ''
  return new CliError(
    `this node is a worker, and only managers know the status: run the command on one${managers}, or use "${PROGRAM} -H ssh://MANAGER status"${rejoin}`,
  )
}

const IN_FULL = 4
const NAMES_IN_A_FOLD = 3
const INDENT = ' '.repeat(10)

/** Formats the status as text: the totals, then each problem with its cause and its remedy. A long list is shortened to fit one screen. */
function statusText(status: StatusJson, nowMs: number, extent: 'all' | 'folded', isTerminal: boolean): string {
  const { Problems, Hints = [] } = status
  const groups = [...groupBy(Problems, ({ Severity, Kind }) => `${Severity} ${Kind}`).values()]
  const shown = new Set(extent === 'all' ? Problems : firstOfEach(groups))
  const folds = groups.flatMap((group) => fold(group.filter((problem) => !shown.has(problem))))
  const paragraphs = [
    ...Problems.filter((problem) => shown.has(problem)).map((problem) => inFull(problem, nowMs)),
    ...(folds.length > 0 ? [[...folds, `${INDENT}"${PROGRAM} status --all" shows them all.`]] : []),
    [verdict(status, isTerminal), ...waitLines(status, nowMs, extent)],
    ...Hints.map((hint) => inFull({ ...hint, Severity: 'hint', Cause: '', Since: '' }, nowMs)),
  ]
  return `${paragraphs.map((lines) => lines.map(printable).join('\n')).join('\n\n')}\n`
}

/** Picks problems round-robin by kind, so that many problems of one kind do not hide the other kinds. */
function firstOfEach(groups: readonly (readonly ProblemJson[])[]): readonly ProblemJson[] {
  const turns = Array.from({ length: IN_FULL }, (_, turn) => groups.flatMap((group) => group[turn] ?? []))
  return turns.flat().slice(0, IN_FULL)
}

type Entry = HintJson & Readonly<Record<'Severity' | 'Since' | 'Cause', string>> & Pick<ProblemJson, 'CauseLines'>

function inFull(entry: Entry, nowMs: number): readonly string[] {
  const { Severity, Summary, Since, Cause, CauseLines = [Cause], Advice, Command } = entry
  const causes = CauseLines.map((line, at) => (at === 0 ? line : `  ${line}`))
  const age = Since === '' ? '' : ` (${humanDuration(Math.max(nowMs - parseTime(Since), 0)).toLowerCase()})`
  const details = [...causes, Advice, Command && `$ ${Command}`].filter((line) => line !== '')
  return [`${label(Severity)}${Summary}${age}`, ...details.map((line) => `${INDENT}${line}`)]
}

function fold(problems: readonly ProblemJson[]): readonly string[] {
  const [first] = problems
  if (!first) return []
  if (problems.length === 1) return [`${label(first.Severity)}${first.Summary}`]
  const names = problems.slice(0, NAMES_IN_A_FOLD).map(({ Object: { Name } }) => Name)
  const rest = problems.length > names.length ? ', ...' : ''
  return [`${label(first.Severity)}${problems.length} more, ${first.Kind}: ${names.join(', ')}${rest}`]
}

function waitLines({ Waits = [] }: StatusJson, nowMs: number, extent: 'all' | 'folded'): readonly string[] {
  const lines = Waits.flatMap(({ Task, Wait, Err }) => {
    const text = Err ?? waitLine(Wait, nowMs)
    return text === '' ? [] : `${Task}: ${text}`
  })
  if (extent === 'all' || lines.length <= IN_FULL + 1) return lines
  return [
    ...lines.slice(0, IN_FULL),
    `${lines.length - IN_FULL} more services wait; "${PROGRAM} status --all" shows them.`,
  ]
}

function label(severity: string): string {
  return severity.toUpperCase().padEnd(INDENT.length)
}

function verdict({ Problems, Down, Nodes, Services, Tasks }: StatusJson, isTerminal: boolean): string {
  const count = Problems.length > 0 ? countText(Problems.length, 'problem') : 'No problems'
  if (Problems.some(({ Kind }) => Kind === 'no-leader'))
    return `${count}. The rest of the status is unknown until there is a leader.`
  const opening = Down ? `${Problems.length > 0 ? `${count}. ` : ''}${downText(Down)}` : `${count}.`
  // Scripts may match the words of 0.9.0.
  const complete = isTerminal ? 'services with all replicas' : 'services whole'
  return `${opening} Nodes ready: ${Nodes.Ready}/${Nodes.Total}, ${complete}: ${Services.Whole}/${Services.Total}, tasks running: ${Tasks.Running}/${Tasks.Desired}.`
}

export const statusCommand: Command = {
  name: 'status',
  usage: '[OPTIONS] [STACK...]',
  summary: 'Show what is wrong now, and what to do',
  examples: `  # The whole cluster; the exit code is 1 if anything is wrong
  ${PROGRAM} status

  # One stack, at the end of a pipeline
  ${PROGRAM} status shop

  # For a program
  ${PROGRAM} status --format '{{range .Problems}}{{println .Summary}}{{end}}'`,
  flags: [
    { name: 'all', short: 'a', type: switchType, help: 'Show every problem in full' },
    { ...formatFlag, help: "Format output as JSON ('json') or using a Go template" },
    { name: 'quiet', short: 'q', type: switchType, help: 'Only display the keys of the problems' },
  ],
  operands: { min: 0, max: undefined },
  completeOperand: 'stack',
  run,
}
