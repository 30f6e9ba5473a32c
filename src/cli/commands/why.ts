// `swarmctl why` explains the state of a task, a service or a node: the managers' latest decision, what they wait for,
// and the history.

import type { WhyEventJson, WhyJson, WhyPlacementJson } from '../../api/observe/why.ts'
import type { ServiceJson } from '../../api/responses/docker-json.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { humanDuration } from '../../lib/go-text/units.ts'
import { suggestionList, suggestions } from '../../lib/text/suggest.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { Command, Context } from '../command.ts'
import { scopedName } from '../compose/names.ts'
import { type ApiClient, DaemonError } from '../docker/client.ts'
import { nodeNames, reference } from '../docker/names.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, formatFlag, textType, uintType } from '../line/flags.ts'
import { PROGRAM } from '../line/program.ts'
import { formatAnswer } from '../output/inspect.ts'
import { alignColumns } from '../output/table.ts'
import { lastLines } from './failure/last-lines.ts'

const COLUMNS = { minWidth: 0, padding: 2 }

async function run(context: Context, flags: Flags, [name = '']: readonly string[]): Promise<void> {
  const client = await context.client()
  const kind = flags.text('type')
  const of = kind === 'service' || kind === 'task' ? name : await reference(client, name)
  const query = { of, type: kind, limit: flags.text('limit') || undefined }
  let answer: WhyJson
  try {
    answer = await client.json<WhyJson>('GET', '/swarmd/why', { query })
  } catch (error) {
    if (error instanceof DaemonError && error.status === 404) throw await withSuggestion(client, name, error)
    throw error
  }
  const format = flags.text('format')
  const said = format === '' ? text(answer, context.clock.wallMs()) : formatAnswer('swarmctl.why', answer, format)
  context.stdout.write(format === '' ? context.pasteable(said) : said)
  if (format !== '' || !answer.FailedTask) return
  const { ID: id, Name } = answer.FailedTask
  const lines = await lastLines(context, [{ id, name: Name }], said)
  if (lines.length > 0) context.stdout.write(context.pasteable(`\n${lines.join('\n')}\n`))
}

async function withSuggestion(client: ApiClient, name: string, error: DaemonError): Promise<CliError> {
  try {
    const services = await client.json<ServiceJson[]>('GET', '/services')
    const known = [...services.map(({ Spec }) => Spec.Name ?? ''), ...(await nodeNames(client))]
    const [, short = name, slot = ''] = /^(.+)(\.\d+)$/.exec(name) ?? []
    const inStacks = services.flatMap(({ Spec: { Name, Labels } }) =>
      Name === scopedName(Labels?.[STACK_LABEL] ?? '', short) ? Name + slot : [],
    )
    const near = inStacks.length > 0 ? inStacks.sort() : suggestions(name, known)
    if (near.length === 0) return error
    return new CliError(error.message + suggestionList(near))
  } catch (failure) {
    if (failure instanceof CliError) return error
    throw failure
  }
}

function text(answer: WhyJson, nowMs: number): string {
  const { Kind, Name, ID, Now, Because, Waits, Placement, History } = answer
  const lines = [`${Kind} ${Name}${Name === ID ? '' : ` (${ID})`}: ${readable(Now)}`]
  for (const one of Because) lines.push(`  - ${readable(one).replaceAll('\n', '\n    ')}`)
  if (Waits.length > 0) lines.push('', 'Waits for:')
  for (const { For, Until } of Waits) lines.push(`  - ${For}: until ${readable(Until)}${left(Until, nowMs)}`)
  return [`${lines.join('\n')}\n`, nodes(Placement), history(History)].join('')
}

function left(until: string, nowMs: number): string {
  const leftMs = parseTime(until) - nowMs
  return leftMs > 0 ? ` (${humanDuration(leftMs).toLowerCase()} from now)` : ''
}

function nodes(placement: WhyPlacementJson | undefined): string {
  if (!placement || placement.Nodes === 0) return ''
  const rows = placement.Candidates.map(({ ID, Hostname, Reason, Detail, ServiceTasks, Tasks }) => {
    const why = Reason === '' ? 'would do' : `${Reason}${Detail ? `: ${Detail}` : ''}`
    return `  ${Hostname || ID}\t${ServiceTasks}/${Tasks}\t${why}\n`
  })
  const more = placement.Nodes - placement.Candidates.length
  const rest = more > 0 ? `  and ${more} more nodes\n` : ''
  return `\nNodes:\n${alignColumns(`  NODE\tTASKS\tWHY\n${rows.join('')}`, COLUMNS)}${rest}`
}

function history(events: readonly WhyEventJson[]): string {
  if (events.length === 0) return ''
  const rows = events.map(({ Time, By, Task, What }) => `  ${readable(Time)}\t${By}\t${Task}\t${readable(What)}\n`)
  return `\nHistory:\n${alignColumns(rows.join(''), COLUMNS)}`
}

/** Shortens times to whole seconds. */
function readable(line: string): string {
  return line.replace(/(\d{4}-\d\d-\d\d)T(\d\d:\d\d:\d\d)(?:\.\d+)?Z/g, '$1 $2Z')
}

export const whyCommand: Command = {
  name: 'why',
  usage: '[OPTIONS] TASK|SERVICE|NODE',
  summary: 'Explain the state of a task, a service or a node',
  examples: `  # Why does the service not have all its replicas?
  ${PROGRAM} why web

  # Its second slot: what failed, when it is tried again
  ${PROGRAM} why web.2

  # A task by the beginning of its id, as "${PROGRAM} service ps" shows it
  ${PROGRAM} why 4fj2k

  # Why does this node get no tasks?
  ${PROGRAM} why --type node worker-1

  # For a program
  ${PROGRAM} why --format '{{range .Because}}{{println .}}{{end}}' web`,
  flags: [
    { ...formatFlag, help: "Format output as JSON ('json') or using a Go template" },
    {
      name: 'limit',
      short: 'n',
      type: uintType,
      help: 'Show the last events of the history (at most 100)',
      shownDefault: '8',
    },
    {
      name: 'type',
      type: textType,
      help: 'Only look for a "task", a "service" or a "node" of that name',
      complete: ['task', 'service', 'node'],
    },
  ],
  operands: { min: 1, max: 1 },
  completeOperand: ['service', 'node'],
  run,
}
