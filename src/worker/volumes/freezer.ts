// Freezes and thaws a container directly through its cgroup, for the one case in which the engine cannot unpause it (see `#resumeOne` in
// volume-containers.ts).

import { readFile, writeFile } from 'node:fs/promises'
import { namesIn } from './directories.ts'

const ROOT = '/sys/fs/cgroup'

/** Returns a function that freezes or thaws the container; undefined if no process of it is found. */
export async function freezerOf(containerId: string): Promise<((isFrozen: boolean) => Promise<void>) | undefined> {
  // The pattern ends at the container's own cgroup, because a container with an init system has child cgroups.
  const path = `(/(?:.*?/)?[^/\\n]*${containerId}[^/\\n]*)`
  for (const pid of (await namesIn('/proc')).filter((name) => /^\d+$/.test(name))) {
    const groups = await readFile(`/proc/${pid}/cgroup`, 'utf8').catch(() => '') // the process may have ended
    if (!groups.includes(containerId)) continue
    const [, first] = new RegExp(`^\\d+:freezer:${path}`, 'm').exec(groups) ?? []
    if (first) return (isFrozen) => writeFile(`${ROOT}/freezer${first}/freezer.state`, isFrozen ? 'FROZEN' : 'THAWED')
    const [, second] = new RegExp(`^0::${path}`, 'm').exec(groups) ?? []
    if (second) return (isFrozen) => writeFile(`${ROOT}${second}/cgroup.freeze`, isFrozen ? '1' : '0')
  }
  return undefined
}
