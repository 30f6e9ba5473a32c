import { shellText } from '../../lib/text/shell-text.ts'

/** The start of a command that a manager suggests. It names the project, because `why` and `status` have no -p that the client could add. */
export function projectCommand(name: 'compose' | 'up', stack: string | undefined): string {
  return shellText(['swarmctl', name, ...(stack ? ['-p', stack] : [])])
}
