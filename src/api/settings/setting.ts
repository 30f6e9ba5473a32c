// A setting is a label that has a meaning for swarmctl. Labels are used because Docker's specs have no fields for our features, and
// Docker's clients keep all labels when they change a spec.

import { ValueError } from '../../lib/go-text/strconv.ts'
import type { Role } from '../rbac/rights.ts'
import type { Labels } from '../spec.ts'

export const SETTING_PREFIX = 'io.swarmctl.'

/** The kind of object that has the label. `volume` includes a mount's volume options; `endpoint` is a network attachment. */
export type Scope =
  | 'cluster'
  | 'service'
  | 'container'
  | 'volume'
  | 'network'
  | 'endpoint'
  | 'node'
  | 'secret'
  | 'config'
  | 'context'

export interface Format<T> {
  /** the valid values, in words */
  readonly accepted: string
  /** valid values, for shell completion */
  readonly examples: readonly string[]
  /** @throws {ValueError} */
  parse(text: string, label: string): T
}

export interface Setting<T = unknown> {
  /** The label's name. For a family of labels, such as one label per network, a word in capitals stands for the part that varies. */
  readonly label: string
  /** matches the labels of a family, or other spellings of a single label */
  readonly pattern?: RegExp
  readonly scopes: readonly Scope[]
  /** what the setting does, in one line */
  readonly help: string
  readonly format: Format<T>
  /** the value that applies without the label */
  readonly byDefault?: string
  /** describes the default in words, if `byDefault` cannot express it fully */
  readonly unset?: string
  /** for a label in a service's spec that 0.9.0 does not know: the feature level from which all managers know it */
  readonly level?: number
  /** the minimum role that may set the label; cluster labels always require an admin */
  readonly role: Role
  /** values that require an admin, even if `role` is lower */
  readonly adminValues?: { readonly name: string; has(value: NoInfer<T>, text: string): boolean }
  /** the values that give a container access to its node, which only a cluster with host-access=allow accepts */
  readonly needsHostAccess?: true | ((text: string) => boolean)
  /** The value holds environment variables, so a viewer does not see it. */
  readonly holdsEnvironment?: true
  /** The label restricts access to a route, so a typo in its name leaves the route open. */
  readonly guards?: true
  /** Set if only `swarm init` accepts the label. The text tells users how they can change the setting in an existing cluster. */
  readonly later?: string
  /** The program that writes the label. Shell completion does not offer such labels. */
  readonly writer?: 'swarmd' | 'swarmctl'
}

export interface DefaultedSetting<T> extends Setting<T> {
  readonly byDefault: string
}

export type ValueOf<S> = S extends Setting<infer T> ? T : never

type Row<T> = Omit<Setting<T>, 'scopes' | 'role'> & Partial<Pick<Setting, 'scopes' | 'role'>>

export interface RowMaker {
  <T>(row: Row<T> & { readonly byDefault: string }): DefaultedSetting<T>
  <T>(row: Row<T>): Setting<T>
}

/** Returns a function that builds the settings of one topic with these scopes by default. The default role is admin. */
export function rowMaker(scopes: readonly Scope[]): RowMaker {
  return (<T>(row: Row<T>): Setting<T> => ({ role: 'admin', scopes, ...row })) as RowMaker
}

const defaults = new WeakMap<Setting, unknown>()

/** Reads a setting from the labels. An invalid value counts as absent: the API refuses those, but another version may have stored one. */
export function settingValue<T>(setting: DefaultedSetting<T>, labels: Labels | undefined): T
export function settingValue<T>(setting: Setting<T>, labels: Labels | undefined): T | undefined
export function settingValue<T>(setting: Setting<T>, labels: Labels | undefined): T | undefined {
  const { label, byDefault, format } = setting
  const text = labels?.[label]
  const given = text === undefined ? undefined : validValue(setting, label, text)
  if (given !== undefined || byDefault === undefined) return given
  if (!defaults.has(setting)) defaults.set(setting, format.parse(byDefault, label))
  return defaults.get(setting) as T
}

/** Parses the value of a setting; undefined if the text is invalid. */
export function validValue<T>({ format }: Setting<T>, label: string, text: string): T | undefined {
  try {
    return format.parse(text, label)
  } catch (error) {
    if (error instanceof ValueError) return undefined
    throw error
  }
}

/** Why the text is invalid; undefined if it is valid. */
export function valueProblem({ format }: Setting, label: string, text: string): string | undefined {
  try {
    format.parse(text, label)
    return undefined
  } catch (error) {
    if (error instanceof ValueError) return error.message
    throw error
  }
}
