// Runs the external programs that read and write volumes, such as rsync and tar. Unlike code in swarmd, they keep all attributes of files,
// accept any bytes in file names, and do not block swarmd's event loop.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process'
import type { FileHandle } from 'node:fs/promises'
import { CodedError, errorCode } from '../errors.ts'
import { withOrdinaryShare } from './ordinary-share.ts'

const MAX_ERROR_LENGTH = 600
/** The path under which a program can open `ProgramOptions.file`. */
export const FILE_ARGUMENT = '/proc/self/fd/3'

export interface ProgramOptions {
  readonly signal?: AbortSignal | undefined
  /** exit codes other than 0 that mean success */
  readonly tolerated?: readonly number[]
  /** The program may work through a whole volume, so it must not have swarmd's share of the machine. */
  readonly isLong?: boolean
  /** gives the program a socket as descriptor 3 */
  readonly hasSocket?: boolean
  /** gives the program this open file as descriptor 3, which works even if its path has changed */
  readonly file?: FileHandle
}

export interface Program {
  readonly child: ChildProcessWithoutNullStreams
  /** Settles when the program and its children have ended. @throws {CodedError} PROGRAM_MISSING, PROGRAM_FAILED; the signal's reason */
  readonly ended: Promise<void>
}

export function startProgram(name: string, args: readonly string[], options: ProgramOptions = {}): Program {
  const { signal, tolerated = [], isLong, hasSocket, file } = options
  signal?.throwIfAborted()
  const [program = name, ...words] = isLong ? withOrdinaryShare([name, ...args]) : [name, ...args]
  const child = spawn(program, words, {
    stdio: ['pipe', 'pipe', 'pipe', hasSocket ? 'pipe' : (file?.fd ?? 'ignore')],
    env: { PATH: process.env.PATH, LC_ALL: 'C' },
  }) as ChildProcessWithoutNullStreams
  let complaint = ''
  child.stderr.on('data', (chunk: Buffer) => {
    complaint = (complaint + chunk.toString()).slice(0, MAX_ERROR_LENGTH)
  })
  for (const stream of child.stdio) stream?.on('error', () => {}) // the exit code tells of the failure
  const stop = (): void => {
    child.kill()
    for (const stream of child.stdio) if (stream !== child.stderr) stream?.destroy()
  }
  signal?.addEventListener('abort', stop, { once: true })
  const ended = new Promise<void>((resolve, reject) => {
    child.once('error', (error) => {
      reject(errorCode(error) === 'ENOENT' ? new CodedError('PROGRAM_MISSING', `${name} is not installed`) : error)
    })
    child.once('close', (code, killedBy) => {
      signal?.removeEventListener('abort', stop)
      const text = complaint.trim().split('\n').slice(0, 2).join('; ') || `${name} ended with ${code ?? killedBy}`
      if (signal?.aborted) reject(signal.reason)
      else if (code === 0 || tolerated.includes(code ?? -1)) resolve()
      else reject(new CodedError('PROGRAM_FAILED', text))
    })
  })
  ended.catch(() => {}) // the caller may read the output before it waits for the end
  return { child, ended }
}

/** Returns the program's output. */
export async function runProgram(
  name: string,
  args: readonly string[],
  options: ProgramOptions & { readonly input?: string | Buffer } = {},
): Promise<string> {
  const { child, ended } = startProgram(name, args, options)
  const chunks: Buffer[] = []
  child.stdout.on('data', (chunk: Buffer) => chunks.push(chunk))
  child.stdin.end(options.input)
  await ended
  return Buffer.concat(chunks).toString()
}
