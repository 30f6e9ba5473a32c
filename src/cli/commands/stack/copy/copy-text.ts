// Tells what a request for another stack's data will do. Pure.

import type { DataFromJson, DataPair } from '../../../../api/rbac/stack-copy.ts'
import { bytesSize } from '../../../../lib/go-text/units.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import { alignColumns, LISTING } from '../../../output/table.ts'
import { momentText } from '../../volume/moment-text.ts'
import type { CopySite } from './copy-site.ts'

export function copyText(site: CopySite, { State, Pairs, Notes }: DataFromJson, nowMs: number): string {
  const { stack, source, copy, choice } = site
  const lines = (texts: readonly string[]): string => texts.map((text) => `${text}\n`).join('')
  if (State === 'kept')
    return lines([`The copy ${stack} keeps its data. To fill it anew from ${source}, add --replace-data`, ...Notes])
  const head =
    State === 'running'
      ? `The copy ${stack} is being filled already, from ${copy?.Source ?? source}:`
      : `The copy ${stack} gets the data of ${source}${copy?.Fill.HasData ? ', and keeps its former data' : ''}:`
  const rows = [['SERVICE', 'PATH', 'FROM', 'TO', 'SIZE', 'AS OF'], ...Pairs.map((pair) => rowOf(pair, nowMs))]
  const table = alignColumns(rows.map((row) => row.map((cell) => printable(cell)).join('\t')).join('\n'), LISTING)
  const limits = choice.AllowsOutside
    ? 'A copy runs no schedules, and is not backed up. This one may reach everything outside it'
    : 'A copy runs no schedules, is not backed up, and reaches nothing outside it without --allow-outside'
  return lines([...(Pairs.length > 0 ? [head, table] : []), ...Notes, ...(copy ? [] : [limits]), ''])
}

function rowOf(pair: DataPair, nowMs: number): readonly string[] {
  const { Service, Slot, Target, From, FromNode, To, ToNode, SizeBytes, TakenAt } = pair
  const place = (name: string, node: string): string => (node === '' ? name : `${name} on ${node}`)
  return [
    Slot > 1 ? `${Service}.${Slot}` : Service,
    Target,
    place(From, FromNode),
    place(To, ToNode),
    SizeBytes < 0 ? 'unknown' : bytesSize(SizeBytes),
    TakenAt ? momentText(TakenAt, nowMs) : 'now',
  ]
}
