// The names that a template can expand to. Only plain fields can be checked: Go's functions and the service's labels can give any text.

import type { ServiceSpec } from '../../../api/spec.ts'

export interface NamePattern {
  /** what every expansion begins with */
  readonly prefix: string
  /** what every expansion ends with */
  readonly suffix: string
  /** true: `prefix` is the only expansion */
  readonly isFixed: boolean
  /** Whether the template can expand to `name`. Like `overlaps`, it may return true when it is unsure. */
  matches(name: string): boolean
  overlaps(other: NamePattern): boolean
}

const SERVICE_NAME = /\{\{ *\.Service\.Name *\}\}/g
const TASK_NAME = /\{\{ *\.Task\.Name *\}\}/g
const VARYING = /\{\{ *\.(?:Task\.(?:Slot|ID)|Node\.(?:ID|Hostname)|Service\.ID) *\}\}/

/** The pattern of all names that the template `text` can expand to; undefined if it could expand to any name. */
export function namePattern(text: string, { Name = '' }: ServiceSpec): NamePattern | undefined {
  const parts = text
    .replace(SERVICE_NAME, () => Name)
    .replace(TASK_NAME, () => `${Name}.{{.Task.ID}}`)
    .split(VARYING)
  if (parts.some((part) => part.includes('{{'))) return undefined
  const [prefix = '', suffix = '', isFixed] = [parts[0], parts.at(-1), parts.length === 1]
  const matches = (name: string): boolean =>
    isFixed ? name === prefix : name.length > prefix.length && name.startsWith(prefix) && name.endsWith(suffix)
  const overlaps = (other: NamePattern): boolean => {
    if (other.isFixed) return matches(other.prefix)
    if (isFixed) return other.matches(prefix)
    const beginsAlike = prefix.startsWith(other.prefix) || other.prefix.startsWith(prefix)
    // A pattern with an empty prefix would match every name.
    return other.prefix !== '' && beginsAlike && (suffix.endsWith(other.suffix) || other.suffix.endsWith(suffix))
  }
  return { prefix, suffix, isFixed, matches, overlaps }
}
