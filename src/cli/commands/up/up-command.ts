import { shellText } from '../../../lib/text/shell-text.ts'
import { PROGRAM } from '../../line/program.ts'

/** @param services without the stack's name; their dependencies stay as they are. Empty: all */
export function upCommandText(words: readonly string[], services: readonly string[]): string {
  return shellText([
    PROGRAM,
    'compose',
    'up',
    '-d',
    ...words,
    ...(services.length > 0 ? ['--no-deps', ...services] : []),
  ])
}
