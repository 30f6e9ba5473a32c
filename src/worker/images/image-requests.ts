// Asks the leader to get a task's image from another node. Open requests are sent again in each new session.

import type { ImageRequest, WorkerMessage } from '../../api/messages/dispatcher.ts'
import { stepAborted } from '../executor.ts'

type Send = (message: WorkerMessage) => void

export class ImageRequests {
  /** the unanswered requests, by task id */
  readonly #waiting = new Map<string, { readonly request: ImageRequest; readonly answer: (problem: string) => void }>()
  #send: Send | undefined

  sessionBegan(send: Send): void {
    this.#send = send
    for (const { request } of [...this.#waiting.values()]) send({ kind: 'image-request', ...request })
  }

  sessionEnded(): void {
    this.#send = undefined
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
      this.#send?.({ kind: 'image-request', ...request })
    })
  }
}
