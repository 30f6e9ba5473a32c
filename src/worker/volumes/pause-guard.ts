// Resumes containers that were paused for a copy if swarmd dies or hangs during the pause. A shell waits until a pipe from swarmd closes or
// a timeout passes. It starts `swarmd resume` only if containers are then still listed as paused.

import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { nodeProgram } from '../../lib/process/node-program.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { VolumeContainers } from './volume-containers.ts'

export const RESUME_COMMAND = 'resume'

export interface PauseGuard {
  /** the path of swarmd */
  readonly program: string
  readonly engine: string
}

/**
 * The guard's shell script. Its values are passed in the environment, not as arguments, so that a kill of all processes with `swarmd` in
 * their command line spares this shell.
 */
const SCRIPT = `timeout "$LIMIT" cat; [ ! -e "$PAUSED" ] || exec "$NODE" "$PROGRAM" ${RESUME_COMMAND} "$ENGINE" "$PAUSED"`
/** The guard waits this much longer than the pause's limit, since a working swarmd ends the pause itself. */
const MARGIN_MS = 5_000
const RETRY_MS = 1_000

/**
 * Starts the shell that guards one pause.
 * @returns the function to call when the pause has ended
 */
export function guardPause(
  { program, engine }: PauseGuard,
  pausedFile: string,
  maxPauseMs: number,
  log: Log,
): () => void {
  const LIMIT = String(Math.ceil((maxPauseMs + MARGIN_MS) / 1000))
  const env = {
    PATH: process.env.PATH,
    LIMIT,
    PAUSED: pausedFile,
    NODE: nodeProgram(),
    PROGRAM: program,
    ENGINE: engine,
  }
  const shell = spawn('sh', ['-c', SCRIPT], { detached: true, cwd: '/', stdio: ['pipe', 'ignore', 'ignore'], env })
  shell.on('error', (error) => log.warn({ err: error.message }, 'could not start the guard of a pause'))
  shell.stdin.on('error', () => {})
  shell.unref()
  return () => shell.stdin.destroy()
}

/** Resolves when the containers in the file run again, or when `signal` aborts. Retries while the engine is down. */
export async function resumeListed(
  { containers, clock, log }: { readonly containers: VolumeContainers; readonly clock: Clock; readonly log: Log },
  pausedFile: string,
  signal: AbortSignal,
): Promise<void> {
  while (existsSync(pausedFile) && !signal.aborted) {
    try {
      await containers.resume(pausedFile)
    } catch (error) {
      log.warn({ err: errorMessage(error) }, 'could not resume containers after a copy, will try again')
      await sleep(clock, RETRY_MS, signal)
    }
  }
}
