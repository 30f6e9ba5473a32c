// Numbers, times and names as the page writes them.

import type { OverviewService } from '../../api/observe/overview.ts'
import { formatDuration } from '../../lib/go-text/fmt.ts'

const DURATION_PATH = /\.(Delay|Monitor|Window|Timeout|(Start)?Interval|(Start|StopGrace)Period)$/
const UNITS = ['B', 'KiB', 'MiB', 'GiB', 'TiB']

export function bytesText(bytes: number): string {
  const power = Math.min(UNITS.length - 1, Math.max(0, Math.floor(Math.log2(bytes) / 10)))
  const size = bytes / 1024 ** power
  return `${Number(size.toFixed(size < 10 && power > 0 ? 1 : 0))} ${UNITS[power]}`
}

/** As in `docker stats`, 100 % is one core. */
export function coresText(cores: number): string {
  return `${Number((cores * 100).toFixed(cores < 0.1 ? 1 : 0))} %`
}

/** The tasks of the job's last run. */
export function jobText({ Running, Completed = 0 }: OverviewService): string {
  return Running > 0 ? `${Running} running, ${Completed} completed` : `${Completed} completed`
}

/** Formats a message of the API as a sentence, with a capital letter and a full stop. */
export function sentenceText(message: string): string {
  return message.replace(/^(?!swarm)./, (first) => first.toUpperCase()).replace(/(?<![.!?])$/, '.')
}

/** The value of a spec's field. */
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
