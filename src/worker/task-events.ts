// Passes each event of a container, and each new status of a task, on to the parts of the worker that depend on it.

import type { Task, TaskStatus } from '../api/objects.ts'
import { compareTaskStates } from '../api/spec.ts'
import type { AssignmentSet } from './assignments/assignment-set.ts'
import type { ContainerWatcher, ObservedContainer } from './executor.ts'
import type { LogKeeper } from './logs/log-keeper.ts'
import type { DataPlaneLink } from './network/data-plane-link.ts'
import type { ProxyKeeper } from './proxy/proxy-keeper.ts'
import type { StatusSender } from './session/status-sender.ts'
import type { SealedStore } from './storage/sealed-store.ts'
import type { StorageWriter } from './storage/storage-writer.ts'
import type { EngineWatch } from './tasks/engine-watch.ts'
import type { NodeDescriber } from './tasks/node-describer.ts'
import type { TaskManager } from './tasks/task-manager.ts'
import type { UsageMonitor } from './usage/usage-monitor.ts'

export interface TaskEventsOptions {
  readonly tasks: Pick<TaskManager, 'onList' | 'onChange' | 'onGone' | 'onLost' | 'mayRestart' | 'container'>
  /** false while the worker restores its stored tasks, and once it stops */
  readonly isRunning: () => boolean
  readonly assignments: Pick<AssignmentSet, 'task'>
  readonly engine: Pick<EngineWatch, 'onList' | 'onLost'>
  readonly describer: Pick<NodeDescriber, 'refresh'>
  readonly writer: Pick<StorageWriter, 'add' | 'addDurable'>
  readonly sealed: Pick<SealedStore, 'isOn'>
  readonly statuses: Pick<StatusSender, 'add'>
  readonly link: Pick<DataPlaneLink, 'statusChanged'>
  readonly proxies: Pick<ProxyKeeper, 'poke'>
  readonly usage: Pick<UsageMonitor, 'poke'> | undefined
  readonly logs: Pick<LogKeeper, 'onList' | 'onChange' | 'onGone'> | undefined
}

export class TaskEvents {
  readonly #options: TaskEventsOptions

  constructor(options: TaskEventsOptions) {
    this.#options = options
  }

  watcher(): ContainerWatcher {
    const { tasks, engine, assignments, proxies, describer, usage, logs } = this.#options
    return {
      onList: (containers, withSteps) => {
        engine.onList()
        logs?.onList(
          containers.map((container) => this.#forLogs(container)),
          (taskId) => assignments.task(taskId),
        )
        tasks.onList(containers, withSteps)
        proxies.poke()
        usage?.poke()
        // The engine may have restarted as another version or with other plugins.
        describer.refresh()
      },
      onChange: (container) => {
        logs?.onChange(this.#forLogs(container), assignments.task(container.taskId))
        tasks.onChange(container)
      },
      onGone: (container) => {
        logs?.onGone(container)
        tasks.onGone(container)
      },
      onLost: (error, loss) => {
        tasks.onLost()
        engine.onLost(error, loss)
      },
      mayRestart: (taskId) => tasks.mayRestart(taskId),
    }
  }

  /** Stores a status that the task manager reports, and passes it on. */
  onStatus(task: Task, status: TaskStatus, unhealthy: boolean): void {
    const { tasks, writer, sealed, proxies, usage, logs, statuses, link, isRunning } = this.#options
    const changes = [{ kind: 'status', taskId: task.id, known: { status, unhealthy } }] as const
    // After a power cut, only the stored status tells whether a task was running. So a node that resumes tasks syncs every status from
    // `running` on. If such a status were lost, the node would leave a running task down, or start an ended one again.
    if (sealed.isOn && compareTaskStates(status.state, 'running') >= 0) writer.addDurable(changes, () => {})
    else writer.add(changes)
    if (task.httpRole === 'proxy') proxies.poke()
    if (status.state === 'starting' || status.restartPhase === 'starting') usage?.poke()
    // The watcher gets no events for containers that this process creates and starts, so the log keeper is told here.
    const container = isRunning() && tasks.container(task.id)
    if (container) logs?.onChange(this.#forLogs(container), task)
    statuses.add(task.id, status)
    link.statusChanged(task, status)
  }

  /**
   * The log keeper copies a container's log once, when it learns of the exit. So it must not learn of an exit while the node may restart
   * that container: the kept log would lack all lines from after the restart.
   */
  #forLogs(container: ObservedContainer): ObservedContainer {
    const { tasks, isRunning } = this.#options
    const mayGoOn = container.state === 'exited' && isRunning() && tasks.mayRestart(container.taskId)
    return mayGoOn ? { ...container, state: 'running' } : container
  }
}
