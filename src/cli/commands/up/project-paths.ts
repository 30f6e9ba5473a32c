// What is known of a path that a project mounts, and how it is named. mounted-paths.ts finds that out.

import { dirname, posix, relative, resolve } from 'node:path'
import type { ComposeFolder } from '../../../api/rbac/moved-in.ts'
import { isInFolder, pathBelow, resolveSource, slashed } from '../../../lib/files/local-path.ts'
import type { VolumeMountModel } from '../../compose/model.ts'
import type { ComposeMount, FolderPlace } from './compose-folders.ts'
import type { PathFacts, Verdict } from './mount-kind.ts'

export interface Project {
  readonly stack: string
  readonly root: string
  /** the folder that `~` stands for */
  readonly home: string | undefined
}

/** What the cluster has of the project. */
export interface Deployed {
  /** @param volume a name without the stack's */
  hasVolume(volume: string): boolean
  /** What a service has at this place now; undefined if that is neither travelling files nor a path of the node. */
  kindAt(service: string, target: string): 'files' | 'node' | undefined
  readonly folders: readonly ComposeFolder[]
  /** Empty unless the cluster can keep a path in Compose's folder, and somebody has asked the nodes. */
  readonly composeMounts: readonly ComposeMount[]
  /** Only for a copy of another stack. */
  readonly copy?: { readonly source: string; partnerAt(service: string, target: string): Partner | undefined }
}

/** What the source of a copy has at the place of a mount. */
export interface Partner {
  readonly kind: 'files' | 'data'
  /** for data */
  readonly isFile: boolean
}

export interface PathUse {
  readonly service: string
  readonly mount: VolumeMountModel
}

export interface MountedPath extends Verdict, Omit<Source, 'isLocal'> {
  /** whether the user has set the kind */
  readonly isChosen: boolean
  /** For writable files, on a cluster that can keep what tasks write to them: whether it does. */
  readonly writes?: 'kept' | 'dropped'
  /** For data: the volume, without the stack's name. It is that of a folder around the path, if that folder is data too. */
  readonly volume?: PathVolume
  /** whether it is or contains a file that `up` reads, such as a Compose file */
  readonly hasInputs?: boolean
  /** For data, in place of `volume`: the folder of a node that the tasks bind. */
  readonly folder?: FolderPlace
  /** For data: where Compose had it, wherever it is now. */
  readonly ofCompose?: FolderPlace | undefined
  /** For data: where the cluster has had it so far; undefined if it is new there. */
  readonly dataIn?: DataPlace | undefined
  /** For data: where the Compose file wants it. */
  readonly chosenPlace?: DataPlace | undefined
  /** For data that must first get to its place. `volume` is one of the two sides, and `folder` the path that this volume stands for. */
  readonly carry?: { readonly to: DataPlace; readonly volume: string; readonly folder: string }
}

export type DataPlace = 'folder' | 'volume'

export interface PathVolume {
  readonly name: string
  readonly folder: string
  readonly isNew: boolean
  /** whether `x-swarmctl.volumes` names it */
  readonly isNamed: boolean
}

export interface Source {
  /** absolute */
  readonly path: string
  /** the same on every machine that has the project: `./data`, `../shared`, `~/conf`, `/srv/media` */
  readonly name: string
  /** whether the project means a path of this machine, and not one of the nodes */
  readonly isLocal: boolean
  readonly found: PathFacts['found']
  readonly uses: readonly PathUse[]
  readonly partner?: Partner | undefined
}

export function shownPath(path: string, { root, home }: Project, isOfHome: boolean): string {
  if (isOfHome && home !== undefined) return posix.join('~', slashed(relative(home, path)))
  const name = slashed(relative(root, path))
  return name === '' ? '.' : isInFolder(root, path) ? `./${name}` : name
}

export function pathOf(name: string, { root, home }: Project): string {
  if (name.startsWith('/')) return resolveSource(name)
  return resolve(root, name.startsWith('~') && home !== undefined ? home + name.slice(1) : name)
}

export const isFile = ({ found }: Pick<Source, 'found'>): boolean => found === 'file' || found === 'empty file'
export const hasContents = ({ found }: Pick<Source, 'found'>): boolean => found === 'file' || found === 'folder'

/** Whether it is data of a copy that the source has too, and so does not come from this machine. */
export const hasSourceData = ({ kind, partner }: MountedPath): boolean => kind === 'data' && partner?.kind === 'data'

/** @param given the value of a flag */
export function isNamedBy(given: string, { name, path }: MountedPath): boolean {
  return given === name || resolve(given) === path
}

/** `${PWD}/data` is a path of the project too. Every path would be one if the project lay in `/`. */
export function isOfProject(root: string, path: string): boolean {
  return root !== dirname(root) && isInFolder(root, path)
}

export const isInside = (folder: string, path: string): boolean => Boolean(pathBelow(folder, path))
