// Waits until a container's program accepts TCP connections. It reads the container's socket table, so the program sees nothing of it.

import { readFile } from 'node:fs/promises'
import { type Clock, sleep } from '../../lib/clock.ts'
import type { ObservedContainer } from '../executor.ts'

/** The program may never listen, so the wait is short. A slower one needs a health check. */
const LISTEN_MAX_MS = 2_000
const POLL_MS = 25
/** a line of /proc/net/tcp with the state LISTEN; the port is hexadecimal */
const LISTENING = /^\s*\d+: \w+:(\w{4}) \w+:0000 0A /gm

/** Resolves when the container listens on one of the ports, has ended, or cannot be seen from here, and after 2 s at the latest. */
export async function listens(
  { pid, containerId }: ObservedContainer,
  ports: readonly number[],
  clock: Clock,
  signal: AbortSignal,
): Promise<void> {
  const read = (file: string): Promise<string> => readFile(`/proc/${pid}/${file}`, 'utf8').catch(() => '')
  const endMs = clock.nowMs() + LISTEN_MAX_MS
  while (!signal.aborted && clock.nowMs() < endMs && (await read('cgroup')).includes(containerId)) {
    const table = (await read('net/tcp')) + (await read('net/tcp6'))
    if ([...table.matchAll(LISTENING)].some(([, port = '']) => ports.includes(Number.parseInt(port, 16)))) return
    await sleep(clock, POLL_MS, signal)
  }
}
