// Finds the folder of a container's cgroup. The path comes from /proc, so the engine's cgroup driver and parent do not matter.

import { join } from 'node:path'

export interface CgroupFolder {
  readonly version: 1 | 2
  readonly path: string
}

export interface CgroupTexts {
  /** /proc/PID/cgroup of the container's first process */
  readonly membership: string
  /** /proc/self/mountinfo */
  readonly mounts: string
}

/**
 * The folder of the container's cgroup; undefined if no mounted cgroup file system contains it.
 * @param controller the name of a cgroup v1 controller. If the machine has both cgroup v1 and v2, the v1 folder is returned.
 */
export function cgroupFolder(
  { membership, mounts }: CgroupTexts,
  containerId: string,
  controller: 'cpuacct' | 'memory',
): CgroupFolder | undefined {
  const lines = [...membership.matchAll(/^\d+:([^:\n]*):(.*)$/gm)]
  const own = lines.find(([, controllers = '']) => controllers.split(',').includes(controller))
  const parts = (own ?? lines.find(([, controllers]) => controllers === ''))?.[2]?.split('/') ?? []
  // Cut the path after the container's own cgroup, because a program such as systemd moves itself into a cgroup below it.
  const depth = parts.findIndex((part) => part.includes(containerId))
  if (depth < 0 || parts.includes('..')) return undefined
  const cgroup = parts.slice(0, depth + 1).join('/')
  // Search from the last mount backwards, because a later mount may cover an earlier one.
  for (const line of mounts.split('\n').reverse()) {
    const [mount = '', fileSystem = ''] = line.split(' - ')
    const [type, , options = ''] = fileSystem.split(' ')
    if (own ? type !== 'cgroup' || !options.split(',').includes(controller) : type !== 'cgroup2') continue
    const [root = '', mountPoint = ''] = mount.split(' ').slice(3, 5).map(unescaped)
    if (root === '/' || cgroup.startsWith(`${root}/`))
      return { version: own ? 1 : 2, path: join(mountPoint, cgroup.slice(root.length)) }
  }
  return undefined
}

function unescaped(field: string): string {
  return field.replace(/\\([0-7]{3})/g, (_, octal: string) => String.fromCharCode(Number.parseInt(octal, 8)))
}
