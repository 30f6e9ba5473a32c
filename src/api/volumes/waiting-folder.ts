/** An entry of `GET /swarmd/waiting-folders`: a folder that a replica finds on no other node. */
export interface WaitingFolderJson {
  readonly Service: string
  readonly Node: string
  /** the folder's path */
  readonly Name: string
}
