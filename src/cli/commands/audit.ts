// `swarmctl audit` prints who has changed what. Names in a record come from users, so they are escaped: they must not control the terminal
// or fake another line or column.

import { once } from 'node:events'
import { createInterface } from 'node:readline'
import { type AuditedObject, type AuditLine, isRollback, OUTCOMES, shortPath } from '../../api/cluster/audit.ts'
import { wordOf } from '../../api/routes/route-values.ts'
import { printable } from '../../lib/text/escape-units.ts'
import type { Command, Context } from '../command.ts'
import { CliError } from '../line/cli-error.ts'
import { type Flags, listType, parsed, switchType, textType } from '../line/flags.ts'
import { PROGRAM } from '../line/program.ts'
import { alignColumns, LISTING } from '../output/table.ts'
import { sinceSeconds } from './service/logs.ts'
import { tailFlag } from './service/logs-flags.ts'

const HEADER = ['TIME', 'USER', 'FROM', 'OUTCOME', 'STACK', 'WHAT']
/** Fixed column widths for --follow, where lines are printed before the widest cell is known. */
const FOLLOW_WIDTHS = [20, 16, 16, 7, 12]
const SHOWN = { objects: 3, fields: 5 } as const

async function run(context: Context, flags: Flags, objects: readonly string[]): Promise<void> {
  const follow = flags.on('follow')
  const nowMs = context.clock.wallMs()
  const tail = flags.text('tail')
  const until = sinceSeconds(flags.text('until'), nowMs, 'until')
  const query = new URLSearchParams([
    ['since', sinceSeconds(flags.text('since'), nowMs) ?? ''],
    ['until', until ?? ''],
    ['tail', tail.startsWith('-') ? 'all' : tail],
    ['follow', String(follow)],
    ...flags.list('user').map((user): [string, string] => ['user', user]),
    ...flags.list('stack').map((stack): [string, string] => ['stack', stack]),
    ...flags.list('outcome').map((word): [string, string] => ['outcome', wordOf(word, ...OUTCOMES)]),
    ...objects.map((object): [string, string] => ['object', object]),
  ])
  const options = follow ? { signal: context.interrupted(), lasts: 'endless' as const } : {}
  const body = await (await context.client()).stream('GET', `/swarmd/audit?${query.toString()}`, options)
  const isJson = flags.text('format').toLowerCase() === 'json'
  context.endWithReader(0)
  const rows = [HEADER]
  const print = async (line: string): Promise<void> => {
    if (!context.stdout.write(`${line}\n`)) await once(context.stdout, 'drain')
  }
  try {
    if (follow && !isJson) await print(padded(HEADER))
    for await (const line of createInterface({ input: body })) {
      if (isJson) await print(printable(line))
      else if (follow) await print(padded(cellsOf(JSON.parse(line) as AuditLine)))
      else rows.push(cellsOf(JSON.parse(line) as AuditLine))
    }
  } catch (error) {
    if (follow && context.interrupted().aborted) return
    throw error
  }
  if (follow && until === undefined) throw new CliError('the log has ended, because the node is no longer a manager')
  if (!follow && !isJson) await print(alignColumns(rows.map((cells) => cells.join('\t')).join('\n'), LISTING))
}

function padded(cells: readonly string[]): string {
  return cells.map((cell, column) => cell.padEnd(FOLLOW_WIDTHS[column] ?? 0)).join('   ')
}

function cellsOf(line: AuditLine): string[] {
  const { Time, User, As, From, Node, Outcome, Objects } = line
  const stacks = [...new Set(Objects.flatMap(({ Stack }) => Stack ?? []))]
  const cells = [
    Time.replace(/\.\d+/, ''),
    As === undefined ? User : `${User} as ${As}`,
    From.startsWith('/') ? Node : From,
    Outcome,
    stacks.join(),
    what(line),
  ]
  return cells.map((cell) => printable(cell).replace(/\s+/g, ' ') || '-')
}

