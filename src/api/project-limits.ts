// Limits for the mounted files and data folders of a project. docs/reference/limits.md lists them.

const MIB = 2 ** 20

export const PROJECT_LIMITS = {
  /** One mounted file or folder of a project, with the names of its files. Each task has a copy in its node's memory. */
  mountBytes: 16 * MIB,
  mountFiles: 10_000,
  /** All mounted files of one project. The store also holds those of the kept releases. */
  fileBytes: 32 * MIB,
  /** The room that a task has, at least, for its own writes to project files. */
  writeBytes: 64 * MIB,
  /** Volumes that one deployment fills from data folders. */
  filledVolumes: 200,
} as const
