// The leader's loop for backups to the repository. It starts a run when one is due, and continues the one that the store shows as
// unfinished, whichever leader has begun it.

import { setMaxListeners } from 'node:events'
import { isDeepStrictEqual } from 'node:util'
import type { BackupRun } from '../../api/backups/records.ts'
import type { Repository } from '../../api/objects.ts'
import { Scope, untilAborted } from '../../lib/async/scope.ts'
import { errorMessage } from '../../lib/errors.ts'
import { formatTime, sleep } from '../../lib/time/clock.ts'
import type { LoopOptions } from '../loop/loop-options.ts'
import type { StoreEvent } from '../store/types.ts'
import { historyOf } from '../volumes/records/history.ts'
import { nextRun, startedRun } from './next-run.ts'
import { changeRepository, repositoryOf } from './repository.ts'
import { Run, type RunOptions } from './run.ts'

const RETRY_MS = 1_000
/** The wall clock may be set during a wait. */
const LONGEST_SLEEP_MS = 60_000

export class BackupRunner {
  readonly #options: RunOptions & LoopOptions

  constructor(options: RunOptions & LoopOptions) {
    this.#options = options
  }

  async run({ signal }: { readonly signal: AbortSignal }): Promise<void> {
    const { view, subscribe, clock, log } = this.#options
    while (!signal.aborted) {
      const repository = repositoryOf(view)
      const run = repository?.run?.endedAt === '' ? repository.run : undefined
      const scope = new Scope(signal)
      setMaxListeners(0, scope.signal)
      const unsubscribe = subscribe((events) => {
        if (events.some(run ? endsRun : mayStartRun)) void scope.close()
      })
      try {
        await (run ? this.#continue(run, scope.signal) : this.#awaitRun(repository, scope.signal))
      } catch (error) {
        if (!scope.signal.aborted) log.warn({ err: errorMessage(error) }, 'could not record a backup, will try again')
        await sleep(clock, RETRY_MS, scope.signal)
      }
      unsubscribe()
      await scope.close()
    }
  }

  async #continue(run: BackupRun, signal: AbortSignal): Promise<void> {
    if (run.history === historyOf(this.#options.view)) await new Run(this.#options, signal).finish()
    else await changeRepository(this.#options, () => ({ run: undefined }))
  }

  async #awaitRun(repository: Repository | undefined, signal: AbortSignal): Promise<void> {
    const { view, clock, random, log } = this.#options
    const nowMs = clock.wallMs()
    const id = historyOf(view)
    if (repository && id !== (repository.historyBegan?.id ?? ''))
      return changeRepository(this.#options, () => ({ historyBegan: { id, at: formatTime(nowMs) } }))
    const next = repository && nextRun(view, repository, nowMs)
    if (!next) return untilAborted(signal)
    if (next.atMs > nowMs) return sleep(clock, Math.min(next.atMs - nowMs, LONGEST_SLEEP_MS), signal)
    await changeRepository(this.#options, (current) =>
      current === repository ? startedRun(view, current, next.cause, { nowMs, random }) : undefined,
    )
    log.info({ cause: next.cause }, 'backup started')
  }
}

function mayStartRun({ objectKind }: StoreEvent): boolean {
  return objectKind === 'repository' || objectKind === 'cluster'
}

/** Whether backups were turned off, or `backup init` has changed the repository or its credentials. */
function endsRun({ old, new: next }: StoreEvent): boolean {
  return old?.kind === 'repository' && (next?.kind !== 'repository' || !isDeepStrictEqual(old.access, next.access))
}
