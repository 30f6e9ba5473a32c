// Records a digest of a database server's folder before the node reports that the server has stopped, and erases it before any task that
// can write there starts. So a copy with that digest has all of the server's data.

import { databaseSource, reportedSource } from '../../api/database/source.ts'
import {
  bindSources,
  DIGEST_WITHIN_MS,
  type DigestFolder,
  mayBeRemote,
  overlaps,
} from '../../api/mounts/bind-sources.ts'
import { isOneShotAssignment } from '../../api/object-facts.ts'
import { type BindSourceStates, compareTaskStates, isTerminal } from '../../api/spec.ts'
import { type Scope, unlessAborted } from '../../lib/async/scope.ts'
import { withinTime } from '../../lib/async/within-time.ts'
import type { Log } from '../../lib/log.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { FolderRecords } from '../storage/folder-records.ts'
import { KeyedMutex } from '../volumes/keyed-mutex.ts'
import type { Step } from './next-step.ts'
import { containerRuns, desiredOf, type TaskEntry } from './task-entry.ts'

export interface FolderGuardOptions {
  readonly records: FolderRecords
  readonly digestFolder: DigestFolder
  readonly entries: ReadonlyMap<string, TaskEntry>
  readonly bindSources?: () => BindSourceStates | undefined
  readonly poke: (entry: TaskEntry) => void
  readonly scope: Scope
  readonly clock: Clock
  readonly log: Log
}

/** A full disk must not keep a task from starting. `follow` makes up for an erasure that gets lost. */
const ERASE_WITHIN_MS = 2_000

export class FolderGuard {
  readonly #options: FolderGuardOptions
  /** the tasks whose next step waits for a digest or an erasure */
  readonly #held = new Set<TaskEntry>()
  /** the tasks whose end needs no further digest */
  readonly #settled = new WeakSet<TaskEntry>()
  /** the directory of each digest that is under way */
  readonly #scans = new Map<AbortController, string>()
  /** A sidecar that stops during the server's digest may have written behind it, so its own digest comes second. */
  readonly #turns = new KeyedMutex()

  constructor(options: FolderGuardOptions) {
    this.#options = options
  }

  /** Whether the step must wait. The task is poked when it may go on. */
  holdsBack(entry: TaskEntry, step: Step, beginsWriting: boolean): boolean {
    if (beginsWriting) this.#beforeStart(entry)
    else if (endsTask(entry, step)) this.#beforeEnd(entry, step)
    else return false
    return this.#held.has(entry)
  }

  /** Call this when the task or its container has changed. It may have started while no worker ran. */
  follow(entry: TaskEntry): void {
    const { records } = this.#options
    if (isAboutToStart(entry)) this.#abortScans(entry)
    if (!containerRuns(entry)) return
    const outdated = records.all.filter(
      (one) => !one.besideTaskIds.includes(entry.taskId) && writes(entry, one.directory),
    )
    void records.erase(outdated.map(({ directory }) => directory))
  }

  /** Call this when somebody has started the container of an ended task. */
  startedAgain(entry: TaskEntry): void {
    this.#abortScans(entry)
    void this.#options.records.erase(this.#recordsOf(entry))
  }

  /** Renews the records of the folders in which other tasks have outlived the server. */
  refresh(): void {
    const { records, scope } = this.#options
    for (const { directory } of records.all)
      if (this.#writers(directory).some(containerRuns) && ![...this.#scans.values()].includes(directory))
        scope.spawn('folder digest', () => this.#record(directory))
  }

  #beforeStart(entry: TaskEntry): void {
    const { records, clock, scope } = this.#options
    this.#settled.delete(entry)
    this.#abortScans(entry)
    const outdated = this.#recordsOf(entry)
    if (outdated.length === 0) return
    const erased = records.erase(outdated)
    this.#holdBackDuring(
      entry,
      withinTime(clock, ERASE_WITHIN_MS, scope.signal, (limited) => unlessAborted(erased, limited)),
    )
  }

