/**
 * Stores the results of each run in a file, and prints them as a table: our value, the reference, their ratio, and the
 * changes since the last run.
 */
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'
import { type Machine, machineName } from './machine.ts'
import type { Figure, Sample } from './measure.ts'

export interface Results {
  readonly format: 1
  /** UTC */
  readonly date: string
  readonly revision: string
  readonly machine: Machine
  /** load average of one minute after the bench, including its own load */
  readonly loadAfter: number
  readonly options: { readonly runs: number; readonly quick: boolean }
  readonly figures: readonly Figure[]
}

const directory = join(projectRoot, 'bench/results')

/** The newest results of a machine with the same name; undefined if there are none. */
export function lastResults(machine: Machine): Results | undefined {
  mkdirSync(directory, { recursive: true })
  const name = readdirSync(directory)
    .filter((file) => file.endsWith(`-${machineName(machine)}.json`))
    .toSorted()
    .at(-1)
  return name === undefined ? undefined : (JSON.parse(readFileSync(join(directory, name), 'utf8')) as Results)
}

/** @returns the file's path */
export function saveResults(results: Results): string {
  const moment = results.date.slice(0, 16).replace('T', '-').replace(':', '')
  return saveBesideResults(`${moment}-${machineName(results.machine)}.json`, `${JSON.stringify(results, rounded, 2)}\n`)
}

/** @returns the file's path */
export function saveBesideResults(name: string, content: string): string {
  mkdirSync(directory, { recursive: true })
  const path = join(directory, name)
  writeFileSync(path, content)
  return path
}

const rounded = (_key: string, value: unknown): unknown =>
  typeof value === 'number' ? Number(value.toPrecision(5)) : value

const shownValue = ({ overall, median }: Sample): number => overall ?? median

function ratioOf({ ours, reference }: Figure): number | undefined {
  return reference && shownValue(reference.sample) > 0 ? shownValue(ours) / shownValue(reference.sample) : undefined
}

export function table(figures: readonly Figure[], last: Results | undefined): string {
  const rows = figures.map((figure) => {
    const before = last?.figures.find((each) => each.name === figure.name)
    return [
      figure.name,
      text(figure.ours, figure.unit),
      figure.reference ? text(figure.reference.sample, figure.unit) : '',
      figure.reference?.what ?? '',
      ratioText(ratioOf(figure), figure.reference?.ratioError),
      targetText(figure),
      before ? change(shownValue(figure.ours), shownValue(before.ours)) : '',
      before ? ratioText(ratioOf(before)) : '',
    ]
  })
  const head = ['MEASURE', 'OURS', 'REFERENCE', '', 'RATIO', 'TARGET', 'SINCE LAST', 'LAST RATIO']
  const widths = head.map((_, column) => Math.max(...[head, ...rows].map((row) => [...(row[column] ?? '')].length)))
  const line = (row: readonly string[]) =>
    row
      .map((cell, column) => cell + ' '.repeat((widths[column] ?? 0) - [...cell].length))
      .join('  ')
      .trimEnd()
  return [head, ...rows].map(line).join('\n')
}

/** The targets and limits of a figure as text, with ✗ after each that was missed. */
function targetText(figure: Figure): string {
  const { ours, target, limit, better, reference, unit } = figure
  const sign = better === 'higher' ? '≥' : '≤'
  const within = (value: number, bound: number) => (better === 'higher' ? value >= bound : value <= bound)
  const parts: { readonly text: string; readonly met: boolean }[] = []
  if (target !== undefined) {
    const value = reference ? ratioOf(figure) : ours.median
    parts.push({
      text: `${sign} ${target}${reference ? '×' : ` ${unit}`}`,
      met: value === undefined || within(value, target),
    })
  }
  if (limit?.median !== undefined)
    parts.push({ text: `${sign} ${limit.median} ${unit}`, met: within(ours.median, limit.median) })
  if (limit?.worst !== undefined) {
    const worst = better === 'higher' ? ours.min : ours.max
    parts.push({ text: `each ${sign} ${limit.worst} ${unit}`, met: within(worst, limit.worst) })
  }
  return parts.map(({ text, met }) => (met ? text : `${text} ✗`)).join(', ')
}

/** The value, with the minimum and maximum in brackets. */
function text(sample: Sample, unit: string): string {
  const { min, max, n, outOf } = sample
  if (outOf !== undefined) return `${shownValue(sample)} of ${outOf}`
  const spread = n > 1 ? ` (${short(min)}–${short(max)})` : ''
  return `${short(shownValue(sample))}${unit === '/s' ? '' : ' '}${unit}${spread}`
}

const short = (value: number): string => (value >= 100 ? value.toFixed(0) : value.toPrecision(3))

function ratioText(ratio: number | undefined, error?: number): string {
  if (ratio === undefined) return ''
  return `${ratio.toFixed(2)}×${error === undefined ? '' : ` ±${(ratio * error).toFixed(2)}`}`
}

function change(now: number, before: number): string {
  if (before === 0) return now === 0 ? '+0 %' : ''
  const percent = Math.round((now / before - 1) * 100)
  return `${percent >= 0 ? '+' : ''}${percent} %`
}
