// Formats the status as text: the totals, then each problem with its cause and its remedy. A long list is shortened to fit one screen.

import type { ProblemJson, StatusJson } from '../../../api/observe/problems.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { humanDuration } from '../../../lib/go-text/units.ts'
import { countText } from '../../../lib/text/count-text.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { PROGRAM } from '../../line/program.ts'

const IN_FULL = 4
const NAMES_IN_A_FOLD = 3
const INDENT = ' '.repeat(10)

export function statusText(status: StatusJson, nowMs: number, extent: 'all' | 'folded'): string {
  const { Problems } = status
  const groups = [...groupBy(Problems, ({ Severity, Kind }) => `${Severity} ${Kind}`).values()]
  const shown = new Set(extent === 'all' ? Problems : firstOfEach(groups))
  const folds = groups.flatMap((group) => fold(group.filter((problem) => !shown.has(problem))))
  const paragraphs = [
    ...Problems.filter((problem) => shown.has(problem)).map((problem) => inFull(problem, nowMs)),
    ...(folds.length > 0 ? [[...folds, `${INDENT}"${PROGRAM} status --all" shows them all.`]] : []),
    [verdict(status)],
  ]
  return `${paragraphs.map((lines) => lines.map(printable).join('\n')).join('\n\n')}\n`
}

/** Picks problems round-robin by kind, so that many problems of one kind do not hide the other kinds. */
function firstOfEach(groups: readonly (readonly ProblemJson[])[]): readonly ProblemJson[] {
  const turns = Array.from({ length: IN_FULL }, (_, turn) => groups.flatMap((group) => group[turn] ?? []))
  return turns.flat().slice(0, IN_FULL)
}

function inFull({ Severity, Summary, Since, Cause, Advice, Command }: ProblemJson, nowMs: number): readonly string[] {
  const age = Since === '' ? '' : ` (${humanDuration(Math.max(nowMs - parseTime(Since), 0)).toLowerCase()})`
  const details = [Cause, Advice, Command && `$ ${Command}`].filter((line) => line !== '')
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

function label(severity: string): string {
  return severity.toUpperCase().padEnd(INDENT.length)
}

function verdict({ Problems, Nodes, Services, Tasks }: StatusJson): string {
  const count = Problems.length > 0 ? countText(Problems.length, 'problem') : 'No problems'
  if (Problems.some(({ Kind }) => Kind === 'no-leader')) return `${count}. All else is unknown until there is a leader.`
  return `${count}. Nodes ready: ${Nodes.Ready}/${Nodes.Total}, services whole: ${Services.Whole}/${Services.Total}, tasks running: ${Tasks.Running}/${Tasks.Desired}.`
}
