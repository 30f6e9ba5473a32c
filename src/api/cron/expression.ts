// Reads the text of a schedule. Only managers check the values of its fields (manager/cron/due-times.ts), so that swarmctl needs no cron library.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { durationMs } from '../../lib/go-text/units.ts'
import { isTimeZone } from '../../lib/time/time-zone.ts'
import { LIMITS } from '../limits.ts'

export type Expression = { readonly text: string; readonly zone: string | undefined } & (
  | { readonly kind: 'interval'; readonly everyMs: number }
  /** a cron expression with six fields, of which the first is the second of the minute */
  | { readonly kind: 'calendar'; readonly fields: readonly string[] }
)

const NICKNAMES: ReadonlyMap<string, string> = new Map([
  ['@hourly', '0 * * * *'],
  ['@daily', '0 0 * * *'],
  ['@midnight', '0 0 * * *'],
  ['@weekly', '0 0 * * 0'],
  ['@monthly', '0 0 1 * *'],
  ['@yearly', '0 0 1 1 *'],
  ['@annually', '0 0 1 1 *'],
])
const LONGEST_INTERVAL_MS = 366 * 86_400_000

/** @throws {ValueError} */
export function parseExpression(given: string): Expression {
  if (given.length > LIMITS.scheduleCharacters)
    throw new ValueError(`a schedule has at most ${LIMITS.scheduleCharacters} characters`)
  // In a list of labels, YAML leaves the quotes in `- io.swarmctl.schedule="0 3 * * *"`.
  const words = given
    .trim()
    .replace(/^(["'])(.*)\1$/, '$2')
    .trim()
    .split(/\s+/)
  const prefixed = /^(?:CRON_)?TZ=(.*)/i.exec(words[0]!)?.[1]
  const zone = prefixed === undefined ? undefined : parseZone(prefixed)
  const [first = '', ...rest] = zone === undefined ? words : words.slice(1)
  const text = [first, ...rest].join(' ')
  if (first.toLowerCase() === '@every') return { kind: 'interval', text, zone, everyMs: intervalOf(rest.join('')) }
  const fields = (NICKNAMES.get(text.toLowerCase()) ?? text).split(' ')
  if (first.startsWith('@') && fields[0] === first)
    throw new ValueError(`unknown schedule ${JSON.stringify(text)}: use ${[...NICKNAMES.keys()].join(', ')} or @every`)
  if (fields.length < 5 || fields.length > 6 || !fields.every((field) => /^[\w*?,/#-]+$/.test(field)))
    throw new ValueError(
      `invalid schedule ${JSON.stringify(text)}: write five fields (minute, hour, day, month, weekday), or six with the second first`,
    )
  return { kind: 'calendar', text, zone, fields: fields.length === 5 ? ['0', ...fields] : fields }
}

/** @throws {ValueError} */
export function parseZone(text: string): string {
  if (isTimeZone(text.trim())) return text.trim()
  throw new ValueError(`unknown time zone ${JSON.stringify(text.slice(0, 100))}: write it like Europe/Berlin or UTC`)
}

function intervalOf(text: string): number {
  const everyMs = durationMs(text) ?? 0
  if (everyMs >= 1000 && everyMs <= LONGEST_INTERVAL_MS && everyMs % 1000 === 0) return everyMs
  throw new ValueError(
    `invalid interval ${JSON.stringify(text)}: @every takes whole seconds from 1s to 366d, such as 5m`,
  )
}