function what(line: AuditLine): string {
  const { Request, Release, Program, Objects, MoreObjects = 0, Reason, Count } = line
  if (Objects[0]?.Kind === 'release' && Objects[0].Change === 'create' && Reason === undefined) return releaseText(line)
  const changes = Objects.filter(({ Change }) => Change !== undefined)
  const task = Objects.find(({ Kind }) => Kind === 'task')
  const texts = changes.map((object) =>
    changeText(object, isRollback(line) && object.Change === 'update' ? 'roll back' : ''),
  )
  const change = some(texts, SHOWN.objects, MoreObjects, '; ')
  const exec = Program === undefined ? '' : `exec ${Program} in ${(task ?? Objects[0])?.Name ?? Objects[0]?.ID}`
  const named = task ?? Objects.find(({ Name }) => Name && !Request.split(/[/?]/).includes(Name))
  const request = named ? `${Request} (${named.Kind} ${named.Name})` : Request
  const repeated = Count === undefined ? '' : ` (${Count} more ${Count === 1 ? 'time' : 'times'})`
  const step = Release ? ` in release ${Release.Number}` : ''
  return `${change || exec || request}${step}${Reason === undefined ? '' : `: ${Reason}`}${repeated}`
}

/** `release shop 12 (rollback to 10): update service shop_web (Image=web:4)` */
function releaseText({ Objects: [release, ...services], MoreObjects = 0 }: AuditLine): string {
  const { cause, restores } = release?.Values ?? {}
  const planned = services.map((service) => changeText(service, service.Planned))
  const steps = some(planned, SHOWN.objects, MoreObjects, '; ')
  return `release ${release?.Name} (${cause}${restores ? ` to ${restores}` : ''})${steps && `: ${steps}`}`
}

function changeText(object: AuditedObject, verb = ''): string {
  const { Change, Kind, Name, ID, Fields = [], MoreFields = 0, Values = {} } = object
  const { context, ...values } = Values
  const entries = Object.entries(values)
  if (Kind === 'stack' && entries.length > 0)
    return entries.map(([command, flags]) => `stack ${command} ${Name} ${flags}`).join('; ')
  const isShown = (path: string): boolean =>
    Object.hasOwn(values, path.replace(/^rights\./, '')) || (context !== undefined && path.startsWith('certificate'))
  const fields = [...entries.map((entry) => entry.join('=')), ...Fields.map(shortPath).filter((path) => !isShown(path))]
  const changed = some(fields, SHOWN.fields, MoreFields, ', ')
  const action = context === undefined ? `${verb || Change} ${Kind}` : `context ${context}`
  return `${action} ${Name || ID}${changed && ` (${changed})`}`
}

function some(texts: readonly string[], most: number, unlisted: number, separator: string): string {
  const more = Math.max(0, texts.length - most) + unlisted
  return [...texts.slice(0, most), ...(more > 0 ? [`${more} more`] : [])].join(separator)
}

export const auditCommand: Command = {
  name: 'audit',
  usage: '[OPTIONS] [[KIND/]OBJECT...]',
  summary: 'Show who has changed what in the cluster',
  examples: `  ${PROGRAM} audit --since 24h --stack shop
  ${PROGRAM} audit --user ci --outcome refused
  ${PROGRAM} audit service/shop_web secret/
  ${PROGRAM} audit --follow --tail 0 --format json`,
  flags: [
    { name: 'follow', short: 'f', type: switchType, help: 'Follow new records' },
    {
      name: 'format',
      type: parsed('string', (text) => wordOf(text, 'table', 'json')),
      help: 'Print a "table", or each record as "json"',
      shownDefault: '"table"',
      complete: ['table', 'json'],
    },
    {
      name: 'outcome',
      type: parsed('list', (text) => wordOf(text, ...OUTCOMES)),
      help: 'Show only requests that were "done", "refused" or "failed"',
      complete: OUTCOMES,
    },
    {
      name: 'since',
      type: textType,
      help: 'Show records since timestamp (e.g. "2013-01-02T13:23:37Z") or relative (e.g. "24h" or "7d")',
    },
    { name: 'stack', type: listType, help: 'Show only records about objects of this stack' },
    tailFlag('Number of past records to show'),
    { name: 'until', type: textType, help: 'Show records until timestamp or relative time' },
    { name: 'user', type: listType, help: 'Show only requests of this user' },
  ],
  operands: { min: 0, max: undefined },
  completeOperand: ['service', 'node'],
  run,
}
