// Stops a swarmd-net that runs outside the systemd unit, because it was started by hand or by an older swarmd. Nobody can reach such a
// process once systemd has replaced its sockets. Its lock on the state directory would also keep the unit from starting until the next
// boot.

import { poll } from '../../lib/async/poll.ts'
import type { Log } from '../../lib/log.ts'
import { signalProcess } from '../../lib/process/signal-process.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { hostCommand } from '../kernel/host-command.ts'
import { stateLockPath } from './instance.ts'

const END_TIMEOUT_MS = 20_000
const POLL_MS = 100

/** Resolves when no other swarmd-net has this state directory, or after a timeout. Traffic continues meanwhile. */
export async function stopUnsupervised(stateDirectory: string, clock: Clock, log: Log): Promise<void> {
  const told = new Set<number>()
  await poll(clock, { everyMs: POLL_MS, withinMs: END_TIMEOUT_MS }, async () => {
    const pids = await lockHolders(stateDirectory)
    for (const pid of pids.filter((one) => !told.has(one))) {
      log.info({ pid }, 'stopping a process of an earlier swarmd-net')
      told.add(pid)
      signalProcess(pid, 'SIGTERM')
    }
    return pids.length === 0
  })
}

async function lockHolders(stateDirectory: string): Promise<readonly number[]> {
  const name = `@${stateLockPath(stateDirectory).slice(1)}`
  const { stdout } = await hostCommand('')(['ss', '-Hlpx'])
  const line = stdout.split('\n').find((one) => one.includes(name)) ?? ''
  return [...line.matchAll(/,pid=(\d+),/g)].map(([, pid]) => Number(pid))
}
