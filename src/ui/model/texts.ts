// Numbers, names, audit records and releases as the page writes them. Times are shown in the user's time zone, also inside the API's texts.

import { type AuditRecord, isRollback, shortPath } from '../../api/cluster/audit.ts'
import type { OverviewService } from '../../api/observe/overview.ts'
import type { ReleaseJson } from '../../api/releases/json.ts'
import { formatDuration } from '../../lib/go-text/fmt.ts'
import { countText } from '../../lib/text/count-text.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { isCompleted } from './conditions.ts'
import { type Snapshot, shortName } from './snapshot.ts'

const DURATION_PATH = /\.(Delay|Monitor|Window|Timeout|(Start)?Interval|(Start|StopGrace)Period)$/

/** CPU usage as a percentage. As in `docker stats`, 100 % is one core. */
export function coresText(cores: number): string {
  return `${Number((cores * 100).toFixed(cores < 0.1 ? 1 : 0))} %`
}

/** The tasks of the job's last run. */
export function jobText({ Running, Completed = 0 }: OverviewService): string {
  return Running > 0 ? `${Running} running, ${Completed} completed` : `${Completed} completed`
}

/** The counts of a service that is no job. @param noun what is counted, if the text must name it */
export function replicasText(service: OverviewService, noun?: string): string {
  const { Running, Desired, Completed = 0, Stopped } = service
  if (Stopped) return noun ? `no ${noun} runs` : '–'
  if (isCompleted(service)) return `${Completed} completed`
  const running = `${Running} of ${noun ? countText(Desired, noun) : Desired}`
  return Completed > 0 ? `${running}, ${Completed} completed` : running
}

/** Counts the services that are meant to run nothing now, such as `2 stopped`. */
export function restingTexts(services: readonly OverviewService[]): readonly string[] {
  const counts = { stopped: services.filter(({ Stopped }) => Stopped), completed: services.filter(isCompleted) }
  return Object.entries(counts).flatMap(([word, { length }]) => (length > 0 ? `${length} ${word}` : []))
}

/** Formats a message of the API as a sentence, with a capital letter and a full stop. */
export function sentenceText(message: string): string {
  return message.replace(/^(?!swarm)./, (first) => first.toUpperCase()).replace(/(?<![.!?])$/, '.')
}

/** A command's output, with its escape codes as text. */
export function outputText(output: string): string {
  return output.replace(/[^\r\n\t]+/g, printable)
}

/** Formats the value of the spec's field at `path`. */
export function fieldText(path: string, value: unknown): string {
  if (typeof value === 'number' && DURATION_PATH.test(path)) return formatDuration(value)
  return typeof value === 'string' && value !== '' ? value : JSON.stringify(value)
}

export function spanText(spanMs: number): string {
  const seconds = Math.round(Math.abs(spanMs) / 1000)
  if (seconds < 90) return `${seconds} s`
  if (seconds < 90 * 60) return `${Math.round(seconds / 60)} min`
  return seconds < 48 * 3600 ? `${Math.round(seconds / 3600)} h` : `${Math.round(seconds / 86_400)} days`
}

/** The image's name without its digest, which would fill a whole line. */
export function imageText(image: string): string {
  return image.replace(/@sha256:[0-9a-f]+$/, '')
}

const TIME = { hour: '2-digit', minute: '2-digit', second: '2-digit', hourCycle: 'h23' } as const
const OF_TODAY = new Intl.DateTimeFormat('en', TIME)
const OF_ANOTHER_DAY = new Intl.DateTimeFormat('en', { month: 'short', day: '2-digit', ...TIME })

/** Includes the date, unless it is today. Empty for NaN. */
export function momentText(atMs: number, nowMs: number): string {
  if (Number.isNaN(atMs)) return ''
  const isToday = new Date(atMs).toDateString() === new Date(nowMs).toDateString()
  return (isToday ? OF_TODAY : OF_ANOTHER_DAY).format(atMs)
}

/** The first characters of an id, which are enough to tell the tasks of one service apart. */
export function shortId(id: string): string {
  return id.slice(0, 6)
}

/** A text of the API, with times and tasks' ids as the page writes them. */
export function readable(text: string, nowMs: number): string {
  return text
    .replace(/\d{4}-\d\d-\d\dT\d\d:\d\d:\d\d(?:\.\d+)?Z/g, (time) => momentText(parseTime(time), nowMs))
    .replace(/(?<=\btask )[a-z0-9]{25}\b/g, shortId)
}

export function withNodeNames(text: string, { nodes }: Snapshot): string {
  return text.replace(/\b[a-z0-9]{25}\b/g, (id) => nodes.get(id)?.Name ?? id)
}

export interface ChangeText {
  readonly action: string
  /** the changed fields, each with its new value if the record has it */
  readonly fields: readonly string[]
}

export function changeText(record: AuditRecord, serviceName: string): ChangeText {
  const { Objects, Program, Request, Release } = record
  if (Program !== undefined) {
    const task = Objects.find(({ Kind }) => Kind === 'task')
    return { action: `exec ${Program} in ${task?.Name ?? serviceName}`, fields: [] }
  }
  const service = Objects.find(({ Kind, Name }) => Kind === 'service' && Name === serviceName)
  const { Change, Planned, Fields = [], Values = {}, MoreFields } = service ?? {}
  const fields = [
    ...Object.entries(Values).map((entry) => entry.join('=')),
    ...Fields.map(shortPath).filter((path) => !Object.hasOwn(Values, path)),
    ...(MoreFields ? [`${MoreFields} more`] : []),
  ]
  if (Planned) return { action: `start release ${Objects[0]?.Name}`, fields }
  const verb = Change === 'update' && isRollback(record) ? 'roll back' : (Change ?? Request)
  return { action: Release ? `${verb} in release ${Release.Number}` : verb, fields }
}

type Summarised = Pick<ReleaseJson, 'Stack' | 'Cause' | 'Message' | 'Restores'> & {
  readonly Steps: readonly Pick<ReleaseJson['Steps'][number], 'Action' | 'Service'>[]
}

export function summaryOf({ Stack, Cause, Message, Restores, Steps }: Summarised): string {
  if (Message) return Message
  const namesOf = (...actions: readonly string[]): string =>
    Steps.filter(({ Action }) => actions.includes(Action))
      .map(({ Service }) => shortName(Service, Stack))
      .join(', ')
  const [changed, removed] = [namesOf('create', 'update'), namesOf('remove')]
  const done = (verb: string): string => {
    if (removed === '') return `${verb} ${changed}`
    return changed === '' ? `Removed ${removed}` : `${verb} ${changed}; removed ${removed}`
  }
  const texts: Readonly<Record<ReleaseJson['Cause'], string>> = {
    deploy: done('Deployed'),
    change: done('Changed'),
    scale: done('Scaled'),
    rollback: `Rolled back to release ${Restores}`,
    restore: done('Restored'),
    'take-back': `Taken back to release ${Restores}`,
    found: 'The stack as it was before its first release',
  }
  return texts[Cause]
}
