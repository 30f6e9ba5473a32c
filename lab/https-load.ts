// HTTPS requests from the lab's client that count each lost request.

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { json } from 'node:stream/consumers'
import type { Lab } from './lab.ts'

export interface HttpsLoad {
  /** one client for each entry */
  readonly addresses: readonly string[]
  readonly host: string
  readonly ca: string
  readonly keepAlive: boolean
  /** between an answer and the client's next request */
  readonly pauseMs: number
  readonly maxMs: number
}

export interface HttpsLoadResult {
  readonly answered: number
  /** counts by cause */
  readonly failures: Readonly<Record<string, number>>
}

/** Runs the load while `work` runs; without `work`, for `maxMs`. */
export async function httpsLoad(lab: Lab, load: HttpsLoad, work?: () => Promise<unknown>): Promise<HttpsLoadResult> {
  const program = join(import.meta.dirname, 'https-load-program.js')
  const [command = '', ...args] = lab.clientArgv([process.execPath, program, JSON.stringify(load)])
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  const result = json(child.stdout) as Promise<HttpsLoadResult>
  await work?.().finally(() => child.stdin.end())
  return result
}
