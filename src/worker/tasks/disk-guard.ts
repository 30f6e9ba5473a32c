// Holds a task back while the disk of one of its folders is missing. Each step that could create the folder or write to it gets a look of
// its own, because a disk may go at any time, and an image may take minutes.

import { bindSources } from '../../api/mounts/bind-sources.ts'
import type { Task } from '../../api/objects.ts'
import type { WorkerWait } from '../../api/observe/task-wait.ts'
import type { Scope } from '../../lib/async/scope.ts'
import { type Clock, sleep } from '../../lib/time/clock.ts'
import type { AbsentFolder, FolderDisks } from '../disks/folder-disks.ts'
import type { Step } from './next-step.ts'
import type { TaskEntry } from './task-entry.ts'

export interface DiskGuardOptions {
  readonly disks: Pick<FolderDisks, 'absentAround' | 'beginWriting' | 'foldersOf' | 'guards' | 'hasRecord' | 'look'>
  readonly poke: (entry: TaskEntry) => void
  readonly scope: Scope
  readonly clock: Clock
}

/** The poll interval, because no event reports a mount. */
const LOOK_AGAIN_MS = 2_000
/** The pauses between the looks at an empty folder after a start. Most programs write at once, and the power may fail soon after. */
const FIRST_DATA_MS = [250, 250, 500, 1_000, 2_000, 4_000]

export class DiskGuard {
  readonly #options: DiskGuardOptions
  /** the tasks whose last step was held back */
  readonly #held = new WeakSet<TaskEntry>()
  readonly #looking = new WeakSet<TaskEntry>()
  /** the task whose look has just ended, during its poke */
  #looked: TaskEntry | undefined

  constructor(options: DiskGuardOptions) {
    this.#options = options
  }

  /** Whether the step must wait. The task is poked when it may go on. */
  holdsBack(entry: TaskEntry, step: Step, beginsWriting: boolean): boolean {
    const { task } = entry
    this.#held.delete(entry)
    const needsFolders = beginsWriting || step.kind === 'prepare' || step.kind === 'check-restart'
    if (!task || !needsFolders || this.#options.disks.foldersOf(task).length === 0) return false
    const hasLooked = this.#looked === entry
    if (hasLooked && !this.#absent(task)) {
      if (!beginsWriting) return false
      this.#options.disks.beginWriting(task)
      this.#watchForData(task)
      return false
    }
    this.#held.add(entry)
    if (!this.#looking.has(entry)) this.#look(entry, task, hasLooked ? LOOK_AGAIN_MS : 0)
    return true
  }

  /** undefined unless the task is held back for an absent folder */
  waitOf(entry: TaskEntry): WorkerWait | undefined {
    const absent = entry.task && this.#held.has(entry) ? this.#absent(entry.task) : undefined
    if (!absent) return undefined
    return absent.isMissing
      ? { For: 'disk', Data: absent.path, FileSystem: absent.fileSystem.name }
      : { For: 'volume-data' }
  }

  #absent(task: Task): AbsentFolder | undefined {
    const { disks } = this.#options
    return disks.guards(task) ? disks.absentAround(bindSources(task).map(({ path }) => path)) : undefined
  }

  #look(entry: TaskEntry, task: Task, afterMs: number): void {
    const { disks, poke, scope, clock } = this.#options
    this.#looking.add(entry)
    scope.spawn('look at folders', async (signal) => {
      if (afterMs > 0) await sleep(clock, afterMs, signal)
      if (this.#held.has(entry) && !signal.aborted) await disks.look(disks.foldersOf(task))
      this.#looking.delete(entry)
      if (!this.#held.has(entry)) return
      this.#looked = entry
      poke(entry)
      this.#looked = undefined
    })
  }

  #watchForData(task: Task): void {
    const { disks, scope, clock } = this.#options
    const empty = (): readonly string[] => disks.foldersOf(task).filter((path) => !disks.hasRecord(path))
    scope.spawn('watch empty folders', async (signal) => {
      for (const pauseMs of FIRST_DATA_MS) {
        if (empty().length === 0) return
        await sleep(clock, pauseMs, signal)
        if (signal.aborted) return
        await disks.look(empty())
      }
    })
  }
}
