// Blocks new connections to a proxy while it reloads. During a reload, Caddy fails TLS handshakes that have no certificate yet, and closes
// HTTP/1 connections whose first request it has not read. Clients retry neither, but they do resend a dropped SYN after a second.

import { execFile } from 'node:child_process'
import { promisify } from 'node:util'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { lingerRules } from './linger-rules.ts'

export interface HoldOptions {
  /** path of the network namespace of the proxy's container */
  readonly sandbox: string
  readonly clock: Clock
  readonly log: Log
  readonly signal: AbortSignal
}

const NAME = 'inet swarmctl_reload'
const TABLE = `table ${NAME}`
/** The nftables script that drops new connections. The ports in its set expire, so they open again even if swarmd dies during a reload. */
const HOLD = `${TABLE}; delete ${TABLE}; ${TABLE} {
  set ports { type inet_service; timeout 5s; elements = { 80, 443 }; }
  chain input { type filter hook input priority filter; tcp flags & (syn | ack) == syn tcp dport @ports counter drop; }
}`
const RENEW = `flush set ${NAME} ports; add element ${NAME} ports { 80, 443 }`
const CLIENTS: readonly string[] = [
  '-Htn',
  'state',
  'established',
  'state',
  'syn-recv',
  '( sport = :80 or sport = :443 )',
]

/**
 * The block is renewed at this interval, because a reload on a busy node can outlast it. Renewal ends after RENEW_FOR_MS,
 * in case Caddy hangs.
 */
const RENEW_EVERY_MS = 1_500
const RENEW_FOR_MS = 15_000
/** How long a reload waits, so that connected clients can finish their handshake and send a request. */
const SETTLE_MS = 500
/** Pause after a reload that has blocked clients, so that they can connect before the next reload. */
const REOPEN_MS = 1_200

/** Blocks new connections while `reload` runs. If blocking fails, `reload` runs anyway. */
export async function holdConnections(
  { sandbox, clock, log, signal }: HoldOptions,
  reload: () => Promise<void>,
): Promise<void> {
  const inside = async (argv: readonly string[], input = ''): Promise<string> => {
    try {
      const running = promisify(execFile)('nsenter', [`--net=${sandbox}`, ...argv], { maxBuffer: 64 * 1024 * 1024 })
      running.child.stdin?.on('error', () => {}).end(input) // the exit code tells a failure
      return (await running).stdout
    } catch (error) {
      log.warn({ reason: errorMessage(error) }, 'could not protect connections while the HTTP proxy reloads')
      return ''
    }
  }
  await inside(['nft', HOLD])
  const ended = new AbortController()
  const renew = async (): Promise<void> => {
    const untilMs = clock.nowMs() + RENEW_FOR_MS
    for (;;) {
      await sleep(clock, RENEW_EVERY_MS, ended.signal)
      if (ended.signal.aborted || clock.nowMs() > untilMs) return
      await inside(['nft', RENEW])
    }
  }
  const renewing = renew()
  try {
    const clients = await inside(['ss', ...CLIENTS])
    const settled = clients === '' ? undefined : sleep(clock, SETTLE_MS, signal)
    await Promise.all([inside(['nft', '-f', '-'], lingerRules(clients)), settled])
    await reload()
  } finally {
    ended.abort()
    await renewing
    const rules = await inside(['nft', `list ${TABLE}`])
    await inside(['nft', `delete ${TABLE}`])
    if (/counter packets [1-9]/.test(rules)) await sleep(clock, REOPEN_MS, signal)
  }
}
