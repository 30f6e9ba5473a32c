// Begins and ends the worker's sessions: says `hello`, tells each part that sends to the leader when it has a session and when it has lost
// it, and keeps the leader's copy of the node's description up to date.

import type { Holdings } from '../api/messages/resumption.ts'
import type { Scope } from '../lib/async/scope.ts'
import type { Log } from '../lib/log.ts'
import type { AssignmentReceiver } from './assignments/assignment-receiver.ts'
import type { AssignmentSet } from './assignments/assignment-set.ts'
import type { ImagePrefetcher } from './images/image-prefetcher.ts'
import type { ImageRequests } from './images/image-requests.ts'
import type { Attachments } from './network/attachments.ts'
import type { DataPlaneReporter } from './network/data-plane-reporter.ts'
import type { ManagerPicker } from './session/manager-picker.ts'
import type { AgentMessage, SessionOptions, Welcome } from './session/session.ts'
import type { ManagerSession, SessionKeeper, SessionListener } from './session/session-keeper.ts'
import type { StatusSender } from './session/status-sender.ts'
import type { PlannedStop } from './shutdown/planned-stop.ts'
import type { ResumeRecords } from './storage/resume-records.ts'
import type { StorageWriter } from './storage/storage-writer.ts'
import type { NodeDescriber } from './tasks/node-describer.ts'
import type { TaskManager } from './tasks/task-manager.ts'

export interface SessionLifecycleOptions {
  readonly sessions: Pick<SessionKeeper, 'run' | 'current'>
  readonly onMessage: (message: AgentMessage, from: ManagerSession) => void
  /** the id of the last session before this process started; empty if there was none */
  readonly storedSessionId: string
  readonly node: Pick<ReturnType<SessionOptions['hello']>, 'address' | 'dataPathAddress' | 'featureLevel'>
  readonly privateRanges: (() => Promise<readonly string[]>) | undefined
  readonly describer: Pick<NodeDescriber, 'first' | 'follow' | 'description'>
  readonly assignments: Pick<AssignmentSet, 'hasFencedTask'>
  readonly receiver: Pick<AssignmentReceiver, 'beginSession'>
  readonly tasks: Pick<TaskManager, 'pokeAll' | 'sessionBegan' | 'sessionEnded'>
  readonly statuses: Pick<StatusSender, 'flushAll' | 'sessionBegan' | 'sessionEnded'>
  readonly attachments: Pick<Attachments, 'sessionBegan' | 'sessionEnded'>
  readonly images: Pick<ImageRequests, 'sessionBegan' | 'sessionEnded'>
  readonly stop: Pick<PlannedStop, 'sessionBegan'>
  readonly resumeRecords: Pick<ResumeRecords, 'sessionBegan' | 'setSources'>
  readonly prefetcher: Pick<ImagePrefetcher, 'set'>
  /** Waits briefly for the data plane's report. A restored leader must learn from `hello` that this node encrypts. */
  readonly firstReport: (signal: AbortSignal) => Promise<unknown>
  readonly reporter: Pick<DataPlaneReporter, 'takeForHello' | 'flush'>
  readonly picker: Pick<ManagerPicker, 'connected' | 'update' | 'managers'>
  readonly writer: Pick<StorageWriter, 'add'>
  readonly log: Log
}

export class SessionLifecycle {
  readonly #options: SessionLifecycleOptions
  #privateRanges: readonly string[] | undefined
  #previousSessionId: string
  /**
   * True if the node's description changed while there was no session. The description is then sent after the next `welcome`, because that
   * session's `hello` may have been sent before the change.
   */
  #hasUnsentDescription = false

  constructor(options: SessionLifecycleOptions) {
    this.#options = options
    this.#previousSessionId = options.storedSessionId
  }

  /**
   * Waits for the node's first description, which `hello` needs, and then keeps a session until `signal` aborts.
   * @param scope runs the loop that reads the description again
   */
  async run(scope: Scope, signal: AbortSignal): Promise<void> {
    const { sessions, describer, receiver, tasks, statuses, attachments, images, prefetcher, onMessage } = this.#options
    await describer.first(signal)
    tasks.pokeAll()
    if (this.#options.privateRanges) this.#privateRanges = await this.#options.privateRanges()
    if (this.#previousSessionId !== '') await this.#options.firstReport(signal)
    scope.spawn('describe', (inner) => describer.follow(inner))
    await sessions.run(
      {
        onConnected: () => this.#hello(receiver.beginSession()),
        onWelcome: (welcome, from) => this.#onWelcome(welcome, from),
        onMessage,
        onStopping: () => statuses.flushAll(),
        onEnded: () => {
          attachments.sessionEnded()
          images.sessionEnded()
          prefetcher.set([])
          statuses.sessionEnded()
          tasks.sessionEnded()
        },
      },
      signal,
    )
  }

  /** Call this when the node's description has changed. */
  sendDescription(session = this.#options.sessions.current?.session): void {
    const { describer, resumeRecords } = this.#options
    this.#hasUnsentDescription = session === undefined
    if (session) resumeRecords.setSources(describer.description?.BindSources)
    session?.send({ kind: 'describe', description: describer.description ?? {} })
  }

  #hello(holdings: Holdings): ReturnType<SessionListener['onConnected']> {
    const { node, reporter, describer, assignments } = this.#options
    const { address, dataPathAddress, featureLevel } = node
    const dataPath = reporter.takeForHello()
    return {
      kind: 'hello',
      description: describer.description ?? {},
      address,
      dataPathAddress,
      ...(this.#privateRanges && { privateRanges: this.#privateRanges }),
      previousSessionId: this.#previousSessionId,
      featureLevel,
      ...(dataPath && { dataPath }),
      awaitsWithdrawals: true,
      takesRows: true,
      holdings,
      mayWait: holdings.digests.length > 0 && !assignments.hasFencedTask(),
    }
  }

  #onWelcome(welcome: Welcome, { session, manager, via }: ManagerSession): void {
    const { tasks, stop, attachments, images, statuses, reporter } = this.#options
    const { picker, writer, resumeRecords, describer } = this.#options
    tasks.sessionBegan()
    stop.sessionBegan(welcome, session)
    attachments.sessionBegan((message) => session.send(message))
    images.sessionBegan((message) => session.send(message))
    this.#previousSessionId = welcome.sessionId
    picker.connected(welcome.nodes, welcome.heartbeatMs)
    picker.update(welcome.managers)
    writer.add([
      { kind: 'session', sessionId: welcome.sessionId },
      { kind: 'managers', managers: picker.managers },
    ])
    this.#options.log.info(
      { manager: manager.address, ...(via && { via: via.address }), sessionId: welcome.sessionId },
      'session established',
    )
    resumeRecords.sessionBegan(describer.description?.BindSources)
    reporter.flush()
    if (this.#hasUnsentDescription) this.sendDescription(session)
    statuses.sessionBegan((message) => session.send(message))
  }
}
