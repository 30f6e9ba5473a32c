// The description of one flag: the parser, the help pages and shell completion all read it.

import type { Scope } from '../../api/settings/setting.ts'

/** Environment variables of the caller. They are passed as an argument, so that a test can set them. */
export type Environment = Readonly<Record<string, string | undefined>>

export interface FlagType {
  /** The word after the flag in help: "list", "duration"; empty for a switch. */
  readonly name: string
  /** A switch takes a value only in the form `--flag=value`. */
  readonly isSwitch?: boolean
  /**
   * Checks a value and returns the text to keep, which may differ: `--env NAME` becomes NAME=VALUE here.
   * @throws {ValueError}
   */
  readonly accept: (text: string, environment: Environment) => string
}

export interface Flag {
  readonly name: string
  /** One letter. */
  readonly short?: string
  readonly type: FlagType
  readonly help: string
  /** The default that help shows. It has no effect: a command applies its own defaults. */
  readonly shownDefault?: string
  /** The lowest API version of the daemon that supports the flag. */
  readonly since?: string
  /** What completion offers as values: fixed texts, the names of objects of this kind, or settings. */
  readonly complete?: readonly string[] | ObjectKind | LabelChoice
}

/** The kinds of objects whose names completion can offer. For `release`, it offers stack names first, then that stack's release numbers. */
export type ObjectKind =
  | 'node'
  | 'service'
  | 'secret'
  | 'config'
  | 'network'
  | 'context'
  | 'user'
  | 'channel'
  | 'stack'
  | 'release'

/** Makes completion offer the `io.swarmctl.*` labels that are valid in `scope`: as `NAME=VALUE`, or only their names. */
export interface LabelChoice {
  readonly scope: Scope
  readonly withValues: boolean
}
