// Asks the leader to bring a task's image from another node. A request outlives its session: the next leader is asked again.

import type { WorkerMessage } from '../api/dispatcher.ts'
import { stepAborted } from './executor.ts'

type Send = (message: WorkerMessage) => void

const OLD_LEADER = "the leader's swarmd is too old to bring the image from another node: upgrade it"

export class ImageRequests {
  /** by task */
  readonly #waiting = new Map<string, (problem: string) => void>()
  #leader: { readonly send: Send; readonly suppliesImages: boolean } | undefined

  sessionBegan(send: Send, suppliesImages: boolean): void {
    this.#leader = { send, suppliesImages }
    for (const taskId of [...this.#waiting.keys()]) this.#send(taskId)
  }

  sessionEnded(): void {
    this.#leader = undefined
  }

  answered(taskId: string, problem: string): void {
    this.#waiting.get(taskId)?.(problem)
  }

  /**
   * One call at a time for each task.
   * @returns why the engine still lacks the image; '' if it has it now
   * @throws {CodedError} STEP_ABORTED
   */
  ask(taskId: string, signal: AbortSignal): Promise<string> {
    if (signal.aborted) return Promise.reject(stepAborted())
    return new Promise((resolve, reject) => {
      const abort = (): void => {
        this.#waiting.delete(taskId)
        reject(stepAborted())
      }
      signal.addEventListener('abort', abort, { once: true })
      this.#waiting.set(taskId, (problem) => {
        signal.removeEventListener('abort', abort)
        this.#waiting.delete(taskId)
        resolve(problem)
      })
      this.#send(taskId)
    })
  }

  #send(taskId: string): void {
    if (this.#leader?.suppliesImages) this.#leader.send({ kind: 'image-request', taskId })
    else if (this.#leader) this.answered(taskId, OLD_LEADER)
  }
}
