// Several nodes may share one host's network namespace (in a lab, or in a test beside a real node). Each node has an instance number, which
// makes its ports and the names of its links, tables and network driver unique. An abstract unix socket locks the number while swarmd-net
// runs. A file in /run stores which state directory has the number, so that the node gets the same number again and finds its links and
// tables.

import { createHash } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, readFile, rm, stat, writeFile } from 'node:fs/promises'
import { join, resolve } from 'node:path'
import { poll } from '../../lib/async/poll.ts'
import { CodedError } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { signalProcess } from '../../lib/process/signal-process.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { hostCommand } from '../kernel/commands.ts'
import { dataPlaneConfig } from '../records/data-plane-config.ts'

const INSTANCES_MAX = 62
const NOTES = '/run/swarmctl-net'

/** Abstract socket that locks an instance number in the host's network namespace. */
export function lockPath(instance: number): string {
  return `\0swarmctl-net-${instance}`
}

/** Abstract socket that locks a state directory. */
export function stateLockPath(stateDirectory: string): string {
  const name = createHash('sha256').update(resolve(stateDirectory)).digest('hex').slice(0, 32)
  return `\0swarmctl-net-of-${name}`
}

export function driverName(instance: number): string {
  return instance === 0 ? 'swarmctl' : `swarmctl${instance}`
}

/**
 * Instance numbers that this node may use, in the order to try them: first the number that it had before, then those that no other node's
 * data plane uses.
 */
export async function candidates(stateDirectory: string): Promise<readonly number[]> {
  const own: number[] = []
  const free: number[] = []
  for (let instance = 0; instance < INSTANCES_MAX; instance++) {
    const owner = await noteOf(instance)
    if (owner === stateDirectory) own.push(instance)
    else if (owner === undefined || !(await isInUse(instance))) free.push(instance)
  }
  return [...own, ...free]
}

/**
 * Stores that the node with this state directory has this instance number.
 * @throws system errors
 */
export async function noteInstance(instance: number, stateDirectory: string): Promise<void> {
  await mkdir(NOTES, { recursive: true, mode: 0o755 })
  await writeFile(join(NOTES, String(instance)), `${stateDirectory}\n`)
}

/** The instance number that the node with this state directory had last; `undefined`: it never had one. */
export async function instanceOf(stateDirectory: string): Promise<number | undefined> {
  for (let instance = 0; instance < INSTANCES_MAX; instance++) {
    if ((await noteOf(instance)) === stateDirectory) return instance
  }
  return undefined
}

export function noFreeInstance(): CodedError {
  return new CodedError('NO_INSTANCE', `${INSTANCES_MAX} nodes share this network namespace already`)
}

async function noteOf(instance: number): Promise<string | undefined> {
  const path = join(NOTES, String(instance))
  const note = existsSync(path) ? await readFile(path, 'utf8').catch(() => undefined) : undefined
  return note?.trim()
}

async function isInUse(instance: number): Promise<boolean> {
  const { namespace } = dataPlaneConfig({ instance, dataPathPort: 0 })
  return stat(`/run/netns/${namespace}`).then(
    () => true,
    () => false,
  )
}

export async function forgetInstance(instance: number): Promise<void> {
  await rm(join(NOTES, String(instance)), { force: true })
}

const END_TIMEOUT_MS = 20_000
const POLL_MS = 100

/**
 * Stops a swarmd-net that runs outside the systemd unit, because it was started by hand or by an older swarmd. Nobody can reach such a
 * process once systemd has replaced its sockets. Its lock on the state directory would also keep the unit from starting until the next
 * boot. Resolves when no other swarmd-net has this state directory, or after a timeout. Traffic continues meanwhile.
 */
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
  // `ss -p` reads the descriptors of all processes, and at a boot there is nobody to find.
  if (!(await readFile('/proc/net/unix', 'utf8')).includes(name)) return []
  const { stdout } = await hostCommand('')(['ss', '-Hlpx'])
  const line = stdout.split('\n').find((one) => one.includes(name)) ?? ''
  return [...line.matchAll(/,pid=(\d+),/g)].map(([, pid]) => Number(pid))
}
