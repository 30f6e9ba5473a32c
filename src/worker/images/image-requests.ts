// Asks the leader to get a task's image from another node. Open requests are sent again in each new session.

import { LEVELS } from '../../api/feature-levels.ts'
import type { ImageRequest, WorkerMessage } from '../../api/messages/dispatcher.ts'
import { stepAborted } from '../executor.ts'

type Send = (message: WorkerMessage) => void

const OLD_LEADER = "the leader's swarmd is too old to bring the image from another node: upgrade it"

export class ImageRequests {
  /** the unanswered requests, by task id */
  readonly #waiting = new Map<string, { readonly request: ImageRequest; readonly answer: (problem: string) => void }>()
  #leader: { readonly send: Send; readonly featureLevel: number } | undefined

  sessionBegan(send: Send, featureLevel: number): void {
    this.#leader = { send, featureLevel }
    for (const { request } of [...this.#waiting.values()]) this.#send(request)
  }

  sessionEnded(): void {
    this.#leader = undefined
  }

  answered(taskId: string, problem: string): void {
    this.#waiting.get(taskId)?.answer(problem)
  }

  /**
   * Asks the leader for the image, and waits for its answer. Calls for the same task must not overlap.
   * @returns why the engine still lacks the image; '' if the engine has it now
   * @throws {CodedError} STEP_ABORTED
   */
  ask(request: ImageRequest, signal: AbortSignal): Promise<string> {
    const { taskId } = request
    if (signal.aborted) return Promise.reject(stepAborted())
    return new Promise((resolve, reject) => {
      const abort = (): void => {
        this.#waiting.delete(taskId)
        reject(stepAborted())
      }
      signal.addEventListener('abort', abort, { once: true })
      const answer = (problem: string): void => {
        signal.removeEventListener('abort', abort)
        this.#waiting.delete(taskId)
        resolve(problem)
      }
      this.#waiting.set(taskId, { request, answer })
      this.#send(request)
    })
  }

  /**
   * Sends the request to the leader. A leader with a feature level below LEVELS.safeUpdates ignores `isRegistryDown`, and so refuses the
   * request if a registry that is down is its only reason.
   */
  #send(request: ImageRequest): void {
    if (!this.#leader) return
    if (this.#leader.featureLevel >= LEVELS.builtImages) this.#leader.send({ kind: 'image-request', ...request })
    else this.answered(request.taskId, OLD_LEADER)
  }
}
