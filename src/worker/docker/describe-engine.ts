// Reads the engine's answer to GET /info: the node's description as Swarm shows it, and the owner and SELinux label that files need so that
// containers can read them.

import type { NodeDescription } from '../../api/spec.ts'
import { cut } from '../../lib/go-text/strconv.ts'
import { compareText } from '../../lib/text/compare-text.ts'

export interface EngineInfo extends SecurityInfo {
  readonly Name: string
  readonly OSType: string
  readonly OperatingSystem?: string
  readonly Architecture: string
  readonly NCPU: number
  readonly MemTotal: number
  readonly ServerVersion: string
  readonly ContainersPaused?: number
  readonly LoggingDriver?: string
  readonly LiveRestoreEnabled?: boolean
  readonly Swarm?: { readonly LocalNodeState?: string }
  readonly Labels: readonly string[] | null
  readonly Plugins: Readonly<Record<string, readonly string[] | null>> | null
}

export interface EnginePlugin {
  readonly Type: string
  readonly Name: string
}

/** @param more plugins that the engine can use but does not list */
export function nodeDescription(info: EngineInfo, more: readonly EnginePlugin[] = []): NodeDescription {
  const told = ['Volume', 'Network', 'Authorization', 'Log'].flatMap((type) =>
    (info.Plugins?.[type] ?? []).map((name) => ({ Type: type, Name: name })),
  )
  const plugins = [...new Map([...told, ...more].map((one) => [`${one.Type} ${one.Name}`, one])).values()]
  const labels = (info.Labels ?? []).map((label) => cut(label, '='))
  const swarm = info.Swarm?.LocalNodeState || 'inactive'
  return {
    Hostname: info.Name,
    ...(swarm !== 'inactive' && { EngineSwarm: swarm }),
    ...(isSnap(info) && { HasSnapEngine: true }),
    Platform: { Architecture: info.Architecture, OS: info.OSType },
    Resources: { NanoCPUs: info.NCPU * 1e9, MemoryBytes: info.MemTotal },
    Engine: {
      EngineVersion: info.ServerVersion,
      Labels: Object.fromEntries(labels.map(({ before, after }) => [before, after])),
      Plugins: plugins.sort((a, b) => compareText(a.Type, b.Type) || compareText(a.Name, b.Name)),
    },
  }
}

/** A snap's data folder can be moved, but its engine still reports the snap's base as the system. */
function isSnap({ DockerRootDir = '', OperatingSystem = '' }: EngineInfo): boolean {
  return DockerRootDir.startsWith('/var/snap/') || OperatingSystem.startsWith('Ubuntu Core')
}

/** The fields that are read from GET /info. */
interface SecurityInfo {
  readonly SecurityOptions?: readonly string[] | null
  readonly DockerRootDir?: string
}

export interface EngineSecurity {
  /** The user id that a container's root has on the host. The container's other users have higher ids. */
  readonly rootUid: number
  readonly rootGid: number
  /** Whether the engine uses SELinux. A container can then read a file only if the file has the container's label. */
  readonly needsLabels: boolean
}

export function engineSecurity({ SecurityOptions, DockerRootDir = '' }: SecurityInfo): EngineSecurity {
  const has = (name: string) => (SecurityOptions ?? []).some((option) => option.split(',').includes(`name=${name}`))
  // With userns-remap, the engine's data folder is named after the user id and group id that root in containers has on the host.
  const [, uid = '0', gid = '0'] = (has('userns') && /\/(\d+)\.(\d+)\/?$/.exec(DockerRootDir)) || []
  return { rootUid: Number(uid), rootGid: Number(gid), needsLabels: has('selinux') }
}
