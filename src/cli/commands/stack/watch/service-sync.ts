// Copies the changed files that a SyncJournal records into the containers of one service. Each container is synced independently, so that a
// slow node does not delay the others.

import { backoffMs } from '../../../../lib/async/backoff.ts'
import type { Scope } from '../../../../lib/async/scope.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import type { Clock } from '../../../../lib/time/clock.ts'
import type { WatchExec } from '../../../compose/load-watch.ts'
import type { StartedTask } from './stack-tasks.ts'
import { readBatch, requireSyncSize, type SyncBatch } from './sync-batch.ts'
import { SyncJournal } from './sync-journal.ts'
import { type ContainerAccess, TaskContainer } from './task-container.ts'
import { fewOf, lineStream, localPaths, problemOf, type WatchOutput } from './watch-output.ts'
import type { Copy } from './watch-rule.ts'

export interface ServiceSyncOptions {
  readonly access: ContainerAccess
  readonly scope: Scope
  readonly clock: Clock
  readonly output: WatchOutput
}

interface Receiver {
  task: StartedTask
  readonly container: TaskContainer
  /** the version of the SyncJournal up to which the container has all changes; undefined before the first sync */
  version: number | undefined
  isBusy: boolean
  /**
   * The `exec` commands that still have to run in the container. They run one at a time, but in parallel with the syncs, so that a command
   * that hangs does not delay any file.
   */
  readonly dueCommands: Set<WatchExec>
  running: WatchExec | undefined
  failure: { readonly text: string; readonly retries: number; readonly retryAtMs: number } | undefined
}

const RETRY_MS = { first: 250, max: 30_000 }

export class ServiceSync {
  readonly #service: string
  readonly #options: ServiceSyncOptions
  readonly #journal = new SyncJournal()
  /** the containers to sync, by container id */
  #receivers = new Map<string, Receiver>()

  constructor(service: string, options: ServiceSyncOptions) {
    this.#service = service
    this.#options = options
  }

