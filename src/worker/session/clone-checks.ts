// Detects that this machine is a clone of another node (api/nodes/clones.ts), and reports that to the managers.

import { DISPATCHER_PROTOCOL_VERSION, type ManagerMessage, type WorkerMessage } from '../../api/messages/dispatcher.ts'
import type { ManagerAddress } from '../../api/networks/manager-address.ts'
import { CLONE_REPORT_MS } from '../../api/nodes/clones.ts'
import { unlessAborted } from '../../lib/async/scope.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import { encode } from '../../lib/encoding/codec.ts'
import { CodedError } from '../../lib/errors.ts'
import { type Connection, type Dialer, isUnreachable } from '../../lib/net/connection.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import { dialManager } from './dial-manager.ts'
import { readFrame } from './read-frame.ts'

export interface CloneCheckOptions {
  readonly nodeId: string
  readonly managers: readonly ManagerAddress[]
  readonly dialer: Dialer
  readonly clock: Clock
}

/**
 * Timeout of each check for a clone. A manager's start is delayed by this if nothing answers at its own stored address, or
 * if it reaches no other manager.
 */
const SILENCE_MS = 1_000
const KINDS: ReadonlySet<string> = new Set<ManagerMessage['kind']>(['redirect'])

export function cloneError(nodeId: string): CodedError {
  return new CodedError(
    'NODE_CLONED',
    `this machine is a clone: another one is already node ${nodeId}, so this one runs no tasks. Check with "node ls" on a manager that the other machine is the one to keep. To make this one a node of its own, run "swarm leave --force" here, then join with a token`,
  )
}

/**
 * Checks that no other machine runs as this manager, by dialing this node's own stored address and the address that another manager has for
 * it. Call this before the node's manager listens: two members with one id would break Raft's guarantees, and if the cluster has only one
 * manager, there is no other leader that could refuse its clone.
 * @throws {CodedError} NODE_CLONED
 */
export async function requireNotCloned(options: CloneCheckOptions, signal: AbortSignal): Promise<void> {
  const { nodeId, managers } = options
  const own = (all: readonly ManagerAddress[]): ManagerAddress | undefined => all.find((one) => one.nodeId === nodeId)
  const remembered = own(managers)
  const asTold = async (): Promise<boolean> => {
    const told = own(await askForManagers(options, signal))
    return told?.address !== remembered?.address && (await answersAt(told, options, signal))
  }
  const found = await Promise.all([answersAt(remembered, options, signal), asTold()])
  if (found.includes(true)) throw cloneError(nodeId)
}

/** Tells the managers that this clone still runs, until `signal` aborts. */
export async function reportClone(options: CloneCheckOptions, address: string, signal: AbortSignal): Promise<void> {
  const { managers, dialer, clock } = options
  const tell = async (manager: ManagerAddress): Promise<void> => {
    const connection = await dialManager(dialer, { manager, path: '/session', signal })
    if (connection instanceof CodedError) return
    connection.listen({ onMessage: () => {}, onClose: () => {} })
    sendIfOpen(connection, { kind: 'clone', address })
    connection.close()
  }
  while (!signal.aborted) await Promise.all([...managers.map(tell), sleep(clock, CLONE_REPORT_MS, signal)])
}

/** Whether a machine with this node's identity answers at the address. The dial succeeds only if it has this node's certificate. */
async function answersAt(
  manager: ManagerAddress | undefined,
  { dialer }: CloneCheckOptions,
  signal: AbortSignal,
): Promise<boolean> {
  if (!manager) return false
  try {
    ;(await dialer.dial({ ...manager, path: '/session', timeoutMs: SILENCE_MS, signal })).close()
    return true
  } catch (error) {
    if (!(error instanceof CodedError)) throw error
    if (error.code !== 'CONNECTION_TIMEOUT' || isUnreachable(error)) return false
  }
  // Something listens there but is slow, so try again with a longer timeout.
  const connection = await dialManager(dialer, { manager, path: '/session', isBusy: true, signal })
  if (connection instanceof CodedError) return false
  connection.close()
  return true
}

/** The list of managers from the first other manager that answers; empty if none answers in time. */
function askForManagers(options: CloneCheckOptions, signal: AbortSignal): Promise<readonly ManagerAddress[]> {
  const { nodeId, managers, dialer, clock } = options
  return withinTime(clock, SILENCE_MS, signal, async (limited) => {
    const over = new AbortController()
    const ask = async (manager: ManagerAddress): Promise<readonly ManagerAddress[]> => {
      const connection = await dialManager(dialer, { manager, path: '/session', signal: over.signal })
      if (connection instanceof CodedError) throw connection
      try {
        return (await unlessAborted(managersFrom(connection), over.signal)) ?? []
      } finally {
        connection.close()
      }
    }
    const first = Promise.any(managers.filter((one) => one.nodeId !== nodeId).map(ask)).catch(() => [])
    const told = await unlessAborted(first, limited)
    over.abort()
    return told ?? []
  })
}

async function managersFrom(connection: Connection): Promise<readonly ManagerAddress[]> {
  const bytes = await new Promise<Uint8Array>((resolve, reject) => {
    connection.listen({ onMessage: resolve, onClose: ({ reason }) => reject(new Error(reason)) })
    sendIfOpen(connection, { kind: 'managers' })
  })
  return (readFrame(bytes, KINDS) as Extract<ManagerMessage, { kind: 'redirect' }>).managers
}

/** Sends the message, and ignores the error if the connection is closed: a follower closes a `/session` connection at once. */
function sendIfOpen(connection: Connection, message: WorkerMessage): void {
  try {
    connection.send(encode([DISPATCHER_PROTOCOL_VERSION, message]))
  } catch (error) {
    if (!(error instanceof CodedError)) throw error
  }
}
