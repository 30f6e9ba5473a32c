// Says whether a container without a label runs the same server as one with a label. Nobody knows that program, so the image and the
// command decide. A backup sidecar has a command of its own.

import { isDeepStrictEqual } from 'node:util'
import { repositoryOfImage } from '../validation/image-reference.ts'
import type { Container } from './guess.ts'

export interface Program {
  readonly repository: string
  /** the entry point and its arguments */
  readonly command: readonly string[]
  /** whether that is the image's own command */
  readonly isDefault: boolean
}

/** @param imageCommand the image's own command, if `container` is an engine's and so includes it */
export function programOf(
  { Image = '', Command = [], Args = [] }: Container = {},
  imageCommand: readonly string[] = [],
): Program {
  const command = [...Command, ...Args]
  const repository = repositoryOfImage(Image).replace(/^((index\.)?docker\.io\/)?(library\/)?/, '')
  return { repository, command, isDefault: isDeepStrictEqual(command, imageCommand) }
}

export function isTwin(server: Program, other: Program): boolean {
  return server.repository === other.repository && (other.isDefault || isDeepStrictEqual(server.command, other.command))
}
