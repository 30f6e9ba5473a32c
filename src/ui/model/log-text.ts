// A line of a log as the page shows it, and the search in it.

import { plainOutput } from '../../api/observe/task-cause.ts'

/** The pattern that finds exactly this text, for the nodes and for the page. */
export function literalPattern(text: string): string {
  return text.replace(/[\\^$.*+?()[\]{}|]/g, '\\$&')
}

/** The line without colours and with its other escape codes as text, in pieces. Those at odd positions match the search. */
export function linePieces(text: string, search: string): readonly string[] {
  const plain = text.split('\t').map(plainOutput).join('\t')
  return search === '' ? [plain] : plain.split(new RegExp(`(${literalPattern(search)})`, 'iu'))
}
