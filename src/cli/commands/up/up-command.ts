// Builds the `up` command that a message suggests, with the user's flags that select the project.

import { shellText } from '../../../lib/text/shell-text.ts'
import type { Flags } from '../../line/flags.ts'
import { PROGRAM } from '../../line/program.ts'

const OF_PROJECT = ['project-directory', 'file', 'project-name', 'env-file', 'profile']

/** @param services without the stack's name; their dependencies stay as they are. Empty: all */
export function upCommandText(given: Flags, words: readonly string[], services: readonly string[]): string {
  const project = OF_PROJECT.flatMap((name) => given.list(name).flatMap((value) => [`--${name}`, value]))
  const only = services.length > 0 ? ['--no-deps', ...services] : []
  return shellText([PROGRAM, 'compose', ...project, 'up', '-d', ...words, ...only])
}
