// Finds the known words nearest to a mistyped one.

import { compareText } from './compare-text.ts'

const MAX_EDITS = 2
const MAX_SUGGESTIONS = 3
/** Longer words get no suggestions, because comparing takes quadratic time and nobody types such a name. */
const MAX_LENGTH = 128

/**
 * The known words that begin with `word` or differ from it by at most two edits, the nearest first. Letter case does not count, and
 * neither does `-` instead of `_`.
 */
export function suggestions(word: string, known: Iterable<string>): readonly string[] {
  if (word.length > MAX_LENGTH) return []
  const typed = plain(word)
  return [...new Set(known)]
    .map((name) => ({ name, distance: distanceOf(typed, plain(name)) }))
    .filter(({ name, distance }) => distance <= Math.min(MAX_EDITS, Math.max(name.length, word.length) / 2))
    .sort((a, b) => a.distance - b.distance || compareText(a.name, b.name))
    .slice(0, MAX_SUGGESTIONS)
    .map(({ name }) => name)
}

/** ` (did you mean NAME?)`, to end a message with; empty if no known word is near. */
export function didYouMean(word: string, known: Iterable<string>): string {
  const [nearest] = suggestions(word, known)
  return nearest === undefined ? '' : ` (did you mean ${nearest}?)`
}

/** The paragraph with which command line programs list suggestions; empty without any. */
export function suggestionList(names: readonly string[]): string {
  return names.length === 0 ? '' : `\n\nDid you mean this?\n${names.map((name) => `\t${name}`).join('\n')}`
}

function plain(word: string): string {
  return word.toLowerCase().replaceAll('_', '-')
}

function distanceOf(typed: string, name: string): number {
  const missing = name.length - typed.length
  // A prefix match ranks behind a single typo, which is the more likely mistake.
  if (typed.length > 1 && name.startsWith(typed)) return Math.min(missing, 1.5)
  return Math.abs(missing) > MAX_EDITS ? Infinity : editDistance(typed, name)
}

/** The number of edits (insert, delete or replace a letter, or swap two neighbours) that turn `a` into `b`. */
function editDistance(a: string, b: string): number {
  const rows: number[][] = [Array.from({ length: b.length + 1 }, (_, j) => j)]
  for (let i = 1; i <= a.length; i++) {
    const row = [i]
    for (let j = 1; j <= b.length; j++) {
      const same = a[i - 1] === b[j - 1]
      let cost = Math.min(row[j - 1]! + 1, rows[i - 1]![j]! + 1, rows[i - 1]![j - 1]! + (same ? 0 : 1))
      if (i > 1 && j > 1 && a[i - 1] === b[j - 2] && a[i - 2] === b[j - 1])
        cost = Math.min(cost, rows[i - 2]![j - 2]! + 1)
      row.push(cost)
    }
    rows.push(row)
  }
  return rows[a.length]![b.length]!
}
