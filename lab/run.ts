/** Runs programs of this machine, such as `ip`, `nft`, `nsenter` and `docker`, and returns their output. */
import { spawn } from 'node:child_process'
import { constants } from 'node:os'

export interface RunOptions {
  readonly input?: string | Uint8Array
  /** replaces the environment; default: that of this process */
  readonly env?: NodeJS.ProcessEnv
  readonly cwd?: string
  /** Time until the whole process group gets SIGKILL. Default: 300,000, which only a program that hangs reaches. */
  readonly timeoutMs?: number
  /** The program gets SIGKILL when this is aborted. */
  readonly kill?: AbortSignal
}

export interface RunResult {
  /** the exit code; after a signal, 128 plus its number, as in a shell */
  readonly code: number
  readonly stdout: string
  readonly stderr: string
}

/** Runs `argv` to its end. An exit code other than 0 is not an error here; the caller checks the code. */
export function run(argv: readonly string[], options: RunOptions = {}): Promise<RunResult> {
  const [program = '', ...args] = argv
  const timeoutMs = options.timeoutMs ?? 300_000
  return new Promise((resolve, reject) => {
    // its own process group, so that a time-out also ends the children of nsenter and shells
    const child = spawn(program, args, {
      detached: true,
      stdio: ['pipe', 'pipe', 'pipe'],
      ...(options.env && { env: options.env }),
      ...(options.cwd && { cwd: options.cwd }),
    })
    const stdout: Buffer[] = []
    const stderr: Buffer[] = []
    const timer = setTimeout(() => {
      stderr.push(Buffer.from(`\n${argv.join(' ')}: still running after ${timeoutMs} ms, killed\n`))
      if (child.pid) process.kill(-child.pid, 'SIGKILL')
    }, timeoutMs)
    options.kill?.addEventListener('abort', () => child.kill('SIGKILL'), { once: true })
    child.stdout.on('data', (chunk: Buffer) => stdout.push(chunk))
    child.stderr.on('data', (chunk: Buffer) => stderr.push(chunk))
    child.once('error', (error) => {
      clearTimeout(timer)
      reject(new Error(`could not run ${program}: ${error.message}`, { cause: error }))
    })
    child.once('close', (code, signal) => {
      clearTimeout(timer)
      resolve({
        code: code ?? 128 + (signal ? constants.signals[signal] : 0),
        stdout: Buffer.concat(stdout).toString(),
        stderr: Buffer.concat(stderr).toString(),
      })
    })
    child.stdin.on('error', () => {}) // the program may end without reading its input
    child.stdin.end(options.input)
  })
}

/** Runs `argv` and rejects with its output if the exit code is not 0. */
export async function must(argv: readonly string[], options: RunOptions = {}): Promise<string> {
  const result = await run(argv, options)
  if (result.code !== 0) {
    throw new Error(`${argv.join(' ')}: exit code ${result.code}: ${(result.stderr || result.stdout).trim()}`)
  }
  return result.stdout
}
