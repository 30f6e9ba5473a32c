// How a command about a repository can fail.

import { CodedError } from '../../lib/errors.ts'

/** The HTTP status of each code. None is 401 or 403, which would tell a client that its own rights are lacking. */
export const REPOSITORY_STATUS = {
  RESTIC_MISSING: 400,
  /** No key of the repository has this password. */
  REPOSITORY_PASSWORD: 400,
  /** The store answers, and has no repository at this address. */
  REPOSITORY_MISSING: 400,
  /** The address leads to another repository than the command names, or the nodes' key was removed. */
  REPOSITORY_OTHER: 409,
  /** The store does not answer, is not trusted, or has stopped in the middle of the work. */
  REPOSITORY_UNREACHABLE: 502,
  /** The store refuses the credentials, or the command would write to a read-only repository. */
  REPOSITORY_DENIED: 400,
  REPOSITORY_FULL: 507,
  REPOSITORY_LOCKED: 409,
  /** The store refuses to delete files. */
  REPOSITORY_APPEND_ONLY: 409,
  REPOSITORY_DAMAGED: 502,
  SNAPSHOT_MISSING: 404,
  /** restic could not read every file. */
  SNAPSHOT_INCOMPLETE: 500,
  RESTIC_FAILED: 500,
} as const

export type RepositoryErrorCode = keyof typeof REPOSITORY_STATUS

export function repositoryError(code: RepositoryErrorCode, message: string): CodedError {
  return new CodedError(code, message)
}

/** Damage as restic has reported it on this machine. Other nodes get only the code and the message. */
export class RepositoryDamage extends CodedError {
  /** the message without its advice, which needs a cluster */
  readonly finding: string
  /** While an index file is damaged, restic cannot read the data of any snapshot. */
  readonly isInIndex: boolean

  constructor(finding: string, advice: string, isInIndex: boolean) {
    super('REPOSITORY_DAMAGED', `${finding}: ${advice}`)
    this.finding = finding
    this.isInIndex = isInIndex
  }
}
