// What the cluster remembers of a project that Docker Compose has run on its nodes. It lies in the stack's record, so it outlives `down`.

import { posix } from 'node:path'
import { always, type Decoder, flag, list, object, text, texts, uint32 } from '../validation/decode.ts'

/** Also the body and the answer of `/swarmd/stacks/{id}/moved-in`. A request replaces the fields that it has. */
export interface MovedIn {
  readonly Folders?: readonly ComposeFolder[]
  readonly Ports?: readonly ComposePorts[]
  readonly Guards?: readonly ComposeGuard[]
  /** Only the leader writes this field, also for a project that Compose has never run. */
  readonly PublishOn?: readonly PublishOn[]
  /** The same holds for this field, which only admins read. */
  readonly PassedOver?: readonly PassedOver[]
}

/** A secret or config that a service's route names, and in whose place it reads the project's own, or did when the service was removed. */
export interface PassedOver {
  readonly Service: string
  readonly ID: string
}

/** What the label `io.swarmctl.publish-on` says about a service's ports, or said when the service was removed. */
export interface PublishOn {
  readonly Service: string
  /** always a list, so that it says nothing about the other ports of a later service with this name */
  readonly Value: string
}

/** A node on which Compose has had the project. Each `up` sets the guard against Compose there, also a deployer's. */
export interface ComposeGuard {
  readonly NodeID: string
  /** the networks that Compose would create */
  readonly Networks: readonly string[]
  /** where Compose had data: the names of volumes, and the sources of bind mounts */
  readonly Mounts: readonly string[]
}

/** A path of the project that counts as data, and that Compose's containers had mounted on a node. */
export interface ComposeFolder {
  /** the same in every checkout of the project: `./pgdata` */
  readonly Name: string
  /** the source of Compose's mount, which the tasks bind too */
  readonly Path: string
  /** the node on which Compose had it. After a move, the folder's record among the volumes says where the data is. */
  readonly NodeID: string
  /** `Path` on that node, without symbolic links */
  readonly RealPath: string
  /** as in `NodePathJson` */
  readonly LastLink?: string | undefined
  /** as in `VolumeSource`, so that `up` knows the folder under a new name */
  readonly FolderID: string
  readonly IsFile: boolean
  /** whether no service mounts it writable, so that no deployer may */
  readonly IsReadOnly: boolean
  /** whether it contains a Compose file or another mount's source, so that deployers need an exception for it */
  readonly IsLocking: boolean
  /** whether the data has been copied into a volume, so that tasks no longer mount `Path` */
  readonly IsInVolume: boolean
  /** The volume that has or has had the data, with the stack's name. Only the leader writes this field and those below. */
  readonly Volume?: string
  /** when the data was last carried to or from that volume (RFC 3339) */
  readonly CarriedAt?: string
  /**
   * Set while the side without the data still lies on this node under its name. With `IsDue`, a carry has yet to rename it. Otherwise it
   * stays until the user removes or dismisses it.
   */
  readonly Leftover?: { readonly NodeID: string; readonly IsDue: boolean }
}

/** The folder above the part of the path that the project names. */
export function rootOf({ Name, Path }: ComposeFolder): string {
  const named = Name.split('/').filter((part) => !['.', '..', '~'].includes(part))
  return posix.resolve(Path, ...named.map(() => '..'))
}

/** A range of ports that Compose's containers had published on a node. They are open only there (api/projects/limited-ports.ts). */
export interface ComposePorts {
  readonly Protocol: string
  readonly First: number
  readonly Last: number
  /** Empty if the range has published numbers. If the engine chose those: the service, and the range has the ports of its container. */
  readonly Service: string
  /** the node's host name and id on the day of the move */
  readonly Hostname: string
  readonly NodeID: string
}

const portsDecoder: Decoder<ComposePorts> = object<ComposePorts>({
  Protocol: always(text, 'tcp'),
  First: always(uint32, 0),
  Last: always(uint32, 0),
  Service: always(text, ''),
  Hostname: always(text, ''),
  NodeID: always(text, ''),
})

const folderDecoder: Decoder<ComposeFolder> = object<Omit<ComposeFolder, 'Volume' | 'CarriedAt' | 'Leftover'>>({
  Name: always(text, ''),
  Path: always(text, ''),
  NodeID: always(text, ''),
  RealPath: always(text, ''),
  LastLink: text,
  FolderID: always(text, ''),
  IsFile: always(flag, false),
  IsReadOnly: always(flag, false),
  IsLocking: always(flag, false),
  IsInVolume: always(flag, false),
})

const guardDecoder: Decoder<ComposeGuard> = object<ComposeGuard>({
  NodeID: always(text, ''),
  Networks: always(texts, []),
  Mounts: always(texts, []),
})

export const movedInDecoder: Decoder<MovedIn> = object<Omit<MovedIn, 'PublishOn' | 'PassedOver'>>({
  Folders: field(folderDecoder),
  Ports: field(portsDecoder),
  Guards: field(guardDecoder),
})

/** An empty list clears the stored one, so it must not count as absent. */
function field<T>(element: Decoder<T>): Decoder<readonly T[]> {
  return (value, path) => (value === undefined ? undefined : (list(element)(value, path) ?? []))
}
