// Starts restic on a repository: gives it the access, a cache and a time limit, makes sure that the repository is the known one, and tells
// whether the run has failed, which restic's exit code alone does not. ResticRepository decides which commands to run.

import { Writable } from 'node:stream'
import { type KnownRepository, parseAccess, type RepositoryAccess } from '../../api/backups/repository-access.ts'
import { repositoryError } from '../../api/backups/repository-errors.ts'
import { SNAPSHOT_ID } from '../../api/backups/snapshot-tags.ts'
import { errorCode } from '../../lib/errors.ts'
import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import { moveStoredFile } from './move-stored-file.ts'
import { type ResticAccess, withAccess } from './restic-access.ts'
import { ResticCache } from './restic-cache.ts'
import { causeIn, keepsLock, type ResticEnd, repositoryFailure, resticFailure } from './restic-failure.ts'
import { runRestic } from './restic-process.ts'
import type { ResticCall, ResticSession } from './restic-session.ts'
import { ResticVersion } from './restic-version.ts'

export interface ResticRunnerOptions {
  /** a folder in memory, for files with secrets */
  readonly runDirectory: string
  /** the folder for restic's cache of encrypted metadata; undefined: no cache */
  readonly cacheDirectory?: () => Promise<string>
  /** How long restic may make no progress while a user waits for an answer, and during a transfer. Default: 20 s and 2 minutes. */
  readonly timeouts?: { readonly answerMs: number; readonly transferMs: number }
  readonly clock: Clock
  readonly random: Random
}

const TIMEOUTS = { answerMs: 20_000, transferMs: 120_000 }
const MAX_OUTPUT_BYTES = 128 * 1024 * 1024
/** A power cut can damage the cache, and restic 0.14 would then fail each time. */
const MAY_BE_THE_CACHE: ReadonlySet<string> = new Set(['REPOSITORY_DAMAGED', 'SNAPSHOT_INCOMPLETE', 'RESTIC_FAILED'])

export class ResticRunner {
  readonly #options: ResticRunnerOptions
  readonly #version = new ResticVersion()
  readonly #cache: ResticCache | undefined

  constructor(options: ResticRunnerOptions) {
    this.#options = options
    this.#cache = options.cacheDirectory && new ResticCache(options.cacheDirectory, options.random)
  }

  /** restic's version. Throws if restic is missing or too old. */
  version(): Promise<string> {
    return this.#version.require()
  }

  /** Runs `work` with access to the repository, and fails with REPOSITORY_OTHER if another repository is at its address. */
  withSharedCache<T>(
    repository: KnownRepository,
    signal: AbortSignal,
    work: (given: ResticAccess) => Promise<T>,
  ): Promise<T> {
    if (!this.#cache) return this.#opened(repository, signal, work)
    return this.#cache.shared(
      (cache) => this.#opened(repository, signal, (given) => work({ ...given, cache })),
      (error) => mayBeTheCache(error),
    )
  }

