// Makes inputs for a parser from valid examples. Small changes find the cases that a parser has not thought of. Repeating or nesting a
// piece thousands of times finds work that grows faster than the input.

import type { Random } from '../../src/lib/random.ts'

export interface Grammar {
  /** Valid inputs. Each character of a binary input is one byte. */
  readonly examples: readonly string[]
  /** Pieces that mean something to the parser. */
  readonly pieces: readonly string[]
}

/** @param size how many characters a repetition adds; 0: the input stays small */
export function makeInput({ examples, pieces }: Grammar, random: Random, size: number): string {
  const below = (count: number): number => random.below(count)
  const pick = (list: readonly string[]): string => list[below(list.length)]!
  let text = pick(examples)
  const piece = (): string => {
    const at = below(text.length + 1)
    if (below(8) === 0) return String.fromCharCode(below(256))
    return below(3) === 0 ? text.slice(at, at + 1 + below(24)) || ' ' : pick(pieces)
  }
  const splice = (at: number, removed: number, added: string): void => {
    text = text.slice(0, at) + added + text.slice(at + removed)
  }
  for (let changes = below(size > 0 ? 2 : 5); changes > 0; changes--) {
    const added = below(4) === 0 ? '' : piece()
    splice(below(text.length + 1), [0, 0, added.length, below(8)][below(4)]!, added)
  }
  if (size === 0) return text
  const at = below(text.length + 1)
  const lineStart = text.lastIndexOf('\n', at) + 1
  const line = text.slice(lineStart, text.indexOf('\n', lineStart) + 1 || undefined) || ' '
  const kind = below(5)
  const [first, second] = [kind === 0 ? text[at] || ' ' : kind === 1 ? line : piece(), piece()]
  const times = Math.ceil(size / (first.length + (kind === 2 ? second.length : 1)))
  if (kind === 1) {
    // Each copy gets a name of its own, so that no parser stops at the first duplicate.
    const copies = Array.from({ length: times }, (_, copy) => line.replace(/[a-z]+/i, `$&${copy.toString(36)}`))
    splice(
      lineStart,
      0,
      copies
        .join('')
        .slice(0, size)
        .replace(/(?<=\n)[^\n]*$/, ''),
    )
  } else if (kind === 2) splice(at, 0, first.repeat(times) + second.repeat(times))
  else splice(at, 0, first.repeat(times) + (below(2) === 0 ? second : ''))
  return text
}
