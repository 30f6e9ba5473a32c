// A repository's keys: each is the master key, encrypted with one password.

import { parseTime } from '../../lib/time/clock.ts'
import { keepsLock, repositoryFailure, resticFailure } from './restic-failure.ts'
import type { ResticSession } from './restic-session.ts'

interface ListedKey {
  /** only the first digits */
  readonly id: string
  readonly current: boolean
  readonly userName: string
  readonly hostName: string
}

export const NODES_OWNER = { userName: 'swarmd', hostName: 'nodes' } as const
/** restic tries a password on at most this many keys. */
const MAX_KEYS = 20

/** The id of the key that the session's password opens. */
export async function keyOfPassword(session: ResticSession): Promise<string> {
  const ids = await session.ids('keys')
  if (ids.length === 1) return ids[0]!
  const current = (await listKeys(session)).find((key) => key.current)
  const id = current && ids.find((one) => one.startsWith(current.id))
  if (id) return id
  throw repositoryFailure('RESTIC_FAILED', session.repository, 'it does not name the key of the password')
}

/** The ids of the keys that no cluster has added for its nodes. */
export async function keysOfUsers(session: ResticSession): Promise<readonly string[]> {
  const ofNodes = (await listKeys(session)).filter(
    ({ userName, hostName }) => userName === NODES_OWNER.userName && hostName === NODES_OWNER.hostName,
  )
  return (await session.ids('keys')).filter((id) => !ofNodes.some((key) => id.startsWith(key.id)))
}

async function listKeys(session: ResticSession): Promise<readonly ListedKey[]> {
  let listed: readonly ListedKey[] | undefined
  const onLine = (line: string): void => {
    if (line.startsWith('[')) listed = JSON.parse(line) as readonly ListedKey[]
  }
  // restic 0.14 takes a lock for this.
  const end = await session.run({ args: ['key', 'list', '--no-lock', '--json'], onLine, isOver: keepsLock })
  if (listed) return listed
  throw resticFailure(end, session.repository)
}

/** The ids of the keys that were made before the key `last`. */
export async function keysBefore(session: ResticSession, last: string): Promise<readonly string[]> {
  const ids = (await session.ids('keys')).filter((id) => id !== last).slice(0, MAX_KEYS)
  const lastMs = await createdMs(session, last)
  const earlier: string[] = []
  for (const id of ids) if ((await createdMs(session, id)) <= lastMs) earlier.push(id)
  return earlier
}

/** Succeeds only if the key is gone. */
export async function removeKey(session: ResticSession, id: string): Promise<void> {
  const exists = async (): Promise<boolean> => (await session.ids('keys')).includes(id)
  if (!(await exists())) return
  await session.delete({ args: ['key', 'remove', id] })
  if (await exists()) throw repositoryFailure('REPOSITORY_APPEND_ONLY', session.repository)
}

async function createdMs(session: ResticSession, id: string): Promise<number> {
  let created: string | undefined
  const onLine = (line: string): void => {
    created ??= /^\s*"created": "(.*)"/.exec(line)?.[1]
  }
  const end = await session.run({ args: ['cat', '--no-lock', '--', 'key', id], onLine })
  if (created === undefined) throw resticFailure(end, session.repository)
  return parseTime(created)
}
