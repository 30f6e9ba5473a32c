// Finds out which owner and SELinux label files need so that the engine's containers can read them.

/** The fields that are read from GET /info. */
export interface SecurityInfo {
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
