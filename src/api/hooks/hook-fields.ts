// Parses the JSON in a hook label. Errors never quote a value, because values may be passwords.

import { tryJson } from '../../lib/encoding/try-json.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { durationMs } from '../../lib/go-text/units.ts'
import { LIMITS } from '../limits.ts'
import { isRecord } from '../specs/spec-equality.ts'

type JsonObject = Readonly<Record<string, unknown>>

const MAX_QUOTED = 40

/** @throws {ValueError} unless the text is a JSON list of 1 to `most` objects */
export function hookObjects(text: string, most: number): readonly JsonObject[] {
  const list = tryJson(text)
  if (!Array.isArray(list) || list.length === 0 || !list.every(isRecord))
    throw new ValueError('must be a JSON list of objects, such as [{"command":["./migrate"]}]')
  if (list.length > most) throw new ValueError(`has ${list.length} steps, and the limit is ${most}`)
  return list
}

/** The values of all environment variables in a hook label, so that callers can redact them. */
export function hookValues(text: string): readonly string[] {
  const list = tryJson(text)
  const environments = Array.isArray(list) ? list.filter(isRecord).map(({ environment }) => environment) : []
  return environments.filter(isRecord).flatMap((variables) => Object.values(variables).map(String))
}

/** The fields of one step. Null and the empty text count as absent. Every method throws a ValueError for an invalid field. */
export class HookFields {
  readonly #object: JsonObject
  readonly #number: number

  constructor(object: JsonObject, number: number, keys: readonly string[]) {
    this.#object = object
    this.#number = number
    const unknown = Object.keys(object).find((key) => !keys.includes(key))
    if (unknown === undefined) return
    const quoted = JSON.stringify(unknown.slice(0, MAX_QUOTED))
    throw new ValueError(`step ${number}: there is no key ${quoted}; the keys are ${keys.join(', ')}`)
  }

  invalid(key: string, accepted: string): ValueError {
    return new ValueError(`step ${this.#number}: ${key} must be ${accepted}`)
  }

  text(key: string): string | undefined {
    const value = this.#object[key] ?? ''
    if (!isArgument(value)) throw this.invalid(key, 'a text')
    return value || undefined
  }

  flag(key: string): boolean {
    const value = this.#object[key] ?? false
    if (typeof value !== 'boolean') throw this.invalid(key, 'true or false')
    return value
  }

  command(): readonly string[] | undefined {
    const words = this.#object.command ?? []
    if (!Array.isArray(words) || !words.every(isArgument))
      throw this.invalid('command', `a list of texts of at most ${LIMITS.argumentBytes} bytes`)
    return words.length > 0 ? words : undefined
  }

  workingDir(): string | undefined {
    const path = this.text('working_dir')
    if (path?.startsWith('/') === false) throw this.invalid('working_dir', 'an absolute path')
    return path
  }

  timeoutMs(byDefault: string, longest: string): number {
    const timeoutMs = durationMs(this.text('x-timeout') ?? byDefault) ?? 0
    if (timeoutMs >= 1000 && timeoutMs <= durationMs(longest)!) return timeoutMs
    throw this.invalid('x-timeout', `a duration from 1s to ${longest}`)
  }

  /** The step's environment variables, each as NAME=VALUE. */
  environment(): readonly string[] {
    const variables = this.#object.environment ?? {}
    if (!isRecord(variables) || !Object.entries(variables).every(isVariable))
      throw this.invalid('environment', `an object of names and texts of at most ${LIMITS.argumentBytes} bytes`)
    return Object.entries(variables).map(([name, value]) => `${name}=${value as string}`)
  }
}

function isVariable([name, value]: readonly [string, unknown]): boolean {
  return /^[^=]+$/.test(name) && typeof value === 'string' && isArgument(`${name}=${value}`)
}

/** Whether Linux can pass the value to a program. */
function isArgument(value: unknown): value is string {
  return typeof value === 'string' && !value.includes('\0') && Buffer.byteLength(value) <= LIMITS.argumentBytes
}
