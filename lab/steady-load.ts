// Sends 20 requests a second from a lab's client, by default each on a new connection, and counts those that are not answered.

import { spawn } from 'node:child_process'
import { join } from 'node:path'
import { createInterface } from 'node:readline'

export interface LoadOptions {
  /** what `https` URLs ask for and trust, whatever their address */
  readonly site?: { readonly host: string; readonly ca: string }
  /** whether every second request to a URL reuses a connection */
  readonly keepAlive?: boolean
}

export interface LostRequest {
  readonly sentAt: string
  readonly url: string
  readonly why: string
}

export interface LoadCounts {
  readonly answered: number
  readonly lost: readonly LostRequest[]
  /** when the last answer has come that took over two seconds, by `Date.now`; 0 without one */
  readonly lastLateMs: number
}

export interface SteadyLoad {
  /** Asks these URLs in turn from now on, and returns the counts since the start. Without URLs, it first waits for the open requests. */
  aimAt(urls: readonly string[]): Promise<LoadCounts>
  end(): void
}

export function steadyLoad(
  lab: { clientArgv(argv: readonly string[]): string[] },
  options: LoadOptions = {},
): SteadyLoad {
  const program = join(import.meta.dirname, 'steady-load-program.js')
  const [command = '', ...args] = lab.clientArgv([process.execPath, program, JSON.stringify(options)])
  const child = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  const reports = createInterface(child.stdout)[Symbol.asyncIterator]()
  return {
    aimAt: async (urls) => {
      child.stdin.write(`${urls.join(' ')}\n`)
      return JSON.parse(String((await reports.next()).value)) as LoadCounts
    },
    end: () => void child.stdin.end(),
  }
}
