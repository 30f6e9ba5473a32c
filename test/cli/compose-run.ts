// Runs swarmctl in this process and returns its output.

import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { PassThrough, Readable } from 'node:stream'
import type { Environment } from '../../src/cli/line/flags.ts'
import { run } from '../../src/cli/run.ts'

export interface Ran {
  readonly exitCode: number
  readonly stdout: string
  readonly stderr: string
}

/** Nothing listens here: a test without a daemon of its own must not reach one of this machine. */
const NO_DAEMON = `unix://${join(tmpdir(), 'swarmctl-test-without-daemon.sock')}`

export async function swarmctl(words: readonly string[], environment: Environment, stdin = ''): Promise<Ran> {
  const [stdout, stderr] = [new PassThrough(), new PassThrough()]
  const texts = { stdout: '', stderr: '' }
  stdout.on('data', (chunk: Buffer) => {
    texts.stdout += chunk.toString()
  })
  stderr.on('data', (chunk: Buffer) => {
    texts.stderr += chunk.toString()
  })
  const streams = { stdin: Readable.from([Buffer.from(stdin)]), stdout, stderr }
  const exitCode = await run(words, { DOCKER_HOST: NO_DAEMON, ...environment }, streams)
  await new Promise<void>((resolve) => {
    stdout.on('end', resolve)
    stdout.end()
  })
  return { exitCode, ...texts }
}
