// Has the changes to a task's project files kept (worker/written/): from time to time once the task is up, and a last time before managers
// hear of its end. So a move or a successor never comes too early for the last write.

import { keptMounts } from '../../api/mounts/written-files.ts'
import { withWrittenVolume } from '../../api/mounts/written-volume.ts'
import { isTerminal } from '../../api/spec.ts'
import { LISTEN_MAX_MS } from '../../api/tasks/listening.ts'
import { errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { type Clock, parseTime, type Timer } from '../../lib/time/clock.ts'
import type { Executor } from '../executor.ts'
import type { NodeVolumes } from '../volumes/node-volumes.ts'
import type { Step } from './next-step.ts'
import type { StatusReporter } from './status-reporter.ts'
import type { TaskEntry } from './task-entry.ts'

export interface WriteWatchOptions {
  readonly executor: Pick<Executor, 'taskCopies'>
  readonly volumes?: Pick<NodeVolumes, 'beginWriting'> | undefined
  readonly reporter: Pick<StatusReporter, 'amend'>
  readonly poke: (entry: TaskEntry) => void
  readonly clock: Clock
  readonly log: Pick<Log, 'warn'>
}

interface Watch {
  phase: 'watching' | 'ending' | 'over'
  /** set until the look that it begins has ended */
  timer: Timer | undefined
  /** When the container's present run was first seen to serve, in wall time. */
  servesAtMs: number | undefined
  pauseMs: number
}

const LOOK_EVERY_MS = 1_000
/** The pause is so many times as long as the last look, so that a large folder costs little. */
const PAUSE_FACTOR = 50
const LONGEST_PAUSE_MS = 30_000

export class WriteWatch {
  readonly #options: WriteWatchOptions
  readonly #watches = new WeakMap<TaskEntry, Watch>()

  constructor(options: WriteWatchOptions) {
    this.#options = options
  }

  /** Call this with each step of the task. Returns whether the step would end the task, and must wait. The entry is poked afterwards. */
  holdsBack(entry: TaskEntry, step: Step): boolean {
    const watch = this.#watchOf(entry)
    if (watch?.phase !== 'watching') return watch?.phase === 'ending'
    if (step.kind !== 'remove' && !(step.kind === 'report' && isTerminal(step.state))) {
      this.#follow(entry, watch)
      return false
    }
    watch.timer?.cancel()
    watch.phase = 'ending'
    void this.#look(entry, watch).then(() => {
      watch.phase = 'over'
      this.#options.poke(entry)
    })
    return true
  }

  close(entry: TaskEntry): void {
    const watch = this.#watches.get(entry)
    watch?.timer?.cancel()
    if (watch?.phase === 'watching') watch.phase = 'over'
  }

  #watchOf(entry: TaskEntry): Watch | undefined {
    const { task, status } = entry
    const isDue = !this.#watches.has(entry) && status.state === 'running' && this.#options.executor.taskCopies
    if (isDue && keptMounts(task?.spec.ContainerSpec, task?.serviceLabels).length > 0) {
      // An earlier worker may have seen it listen.
      const servesAtMs = status.listeningPorts?.length ? runningSince(entry) : undefined
      this.#watches.set(entry, { phase: 'watching', timer: undefined, servesAtMs, pauseMs: LOOK_EVERY_MS })
    }
    return this.#watches.get(entry)
  }

  #follow(entry: TaskEntry, watch: Watch): void {
    const { clock } = this.#options
    const { task, status } = entry
    if (watch.phase !== 'watching' || isTerminal(status.state)) return
    const nowMs = clock.wallMs()
    watch.servesAtMs = servingSince(entry, watch, nowMs)
    const leftMs = (watch.servesAtMs ?? -Infinity) + (task?.keptFiles?.countsAfterMs ?? 0) - nowMs
    watch.timer ??= clock.setTimer(Math.ceil(leftMs > 0 ? Math.min(leftMs, LOOK_EVERY_MS) : watch.pauseMs), () => {
      void this.#look(entry, watch).then(() => {
        watch.timer = undefined
        this.#follow(entry, watch)
      })
    })
  }

  async #look(entry: TaskEntry, watch: Watch): Promise<void> {
    const { executor, volumes, reporter, clock, log } = this.#options
    const { task, taskId } = entry
    const beganMs = clock.nowMs()
    watch.servesAtMs = servingSince(entry, watch, clock.wallMs())
    try {
      const writes = await executor.taskCopies?.look(taskId, watch.servesAtMs, watch.phase === 'ending')
      watch.pauseMs = Math.min(LONGEST_PAUSE_MS, Math.max(LOOK_EVERY_MS, PAUSE_FACTOR * (clock.nowMs() - beganMs)))
      if (!writes) return this.close(entry)
      if (task && writes.hasWritten && !entry.status.hasWrittenFiles) {
        const spec = withWrittenVolume(task.spec, task, task.serviceLabels)
        if (spec !== task.spec) await volumes?.beginWriting({ ...task, spec })
        reporter.amend(entry, { hasWrittenFiles: true })
      }
      if (writes.problem === entry.status.unkeptWrite) return
      if (writes.problem) log.warn({ taskId, err: writes.problem }, 'could not keep a change to the files of a project')
      reporter.amend(entry, { unkeptWrite: writes.problem })
    } catch (error) {
      log.warn({ taskId, err: errorMessage(error) }, 'could not look at the files of a project, will try again')
      watch.pauseMs = LONGEST_PAUSE_MS
    }
  }
}

/** As in an update, a task whose predecessor listened has started only when it listens too. */
function servingSince(entry: TaskEntry, { servesAtMs }: Watch, nowMs: number): number | undefined {
  const { task, status } = entry
  if (status.restartPhase) return undefined
  if (servesAtMs !== undefined || !task?.followsListener) return servesAtMs ?? runningSince(entry)
  const latestMs = runningSince(entry) + LISTEN_MAX_MS
  return status.listeningPorts?.length || nowMs > latestMs ? Math.min(nowMs, latestMs) : undefined
}

function runningSince({ status, container }: TaskEntry): number {
  return Math.max(
    parseTime(status.timestamp),
    (typeof container === 'object' && parseTime(container.startedAt ?? '')) || 0,
  )
}
