// The formats of values that several settings share.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { durationMs } from '../../lib/go-text/units.ts'
import type { Format } from './setting.ts'

const MAX_QUOTED = 100

/** Builds a Format from the function `read`, which must return undefined for an invalid text. */
export function formatOf<T>(
  accepted: string,
  examples: readonly string[],
  read: (text: string) => T | undefined,
): Format<T> {
  const parse = (text: string): T => {
    const value = read(text)
    if (value !== undefined) return value
    throw new ValueError(`invalid value ${JSON.stringify(text.slice(0, MAX_QUOTED))}: must be ${accepted}`)
  }
  return { accepted, examples, parse }
}

export function textThat(
  accepted: string,
  examples: readonly string[],
  isValid: (text: string) => boolean,
): Format<string> {
  return formatOf(accepted, examples, (text) => (isValid(text) ? text : undefined))
}

export function oneOf<const Word extends string>(...words: readonly Word[]): Format<Word> {
  const accepted = [words.slice(0, -1).join(', '), words.at(-1)].filter(Boolean).join(' or ')
  return formatOf(accepted, words, (text) => words.find((word) => word === text))
}

export function flag(yes: string, no: string): Format<boolean> {
  return formatOf(`${yes} or ${no}`, [yes, no], (text) => (text === yes || text === no ? text === yes : undefined))
}

/** The format of a number from `least` to `most`, whose text must also match the pattern `digits`. */
export function numberFrom(least: number, most: number, digits: RegExp, examples: readonly string[]): Format<number> {
  return formatOf(`a number from ${least} to ${most}`, examples, (text) =>
    digits.test(text) && Number(text) >= least && Number(text) <= most ? Number(text) : undefined,
  )
}

/** The format of a duration from `least` to `most`. The parsed value is in milliseconds. */
export function durationFrom(least: string, most: string, examples: readonly string[]): Format<number> {
  return formatOf(`a duration from ${least} to ${most}`, examples, (text) => {
    const givenMs = durationMs(text) ?? -1
    return givenMs >= durationMs(least)! && givenMs <= durationMs(most)! ? givenMs : undefined
  })
}

export const ANY_TEXT: Format<string> = { accepted: 'any text', examples: [], parse: (text) => text }
