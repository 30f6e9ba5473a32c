// Finds the ids of a container's user. The engine's own `copyUIDGID` fails for `1000:1000` in many versions.

import type { Owner } from './sync-batch.ts'

/** @param read gives the text of a file in the container; '' if there is none */
export async function containerOwner(user: string, read: (path: string) => Promise<string>): Promise<Owner> {
  if (user === '') return { uid: 0, gid: 0 }
  const [name = '', group = ''] = user.split(':')
  const rowOf = async (path: string, key: string): Promise<readonly string[] | undefined> => {
    const rows = (await read(path)).split('\n').map((line) => line.split(':'))
    return rows.find((row) => row[isId(key) ? 2 : 0] === key)
  }
  const account = isId(name) && group !== '' ? undefined : await rowOf('/etc/passwd', name)
  const gid = group === '' ? account?.[3] : isId(group) ? group : (await rowOf('/etc/group', group))?.[2]
  return { uid: Number(isId(name) ? name : account?.[2]) || 0, gid: Number(gid) || 0 }
}

function isId(text: string): boolean {
  return /^\d+$/.test(text)
}
