// The built `swarmctl ui`, as a process.

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { createInterface } from 'node:readline'
import type { Test } from 'tap'
import { swarmctlProgram } from '../../lab/lab-host.ts'

export interface RunningUi {
  /** with the token, and a slash at its end */
  readonly address: string
  readonly pid: number
  /** Presses Ctrl-C. */
  stop(): Promise<{ readonly exitCode: number | null; readonly stderr: string }>
}

export interface UiOptions {
  /** the first words of the command, such as `lab.clientArgv([])` */
  readonly before?: readonly string[]
  readonly environment?: NodeJS.ProcessEnv
  /** default: `--no-open` */
  readonly flags?: readonly string[]
}

/**
 * The process ends with the test.
 * @param globalFlags such as `['-H', 'unix:///…', '--as', 'vera']`
 * @throws with the command's error if it does not start
 */
export async function startUi(
  t: Pick<Test, 'teardown'>,
  globalFlags: readonly string[],
  { before = [], environment, flags = ['--no-open'] }: UiOptions = {},
): Promise<RunningUi> {
  const env = { PATH: process.env.PATH, DOCKER_CONFIG: '/nonexistent', ...environment }
  const [program = '', ...args] = [...before, process.execPath, swarmctlProgram, ...globalFlags, 'ui', ...flags]
  const child = spawn(program, args, { env })
  let stderr = ''
  child.stderr.on('data', (chunk: Buffer) => {
    stderr += chunk.toString()
  })
  const closed = once(child, 'close')
  const stop: RunningUi['stop'] = async () => {
    if (!child.killed) child.kill('SIGINT')
    await closed
    return { exitCode: child.exitCode, stderr }
  }
  t.teardown(stop)
  for await (const address of createInterface(child.stdout)) return { address, pid: child.pid!, stop }
  await closed
  throw new Error(`exit code ${child.exitCode}: ${stderr}`)
}