  copy(copies: readonly Copy[]): void {
    const { output } = this.#options
    if (copies.length === 0) return
    const paths = localPaths(copies.map(({ source }) => source))
    try {
      requireSyncSize(copies)
    } catch (error) {
      output.warn(`${this.#service}: cannot sync ${paths}: ${problemOf(error)}`)
      return
    }
    this.#journal.record(copies)
    if (this.#receivers.size === 0) output.say(`${this.#service}: tasks get ${paths} when they start`)
    for (const receiver of this.#receivers.values()) receiver.failure = undefined
    this.#send()
  }

  rebuilds(): void {
    this.#journal.rebuilds()
  }

  /** Sets the tasks whose containers are synced. Call this regularly, because it also retries failed syncs. */
  setTasks(tasks: readonly StartedTask[]): void {
    const receivers = tasks.map((task): [string, Receiver] => {
      this.#journal.sawImage(task.image)
      const known = this.#receivers.get(task.containerId)
      if (known) return [task.containerId, Object.assign(known, { task })]
      const container = new TaskContainer(this.#options.access, task.containerId)
      const idle = { version: undefined, isBusy: false, running: undefined, failure: undefined }
      return [task.containerId, { ...idle, task, container, dueCommands: new Set() }]
    })
    this.#receivers = new Map(receivers)
    this.#send()
  }

  #send(): void {
    const { scope, clock } = this.#options
    const ready = [...this.#receivers.values()].filter(
      ({ isBusy, failure }) => !isBusy && (!failure || failure.retryAtMs <= clock.nowMs()),
    )
    for (const receiver of ready) {
      const [command] = receiver.dueCommands
      if (!command || receiver.running) continue
      receiver.dueCommands.delete(command)
      receiver.running = command
      scope.spawn(`command of ${this.#service}`, () => this.#runDue(receiver, command))
    }
    const due = ready.filter(({ version }) => version !== this.#journal.version)
    for (const receiver of due) receiver.isBusy = true
    for (const group of groupBy(due, ({ task, version }) => `${version} ${task.image}`).values())
      scope.spawn(`sync of ${this.#service}`, () => this.#sendTo(group))
  }

  /** @param group containers that lack the same changes */
  async #sendTo(group: readonly Receiver[]): Promise<void> {
    const { clock, output } = this.#options
    const startMs = clock.nowMs()
    const { version } = this.#journal
    const copies = this.#journal.lacking(group[0]!.task.image, group[0]!.version)
    const commands = [...new Set(copies.flatMap(({ rule }) => rule.exec ?? []))]
    let batch: SyncBatch | undefined
    const applied = group.map(async (receiver) => {
      batch ??= readBatch(copies, output.warn)
      return await this.#apply(receiver, batch)
    })
    const report = async (): Promise<void> => {
      const results = await Promise.all(applied.map((one) => one.catch(() => false)))
      const names = group.filter((_, at) => results[at]).map(({ task }) => task.name)
      const what = batch && batchText(batch)
      if (!what || names.length === 0) return
      output.say(`${this.#service}: ${what} in ${fewOf(names.sort())} (${Math.round(clock.nowMs() - startMs)} ms)`)
    }
    const finish = async (receiver: Receiver, at: number): Promise<void> => {
      try {
        await applied[at]
        for (const command of commands) this.#queue(receiver, command)
        receiver.version = version
        receiver.failure = undefined
      } catch (error) {
        if (!this.#options.scope.signal.aborted) this.#failed(receiver, problemOf(error))
      }
      receiver.isBusy = false
      this.#send()
    }
    await Promise.all([report(), ...group.map(finish)])
  }

  /**
   * Writes and deletes the batch's paths in one container.
   * @returns false if paths could not be deleted, which a retry would not fix
   */
  async #apply({ container, task }: Receiver, batch: SyncBatch): Promise<boolean> {
    await container.write(batch)
    const problem = await container.delete(batch.deleted)
    if (problem === undefined) return true
    const wrote = batchText({ ...batch, deleted: [] })
    this.#options.output.warn(
      `${this.#service}: ${wrote && `${wrote}, but `}cannot delete ${fewOf(batch.deleted)} in ${task.name}: ${problem}`,
    )
    return false
  }

  #queue({ dueCommands, running, task }: Receiver, command: WatchExec): void {
    dueCommands.add(command)
    if (!running) return
    const [next, other] = [command, running].map(({ Cmd }) => Cmd.join(' '))
    this.#options.output.warn(`${this.#service}: ${next} waits in ${task.name}: ${other} has not ended`)
  }

  async #runDue(receiver: Receiver, command: WatchExec): Promise<void> {
    try {
      await this.#run(receiver, command)
      receiver.failure = undefined
    } catch (error) {
      if (this.#options.scope.signal.aborted) return
      receiver.dueCommands.add(command)
      this.#failed(receiver, problemOf(error))
    }
    receiver.running = undefined
    this.#send()
  }

  async #run({ container, task }: Receiver, command: WatchExec): Promise<void> {
    const { output } = this.#options
    const lines = lineStream((line) => output.say(`${task.name}: ${line}`))
    const code = await container.run(command, (bytes) => void lines.write(bytes))
    await new Promise((resolve) => lines.end(resolve))
    const text = `${this.#service}: ran ${command.Cmd.join(' ')} in ${task.name}`
    if (code === 0) output.say(text)
    else output.warn(`${text}: exit code ${code}`)
  }

  #failed(receiver: Receiver, problem: string): void {
    const { clock, output } = this.#options
    const { failure, task } = receiver
    // A failure is not reported while the task is starting, because its container may not run yet.
    const text = task.isRunning ? problem : ''
    const retries = failure && task.isRunning ? failure.retries + 1 : 0
    receiver.failure = { text, retries, retryAtMs: clock.nowMs() + backoffMs(RETRY_MS, retries) }
    if (text !== '' && text !== failure?.text) {
      output.warn(`${this.#service}: cannot sync to ${task.name}, will try again: ${text}`)
    }
  }
}

function batchText({ written, deleted }: SyncBatch): string {
  return [
    ...(written.length > 0 ? [`wrote ${fewOf(written.map(({ target }) => target))}`] : []),
    ...(deleted.length > 0 ? [`deleted ${fewOf(deleted)}`] : []),
  ].join('; ')
}
