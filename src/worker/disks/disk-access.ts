// What the worker needs from its machine to notice that a folder's disk is missing. DiskProbe looks at real mounts; the simulator has its
// own.

export interface FileSystem {
  /** the same after a boot, and different for another disk, dataset, subvolume or share, or for a bind mount of another directory */
  readonly id: string
  /** for users, such as `/dev/sdb1 (ext4, UUID=…) at /srv` */
  readonly name: string
  /** where it is mounted */
  readonly point?: string
  /** A `volatile` file system is new and empty after each boot. */
  readonly kind: 'local' | 'network' | 'volatile'
}

export type FolderLook =
  | {
      /** false if the path is missing, or has nothing but directories, such as `lost+found` */
      readonly hasData: boolean
      /** when one of its files was last written or changed (its ctime, which no copying program can keep) */
      readonly fileChangedMs?: number | undefined
      /** that of the path, or of its nearest existing parent */
      readonly fileSystem: FileSystem
    }
  /** The file system answers with an error, as after the loss of its device or server. */
  | 'failing'

export interface DiskAccess {
  /**
   * Never rejects, but may take any time.
   * @param hadData the answer may then decide that a task starts afresh, so it must not come from a cache
   */
  lookAt(path: string, hadData: boolean): Promise<FolderLook>
  /** The text of the last `write`; undefined if there was none. */
  read(): Promise<string | undefined>
  /** Resolves when the text survives a power cut. */
  write(text: string): Promise<void>
}
