// What leader and nodes say to each other about the move of a folder. The target stores the files as it stores the download of a restore:
// beside the folder, under an id of their own (restore.ts).

import { downloadId } from './restore.ts'

/** What a move does with an outermost folder. The records of the folders inside it have none of this, because their files travel with it. */
export interface MovedFolder {
  readonly moveId: string
  /** the path to which the source renames the folder */
  readonly keptAs: string
  /** the path to which the target renames what it has in the folder's place */
  readonly replacedAs: string
  /** whether the target had files there when the move began */
  readonly replacesFiles: boolean
}

/** What a node has at a path. */
export interface FoundFolder {
  /** with symbolic links resolved */
  readonly path: string
  readonly kind: 'folder' | 'file' | 'empty' | 'missing'
  /** the room that a copy needs; 0 if it was not measured */
  readonly diskBytes: number
  /** owner and mode of each folder above it, the nearest first */
  readonly parents: readonly Ownership[]
}

export interface Ownership {
  readonly uid: number
  readonly gid: number
  readonly mode: number
}

/** The id under which the target stores the files of a folder during this move. */
export function arrivalId(name: string, moveId: string): string {
  return downloadId(name, { id: moveId })
}
