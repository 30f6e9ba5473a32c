// What the longer procedures on a repository need from ResticRunner.

import type { KnownRepository } from '../../api/backups/repository-access.ts'
import type { CodedError } from '../../lib/errors.ts'
import { type ResticEnd, resticFailure } from './restic-failure.ts'
import type { ResticRun } from './restic-process.ts'

export type ResticCall = Omit<ResticRun, 'env' | 'timeoutMs'> & { readonly isQuick?: boolean }

export interface ResticSession {
  readonly repository: KnownRepository
  /** Resolves also if restic fails. */
  run(call: ResticCall): Promise<ResticEnd>
  /** The output of a command that only reads. @param onSkipped is called if restic has left out a snapshot */
  output(args: readonly string[], onSkipped?: () => void): Promise<string>
  /** Runs a command that takes an exclusive lock and deletes files. */
  delete(call: ResticCall): Promise<void>
  /** Moves a file within the repository's folder, without restic. */
  move(from: string, to: string): Promise<void>
  ids(kind: 'keys' | 'snapshots'): Promise<readonly string[]>
  version(): Promise<string>
}

const MAX_CHECKS = 3

/** Runs `restic check`. It takes no lock, so it fails if another program forgets a snapshot meanwhile, and is then repeated. */
export async function runCheck(session: ResticSession, call: ResticCall): Promise<ResticEnd> {
  for (let count = 1; ; count++) {
    const end = await session.run({ ...call, args: ['check', '--no-lock', ...call.args] })
    if (end.code === 0 || count === MAX_CHECKS || resticFailure(end, session.repository).code !== 'SNAPSHOT_MISSING')
      return end
  }
}

/** The damage that has made restic fail; undefined if it has succeeded. @throws {CodedError} every other failure */
export function damageIn({ repository }: ResticSession, end: ResticEnd): CodedError | undefined {
  if (end.code === 0 && !end.stoppedFor) return undefined
  const error = resticFailure(end, repository)
  if (error.code === 'REPOSITORY_DAMAGED') return error
  throw error
}
