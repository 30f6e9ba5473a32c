/** What all processes of a container in a lab have used, by the kernel's own count. */
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import { cgroupMounts, hostCgroup } from '../../lab/cgroups.ts'
import { fileMiB, sum } from './usage.ts'

export interface ContainerUsage {
  /** also of processes that have ended */
  readonly cpuUs: number
  /** resident; a page that several of the processes share counts once */
  readonly memoryMiB: number
}

/** @param id the container's whole id */
export function containerUsage(labName: string, hostName: string, id: string): ContainerUsage {
  const cgroups = cgroupMounts()
    .map((mount) => join(mount, hostCgroup(labName, hostName)))
    .filter(existsSync)
    .flatMap((host) => readdirSync(host, { recursive: true, encoding: 'utf8' }).map((path) => join(host, path)))
    .filter((path) => path.endsWith(id))
  const read = (name: string): string | undefined => {
    const file = cgroups.map((cgroup) => join(cgroup, name)).find(existsSync)
    return file && readFileSync(file, 'utf8')
  }
  const pids = read('cgroup.procs')?.trim().split('\n').map(Number)
  if (!pids) throw new Error(`the container ${id} has no cgroup`)
  // cgroups of version 1, else of version 2
  const cpuNs = read('cpuacct.usage') ?? Number(/^usage_usec (\d+)/m.exec(read('cpu.stat') ?? '')?.[1]) * 1e3
  return { cpuUs: Number(cpuNs) / 1e3, memoryMiB: sum(pids.map(ownShareMiB)) + fileMiB(pids) }
}

/** Without the pages of files, whose share would depend on who else runs the same program. */
function ownShareMiB(pid: number): number {
  const shares = readFileSync(`/proc/${pid}/smaps_rollup`, 'utf8').matchAll(/^Pss_(?:Anon|Shmem):\s+(\d+)/gm)
  return sum([...shares].map(([, kib]) => Number(kib))) / 1024
}
