/** Runs a command on a real terminal, and reads its screen as a user would. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { screenLines } from '../../support/screen.ts'

const COLUMNS = 100
const CTRL_C = '\x03'

export interface Typing {
  readonly cwd: string
  readonly env: NodeJS.ProcessEnv
  readonly timeoutMs: number
  /** The user presses Ctrl-C as soon as the screen shows this. Line breaks count as blanks. */
  readonly until?: RegExp | undefined
}

export interface Watched {
  /** undefined if the user has pressed Ctrl-C; `screen` and `atMs` are then of that moment */
  readonly code: number | undefined
  readonly screen: readonly string[]
  readonly atMs: number
}

export async function onTerminal(line: string, { cwd, env, timeoutMs, until }: Typing): Promise<Watched> {
  const child = spawn('script', ['-qec', `stty cols ${COLUMNS} rows 40; exec ${line}`, '/dev/null'], {
    cwd,
    env,
    timeout: timeoutMs,
  })
  let output = ''
  let interrupted: Watched | undefined
  child.stdin.on('error', () => {}) // the command may have ended by itself
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text
    if (!until || interrupted) return
    const screen = screenLines(output, COLUMNS)
    if (!until.test(screen.join(' '))) return
    interrupted = { code: undefined, screen, atMs: Date.now() }
    child.stdin.write(CTRL_C)
  })
  await once(child, 'close')
  return (
    interrupted ?? {
      code: child.killed ? -1 : (child.exitCode ?? -1),
      screen: screenLines(output, COLUMNS),
      atMs: Date.now(),
    }
  )
}