  /** Like `withSharedCache`, but `work` reads everything from the store, as a new machine would. */
  withEmptyCache<T>(
    repository: KnownRepository,
    signal: AbortSignal,
    work: (given: ResticAccess) => Promise<T>,
  ): Promise<T> {
    if (!this.#cache) return this.#opened(repository, signal, work)
    return this.#cache.empty((cache) => this.#opened(repository, signal, (given) => work({ ...given, cache })))
  }

  session(repository: KnownRepository, given: ResticAccess, signal: AbortSignal): ResticSession {
    return {
      repository,
      run: (call) => this.run(given, call, signal),
      output: (args, onSkipped) => this.output(repository, given, args, signal, onSkipped),
      delete: (call) => this.delete(repository, given, call, signal),
      move: (from, to) => moveStoredFile(repository, { from, to }, { ...given, clock: this.#options.clock, signal }),
      ids: (kind) => this.ids(repository, given, kind, signal),
      version: () => this.version(),
    }
  }

  async ids(
    access: RepositoryAccess,
    given: ResticAccess,
    kind: 'keys' | 'locks' | 'snapshots',
    signal: AbortSignal,
  ): Promise<readonly string[]> {
    return (await this.output(access, given, ['list', kind], signal))
      .split('\n')
      .filter((line) => SNAPSHOT_ID.test(line))
  }

  async idOf(access: RepositoryAccess, given: ResticAccess, signal: AbortSignal): Promise<string> {
    return (jsonIn(await this.output(access, given, ['cat', 'config'], signal), '{') as { readonly id: string }).id
  }

  async requireSame(repository: KnownRepository, given: ResticAccess, signal: AbortSignal): Promise<void> {
    if ((await this.idOf(repository, given, signal)) !== repository.id)
      throw repositoryFailure('REPOSITORY_OTHER', repository)
  }

  /**
   * Runs a command that takes an exclusive lock. An append-only store may refuse to remove that lock, which would then block every later
   * backup. So `cat config` first tries the removal with a shared lock, which blocks no backup if it stays.
   */
  async delete(access: RepositoryAccess, given: ResticAccess, call: ResticCall, signal: AbortSignal): Promise<void> {
    await this.removing(access, given, { args: ['cat', 'config'] }, signal)
    await this.removing(access, given, call, signal)
  }

  /** Runs a command, and fails if the store has refused to remove a file. */
  async removing(access: RepositoryAccess, given: ResticAccess, call: ResticCall, signal: AbortSignal): Promise<void> {
    const end = await this.run(given, { ...call, isOver: keepsLock }, signal)
    if (end.code !== 0 || end.stoppedFor || causeIn(end.complaints)?.[0] === 'REPOSITORY_APPEND_ONLY')
      throw resticFailure(end, access)
  }

  /** The output of a command that only reads. */
  async output(
    access: RepositoryAccess,
    given: ResticAccess,
    args: readonly string[],
    signal: AbortSignal,
    onSkipped?: () => void,
  ): Promise<string> {
    const chunks: Buffer[] = []
    let sizeBytes = 0
    const tooLong = new AbortController()
    const output = new Writable({
      write: (chunk: Buffer, _encoding, done) => {
        sizeBytes += chunk.length
        if (sizeBytes <= MAX_OUTPUT_BYTES) chunks.push(chunk)
        else
          tooLong.abort(
            repositoryError('RESTIC_FAILED', 'the list of snapshots exceeds 128 MiB: remove some with "restic forget"'),
          )
        done()
      },
    })
    const call = { args: [...args, '--no-lock'], output, isQuick: true }
    const end = await this.call(access, given, call, AbortSignal.any([signal, tooLong.signal]))
    // restic before 0.20 leaves out the snapshots that it cannot load, and ends with 0. A damaged or removed one may be left out. Any other
    // cause must fail the command, or the caller would take a snapshot that exists for gone.
    const skipped = end.complaints.filter((line) => /^(could not load|Ignoring)/.test(line))
    const isGone = (line: string): boolean => /^(SNAPSHOT_MISSING|REPOSITORY_DAMAGED)$/.test(causeIn([line])?.[0] ?? '')
    if (skipped.some((line) => line.startsWith('could not load snapshots') || !isGone(line)))
      throw resticFailure(end, access)
    if (skipped.length > 0) onSkipped?.()
    return Buffer.concat(chunks).toString()
  }

  /** Like `run`, but throws if restic fails. */
  async call(access: RepositoryAccess, given: ResticAccess, call: ResticCall, signal: AbortSignal): Promise<ResticEnd> {
    const end = await this.run(given, call, signal)
    if (end.code !== 0 || end.stoppedFor) throw resticFailure(end, access)
    return end
  }

  /** Resolves also if restic fails. */
  async run(given: ResticAccess, call: ResticCall, signal: AbortSignal): Promise<ResticEnd> {
    const { timeouts = TIMEOUTS, clock } = this.#options
    await this.#version.require()
    const cache = given.cache ? [`--cache-dir=${given.cache}`, '--cleanup-cache'] : ['--no-cache']
    const [name = '', ...rest] = call.args
    const timeoutMs = call.isQuick ? timeouts.answerMs : timeouts.transferMs
    const end = await runRestic(
      { ...call, args: [name, ...given.args, ...cache, ...rest], env: given.env, timeoutMs },
      clock,
      signal,
    )
    return end.code === 0 ? end : { ...end, complaints: [...(await given.sshLog()), ...end.complaints] }
  }

  async #opened<T>(
    repository: KnownRepository,
    signal: AbortSignal,
    work: (given: ResticAccess) => Promise<T>,
  ): Promise<T> {
    // No command may reach another repository that has taken this address. The nodes' own key opens only this one, so a refused password
    // shows the change. Without such a key, the same password may open both, and the ids must be compared, which costs a start of restic.
    const { keyId } = repository
    return withAccess(parseAccess(repository), this.#options, async (given) => {
      if (keyId === undefined) await this.requireSame(repository, given, signal)
      return work(keyId === undefined ? given : { ...given, env: { ...given.env, RESTIC_KEY_HINT: keyId } })
    }).catch((error: unknown) => {
      throw keyId !== undefined && errorCode(error) === 'REPOSITORY_PASSWORD'
        ? repositoryFailure('REPOSITORY_OTHER', repository)
        : error
    })
  }
}

export function mayBeTheCache(error: unknown): boolean {
  return MAY_BE_THE_CACHE.has(errorCode(error) ?? '')
}

/** restic may print a remark about its cache before the JSON, and prints `null` for an empty list. */
export function jsonIn(text: string, first: '[' | '{'): unknown {
  const start = `\n${text}`.indexOf(`\n${first}`)
  return start < 0 && first === '[' ? [] : JSON.parse(text.slice(start))
}
