// Finds the objects that `service update --…-rm VALUE` removes. For each kind of object docker accepts only one form of
// VALUE, such as the target path of a mount, and ignores a VALUE that matches nothing. swarmctl also accepts other
// forms, such as the id of a secret, and warns of a VALUE that matches nothing. It tries docker's form first, so that a
// command has the same effect as with docker.

import { posix } from 'node:path'
import type { PortConfig } from '../../../api/spec.ts'
import { cut } from '../../../lib/go-text/strconv.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import type { Flags } from '../../line/flags.ts'
import { parsePorts, targetKey } from '../../ports.ts'
import { normalizeIp } from './values.ts'

/** One way to compare a flag's value with an item. Returns true if they match. */
type Way<T> = (item: T, value: string) => boolean

interface Unmatched {
  readonly flag: string
  readonly value: string
  readonly present: readonly string[]
}

const MOST_LISTED = 20

export class Removals {
  readonly #flags: Flags
  readonly #unmatched: Unmatched[] = []

  constructor(flags: Flags) {
    this.#flags = flags
  }

  /**
   * Returns the items that remain after the removals of `flag`. For each value, the `ways` are tried in order until one
   * of them matches an item. `text` describes an item in messages.
   */
  left<T>(flag: string, items: readonly T[], text: (item: T) => string, ways: readonly Way<T>[]): T[] {
    const gone = new Set<T>()
    for (const value of this.#flags.list(flag)) {
      const named = ways.map((way) => items.filter((item) => way(item, value))).find((found) => found.length > 0)
      if (named) for (const item of named) gone.add(item)
      else this.#unmatched.push({ flag, value, present: [...new Set(items.map(text))] })
    }
    return items.filter((item) => !gone.has(item))
  }

  /** Returns one warning for each value that matched nothing. Such a value is no error, because scripts remove objects that may be gone. */
  warnings(): readonly string[] {
    return this.#unmatched.map(({ flag, value, present }) => {
      const has = present.length > 0 ? someOf(present, MOST_LISTED) : 'none'
      return `--${flag} ${value} matches nothing: the service has ${has}`
    })
  }
}

const beforeEquals = (text: string) => cut(text, '=').before.trim()

/** Matches "KEY=VALUE" items, such as variables, labels and ulimits, by their keys. */
export const byKey: readonly Way<string>[] = [
  (item, value) => item === value,
  (item, value) => beforeEquals(item) === beforeEquals(value),
]

/** Matches placement constraints, whether or not blanks surround the operator. */
export const byConstraint: readonly Way<string>[] = [
  (item, value) => item === value,
  (item, value) => withoutBlanks(item) === withoutBlanks(value),
]
const withoutBlanks = (constraint: string) => constraint.trim().replace(/\s*(==|!=)\s*/, '$1')

export const byAddress: readonly Way<string>[] = [(item, value) => address(item) === address(value)]

function address(text: string): string {
  try {
    return normalizeIp(text)
  } catch {
    return text
  }
}

export const byDomain: readonly Way<string>[] = [(item, value) => domain(item) === domain(value)]
const domain = (text: string) => (text === '.' ? text : text.trim().toLowerCase().replace(/\.$/, ''))

/** Matches a DNS option by its whole text ("timeout:3") or by its name ("timeout"). */
export const byOption: readonly Way<string>[] = [
  (item, value) => item === value,
  (item, value) => cut(item, ':').before === value,
]

export const byTarget: readonly Way<{ readonly Target?: string }>[] = [
  ({ Target: target = '' }, value) => target === value,
  ({ Target: target = '' }, value) => folder(target) === folder(targetOf(value)),
]
const folder = (path: string) => posix.normalize(path).replace(/(?<=.)\/+$/, '')
/**
 * Returns the target path of a mount. `value` is the path itself or has the form of --mount-add:
 * "type=volume,source=data,target=/data".
 */
const targetOf = (value: string) => /(?:^|,)(?:target|dst|destination)=([^,]+)/.exec(value)?.[1] ?? value

interface Reference {
  readonly name: string
  readonly id: string
}
const LEAST_PREFIX = 4

/**
 * Matches entries of /etc/hosts. "name" matches all addresses of the name; "name:ip", "name=ip" and "name:[ip]" match
 * only one address.
 */
export const byHost: readonly Way<{ readonly ip: string; readonly name: string }>[] = [
  ({ ip, name }, value) => {
    const at = value.search(/[:=]/)
    if (at < 0) return value === name
    const other = value.slice(at + 1).replace(/^\[(.*)\]$/, '$1')
    return value.slice(0, at) === name && (other === '' || address(other) === address(ip))
  },
]

/** Matches a secret or a config by name, id or prefix of the id. */
export const byReference: readonly Way<Reference>[] = [
  ({ name }, value) => name === value,
  ({ id }, value) => id === value,
  ({ id }, value) => value.length >= LEAST_PREFIX && id.startsWith(value),
]

/** Matches a port by target port and mode, as docker does; else by target port in any mode; else by published port. */
export function byPort(): readonly Way<PortConfig>[] {
  // A value can be a range of thousands of ports, so it is expanded once, not for each port of the service.
  let last = { value: '', keys: new Set<string>() }
  const names = (value: string, port: PortConfig): boolean => {
    if (last.value !== value) last = { value, keys: new Set(parsePorts(value).map(targetKey)) }
    return last.keys.has(targetKey(port))
  }
  return [
    (port, value) => names(value, port),
    (port, value) => !hasMode(value) && names(value, { ...port, PublishMode: 'ingress' }),
    (port, value) =>
      !hasMode(value) && names(value, { ...port, PublishMode: 'ingress', TargetPort: port.PublishedPort ?? -1 }),
  ]
}

export function portText({
  PublishedPort: published = 0,
  TargetPort: target,
  Protocol: protocol,
  PublishMode: mode,
}: PortConfig): string {
  return `${published ? `${published}:` : ''}${target}/${protocol || 'tcp'}${mode === 'host' ? ' (mode=host)' : ''}`
}
const hasMode = (value: string) => /\bmode=/i.test(value)
