// Functions for the output of `inspect --pretty`.

import { printTime } from '../../lib/go-text/template/value.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { capitalize } from './table.ts'

export function sortedPairs(values: Readonly<Record<string, string>> | null | undefined): [string, string][] {
  return Object.entries(values ?? {}).sort(([a], [b]) => compareText(a, b))
}

/** Formats a time as docker's pages do: Go's text in lower case ("2026-01-02 03:04:05.678 +0000 utc"). */
export function goTimeText(time: string | undefined): string {
  return capitalize(printTime(time ?? '0001-01-01T00:00:00Z'))
}
