// What `swarmctl export` asks of a node, and the form of the answer: several tar archives in a row, in which the data of each name lies
// under its position in `Names`. A volume or a folder is a folder there, and a single file is a file.

export interface ExportRequest {
  /** Without a node, the request only checks the caller and leaves an audit record. */
  readonly NodeID?: string
  /** volumes, and absolute paths */
  readonly Names?: readonly string[]
  /** Writers are paused as for a backup. Otherwise a writer fails the request. */
  readonly IsSnapshot?: boolean
}

/** In place of a volume of written files, the answer has a folder with this list. Each file's content lies under its position in it. */
export const CHANGES_FILE = 'changes.json'

/** The present state of a path that a replica has changed in its mounted files. */
export interface ExportedChange {
  /** the mount's path in the container */
  readonly target: string
  /** as in a pack */
  readonly path: string
  readonly kind: 'file' | 'folder' | 'link' | 'deleted'
  readonly mode: number
  readonly uid: number
  readonly gid: number
  /** where a link leads */
  readonly link: string
}
