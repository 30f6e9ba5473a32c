// Durations and sizes in Docker's notations: Go durations (1m30s), byte sizes (64m, 1.5GiB), CPU counts, and the rounded texts in tables
// ("2 hours", "1.5GiB").

import { inLargestUnit } from '../text/bytes-text.ts'
import { quote, significant } from './fmt.ts'
import { parseFloat64, ValueError } from './strconv.ts'

const NANOSECONDS: Readonly<Record<string, bigint>> = {
  ns: 1n,
  us: 1_000n,
  µs: 1_000n, // U+00B5, micro sign
  μs: 1_000n, // U+03BC, Greek mu
  ms: 1_000_000n,
  s: 1_000_000_000n,
  m: 60_000_000_000n,
  h: 3_600_000_000_000n,
  d: 86_400_000_000_000n,
  w: 604_800_000_000_000n,
}
/** The limit for the number of digits in a number, and for its exponent. Converting millions of digits would take seconds. */
const LONGEST_NUMBER = 100
const MAX_INT64 = 2n ** 63n - 1n

/**
 * Parses a Go duration ("1h30m", "-1.5s", "0") into nanoseconds. Unlike Go, and like Compose, it takes days and weeks ("1w2d").
 * @throws {ValueError} with Go's text
 */
export function parseDuration(text: string): number {
  const invalid = () => new ValueError(`time: invalid duration ${quote(text)}`)
  const signed = /^[+-]/.test(text)
  let rest = signed ? text.slice(1) : text
  if (rest === '0') return 0
  if (rest === '') throw invalid()
  let total = 0n
  while (rest !== '') {
    const number = /^([0-9]*)(?:\.([0-9]*))?/.exec(rest)!
    const whole = number[1] ?? ''
    const fraction = (number[2] ?? '').slice(0, LONGEST_NUMBER)
    if ((whole === '' && fraction === '') || whole.length > LONGEST_NUMBER) throw invalid()
    rest = rest.slice(number[0].length)
    const unit = /^[^0-9.]*/.exec(rest)![0]
    if (unit === '') throw new ValueError(`time: missing unit in duration ${quote(text)}`)
    const scale = Object.hasOwn(NANOSECONDS, unit) ? NANOSECONDS[unit] : undefined
    if (scale === undefined) throw new ValueError(`time: unknown unit ${quote(unit)} in duration ${quote(text)}`)
    rest = rest.slice(unit.length)
    total += BigInt(whole || '0') * scale
    if (fraction !== '') total += (BigInt(fraction) * scale) / 10n ** BigInt(fraction.length)
    if (total > MAX_INT64) throw invalid()
  }
  return Number(text.startsWith('-') ? -total : total)
}

/** Whether the text is a duration with days or weeks, which Go refuses. */
export function hasDays(text: string): boolean {
  return /[dw]/.test(text) && durationMs(text) !== undefined
}

/** Parses a duration into milliseconds. Returns undefined for a negative duration and for any other text. */
export function durationMs(text: string): number | undefined {
  // Avoids the cost of an exception in the usual case of an absent label.
  if (text === '' || text.startsWith('-')) return undefined
  try {
    return parseDuration(text) / 1e6
  } catch (error) {
    if (error instanceof ValueError) return undefined
    throw error
  }
}

/** Formats an age like Docker's tables: "Less than a second", "About a minute", "3 weeks". */
export function humanDuration(milliseconds: number): string {
  const seconds = Math.trunc(milliseconds / 1000)
  const minutes = Math.trunc(milliseconds / 60_000)
  const hours = Math.trunc(milliseconds / 3_600_000 + 0.5)
  if (seconds < 1) return 'Less than a second'
  if (seconds === 1) return '1 second'
  if (seconds < 60) return `${seconds} seconds`
  if (minutes === 1) return 'About a minute'
  if (minutes < 60) return `${minutes} minutes`
  if (hours === 1) return 'About an hour'
  if (hours < 48) return `${hours} hours`
  if (hours < 24 * 14) return `${Math.trunc(hours / 24)} days`
  if (hours < 24 * 60) return `${Math.trunc(hours / 24 / 7)} weeks`
  if (hours < 24 * 365 * 2) return `${Math.trunc(hours / 24 / 30)} months`
  return `${Math.trunc(milliseconds / 3_600_000 / 24 / 365)} years`
}

/** Formats a size as Docker's texts have it, "64MiB" or "1.5GiB", with at most four significant digits. */
export function bytesSize(bytes: number): string {
  const { size, unit } = inLargestUnit(bytes)
  return `${significant(size, 4)}${unit}`
}

const BINARY_SUFFIXES: Readonly<Record<string, number>> = {
  k: 1024,
  m: 1024 ** 2,
  g: 1024 ** 3,
  t: 1024 ** 4,
  p: 1024 ** 5,
}

/**
 * Parses "64m", "1.5g", "512KiB" or "100" into bytes.
 * @throws {ValueError} with Docker's text
 */
export function parseBytes(text: string): number {
  let end = text.length - 1
  while (end >= 0 && !'0123456789. '.includes(text[end]!)) end--
  if (end === -1) throw new ValueError(`invalid size: '${text}'`)
  const number = text[end] === ' ' ? text.slice(0, end) : text.slice(0, end + 1)
  const suffix = text.slice(end + 1).toLowerCase()
  const size = parseFloat64(number)
  if (size < 0) throw new ValueError(`invalid size: '${text}'`)
  if (suffix === '' || suffix === 'b') return Math.trunc(size)
  if (!/^[kmgtp](b|ib)?$/.test(suffix)) {
    throw new ValueError(`invalid suffix: '${suffix.length > 3 ? text.slice(end + 1) : suffix}'`)
  }
  return Math.trunc(size * BINARY_SUFFIXES[suffix[0]!]!)
}

/**
 * Parses "0.5", "2" or "1/3" into billionths of a CPU. The text may have at most nine decimals.
 * @throws {ValueError} with Docker's text
 */
export function parseCpus(text: string): number {
  const match = /^([+-]?)(?:([0-9]+)\/([0-9]+)|([0-9]*)(?:\.([0-9]*))?(?:[eE]([+-]?[0-9]+))?)$/.exec(text)
  const [, sign = '', over, under, whole = '', fraction = '', power = '0'] = match ?? []
  if (!match || (over === undefined && whole === '' && fraction === '') || /^0+$/.test(under ?? '')) {
    throw new ValueError(`failed to parse ${text} as a rational number`)
  }
  if (text.length > LONGEST_NUMBER || Math.abs(Number(power)) > LONGEST_NUMBER) {
    throw new ValueError(`a number has at most ${LONGEST_NUMBER} digits`)
  }
  let numerator = over === undefined ? BigInt(whole + fraction || '0') : BigInt(over)
  let denominator = under === undefined ? 10n ** BigInt(fraction.length) : BigInt(under)
  if (Number(power) > 0) numerator *= 10n ** BigInt(power)
  else denominator *= 10n ** BigInt(power.replace('-', ''))
  numerator *= 1_000_000_000n
  if (numerator % denominator !== 0n) throw new ValueError('value is too precise')
  const nano = Number(numerator / denominator)
  return sign === '-' ? -nano : nano
}
