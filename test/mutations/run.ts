// Runs one program of the mutated build.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { readFileSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'

export interface Run {
  readonly passes: boolean
  readonly lines: readonly string[]
  /** the mutations whose conditions it has evaluated, in the order of the first time */
  readonly reached: readonly number[]
  readonly tookMs: number
}

export interface RunOptions {
  readonly negated?: readonly number[]
  /** A mutation may cause an endless loop, so the run fails if it prints nothing for this long. */
  readonly silenceMs?: number
}

/** A silence that no load of the machine explains. @param usual the same program's run without a mutation */
export function hangMs(usual: Run): number {
  return 5 * usual.tookMs + 30_000
}

/** Takes the program's path from the build's folder, and its arguments. */
export async function run(
  build: string,
  [file = '', ...args]: readonly string[],
  { negated = [], silenceMs }: RunOptions = {},
): Promise<Run> {
  const REACHED = join(build, 'reached')
  writeFileSync(REACHED, '')
  const startMs = performance.now()
  const child = spawn(process.execPath, [join(build, file), ...args], {
    cwd: dirname(build),
    env: { ...process.env, TAP_BAIL: '1', TAP_TIMEOUT: '3600', MUTATIONS: negated.join(), REACHED },
    stdio: ['ignore', 'pipe', 'ignore'],
  })
  const end = (): void => {
    child.kill('SIGKILL')
    // A program that it has started may keep the output open.
    child.stdout.destroy()
  }
  const silence = silenceMs === undefined ? undefined : setTimeout(end, silenceMs)
  let output = ''
  child.stdout.setEncoding('utf8').on('data', (text: string) => {
    output += text
    silence?.refresh()
  })
  await once(child, 'close')
  clearTimeout(silence)
  return {
    passes: child.exitCode === 0,
    lines: linesOf(output),
    reached: [...new Set(linesOf(readFileSync(REACHED, 'utf8')).map(Number))],
    tookMs: performance.now() - startMs,
  }
}

function linesOf(text: string): readonly string[] {
  return text.split('\n').filter(Boolean)
}