  #beforeEnd(entry: TaskEntry, step: Step): void {
    if (this.#settled.has(entry)) return
    this.#settled.add(entry)
    const known = [...this.#options.records.all.map(({ directory }) => directory), ...this.#scans.values()]
    const directories = new Set(entry.hasTriedStart ? known.filter((directory) => writes(entry, directory)) : [])
    const own = serverDirectory(entry)
    if (own !== undefined && !known.includes(own) && !willRestart(entry, step)) directories.add(own)
    if (directories.size > 0)
      this.#holdBackDuring(entry, Promise.all([...directories].map((directory) => this.#record(directory, entry))))
  }

  #holdBackDuring(entry: TaskEntry, work: Promise<unknown>): void {
    this.#held.add(entry)
    this.#options.scope.spawn('folder record', async () => {
      await work
      this.#held.delete(entry)
      this.#options.poke(entry)
    })
  }

  /** @param ended the task whose end is the occasion */
  async #record(directory: string, ended?: TaskEntry): Promise<void> {
    const { records, digestFolder, bindSources, clock, scope, log } = this.#options
    const others = (): readonly TaskEntry[] => this.#writers(directory).filter((entry) => entry !== ended)
    const follows = (entry: TaskEntry): boolean =>
      isAboutToStart(entry) || (containerRuns(entry) && serverDirectory(entry) === directory)
    if (others().some(follows) || mayBeRemote(bindSources?.()?.[directory])) return void records.erase([directory])
    const besideTaskIds = others().flatMap((entry) => (containerRuns(entry) ? entry.taskId : []))
    const scan = new AbortController()
    this.#scans.set(scan, directory)
    const digest = await withinTime(clock, DIGEST_WITHIN_MS, scope.signal, async (limited) => {
      const abort = (): void => scan.abort()
      limited.addEventListener('abort', abort, { once: true })
      const found = await unlessAborted(
        this.#turns.run(directory, () => digestFolder(directory, scan.signal)),
        scan.signal,
      )
      return scan.signal.aborted ? '' : found
    })
    this.#scans.delete(scan)
    if (scope.signal.aborted) return
    if (digest) return records.put({ directory, digest, besideTaskIds })
    // The operator may rename the folder before a drain stops the sidecars.
    const wasBeside = !ended || records.of(directory)?.besideTaskIds.includes(ended.taskId)
    if (digest === undefined && wasBeside) return
    if (digest === '') log.info({ directory }, 'recorded no digest of a database folder')
    void records.erase([directory])
  }

  #recordsOf(entry: TaskEntry): readonly string[] {
    return this.#options.records.all.flatMap(({ directory }) => (writes(entry, directory) ? directory : []))
  }

  #abortScans(entry: TaskEntry): void {
    for (const [scan, directory] of this.#scans) if (writes(entry, directory)) scan.abort()
  }

  #writers(directory: string): readonly TaskEntry[] {
    return [...this.#options.entries.values()].filter((entry) => writes(entry, directory))
  }
}

/** A task that the managers have dropped ends without a report. */
function endsTask(entry: TaskEntry, step: Step): boolean {
  if (isTerminal(entry.status.state) || containerRuns(entry)) return false
  return step.kind === 'report' ? isTerminal(step.state) : step.kind === 'remove' && !entry.assigned
}

function isWanted(entry: TaskEntry): boolean {
  return entry.assigned && compareTaskStates(desiredOf(entry), 'complete') <= 0
}

function isAboutToStart(entry: TaskEntry): boolean {
  const { container, status } = entry
  const hasStarted = typeof container === 'object' && container.state !== 'created'
  return isWanted(entry) && !hasStarted && compareTaskStates(status.state, 'running') < 0
}

/** The successor of a task that has ended by itself does not exist yet. */
function willRestart(entry: TaskEntry, step: Step): boolean {
  const { Condition = 'any' } = entry.task?.spec.RestartPolicy ?? {}
  const isComplete = step.kind === 'report' && step.state === 'complete'
  return isWanted(entry) && (Condition === 'any' || (Condition === 'on-failure' && !isComplete))
}

function serverDirectory({ task, status }: TaskEntry): string | undefined {
  if (!task || task.standsFor || isOneShotAssignment(task)) return undefined
  return (reportedSource({ ...task, status }) ?? databaseSource(task))?.directory
}

function writes({ task }: TaskEntry, directory: string): boolean {
  return task !== undefined && bindSources(task).some(({ path, holdsData }) => holdsData && overlaps(path, directory))
}
