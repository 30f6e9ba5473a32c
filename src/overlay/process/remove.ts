// Removes the data plane from a machine, including what a crash left behind.

import { readFile, rm } from 'node:fs/promises'
import { join } from 'node:path'
import { DEFAULT_DATA_PATH_PORT } from '../../api/validation/defaults.ts'
import { poll } from '../../lib/async/poll.ts'
import { silentLog } from '../../lib/log.ts'
import { SocketLock } from '../../lib/process/socket-lock.ts'
import { type Clock, SystemClock } from '../../lib/time/clock.ts'
import { askVersion, callControl } from '../control/control-client.ts'
import { CONTROL_FILE } from '../control/control-protocol.ts'
import { KernelDataPlane } from '../kernel/kernel-data-plane.ts'
import { dataPlaneConfig } from '../records/data-plane-config.ts'
import { Encryption } from '../wireguard/encryption.ts'
import { driverName, forgetInstance, instanceOf, stateLockPath } from './instance.ts'
import type { NetOptions } from './net-options.ts'

const STOP_TIMEOUT_MS = 10_000
/** Time limit for the end of the holder process, which takes a while on a busy machine. */
const LOCK_TIMEOUT_MS = 20_000
const POLL_MS = 50
/** The flags of a listening socket in /proc/net/unix. */
const LISTENING = '00010000'

/**
 * Removes everything that swarmd-net has created for this node. After a failure it can be called again.
 * @param say called with each line of progress
 */
export async function removeDataPlane(
  options: NetOptions,
  say: (line: string) => void,
  clock: Clock = new SystemClock(),
): Promise<void> {
  const control = join(options.runDirectory, CONTROL_FILE)
  if (await stopServer(control, clock)) say('stopped swarmd-net')
  const lock = await takeLock(options.stateDirectory, clock)
  if (!lock) {
    // Remove nothing: the running swarmd-net would lose its sockets and state, and nobody could reach it.
    say('another swarmd-net has been started: nothing is removed')
    return
  }
  try {
    await removeAll(options, control, clock, say)
  } finally {
    lock.release()
  }
}

/**
 * Takes the lock that keeps another swarmd-net from starting on this state directory. Waits for the old holder process, which ends a little
 * later than its server. `undefined`: another swarmd-net is running.
 */
function takeLock(stateDirectory: string, clock: Clock): Promise<SocketLock | undefined> {
  const path = stateLockPath(stateDirectory)
  return poll(clock, { everyMs: POLL_MS, withinMs: LOCK_TIMEOUT_MS }, () => SocketLock.take(path))
}

async function removeAll(
  options: NetOptions,
  control: string,
  clock: Clock,
  say: (line: string) => void,
): Promise<void> {
  const instance = (await instanceOf(options.stateDirectory)) ?? 0
  const config = dataPlaneConfig({ instance, dataPathPort: DEFAULT_DATA_PATH_PORT })
  await KernelDataPlane.remove(config)
  say(`removed network namespace ${config.namespace}, link ${config.hostLink} and rules`)
  await Encryption.remove({ config, stateDirectory: options.stateDirectory, log: silentLog, clock })
  await rm(options.stateDirectory, { recursive: true, force: true })
  // systemd keeps listening on its sockets, and needs them to start swarmd-net for the node's next cluster.
  const plugin = join(options.pluginDirectory, `${driverName(instance)}.sock`)
  if (!(await hasListener(plugin))) await rm(plugin, { force: true })
  if (!(await hasListener(control))) await rm(options.runDirectory, { recursive: true, force: true })
  await forgetInstance(instance)
  say(`removed ${options.stateDirectory}`)
}

/** Whether a process listens on the unix socket. It reads /proc, because a connection would make systemd start swarmd-net. */
async function hasListener(path: string): Promise<boolean> {
  const sockets = await readFile('/proc/net/unix', 'utf8')
  return sockets.split('\n').some((line) => line.endsWith(` ${path}`) && line.split(' ')[3] === LISTENING)
}

/** Stops swarmd-net and waits until its server process has ended. Returns false if none was running. */
async function stopServer(control: string, clock: Clock): Promise<boolean> {
  const version = await askVersion(control, clock).catch(() => undefined)
  if (!version) return false
  await callControl(control, 'Stop', {}).catch(() => undefined)
  await poll(clock, { everyMs: POLL_MS, withinMs: STOP_TIMEOUT_MS }, async () => !(await isAlive(version.pid)))
  return true
}

async function isAlive(pid: number): Promise<boolean> {
  const command = await readFile(`/proc/${pid}/cmdline`, 'utf8').catch(() => '')
  return command !== ''
}
