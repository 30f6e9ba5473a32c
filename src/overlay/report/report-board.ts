// Keeps the last report on this node's data plane, and lets callers wait for the next one.

import type { DataPlaneReport } from '../../api/data-plane.ts'

export interface Posted {
  /** A counter that rises with each change of the report. */
  readonly serial: number
  readonly report: DataPlaneReport
}

export class ReportBoard {
  #posted: Posted
  #text = ''
  readonly #waiting = new Set<() => void>()

  constructor(first: DataPlaneReport) {
    this.#posted = { serial: 0, report: first }
  }

  get posted(): Posted {
    return this.#posted
  }

  /** Stores a new report, and wakes the callers that wait for one. A report that equals the last one is ignored. */
  post(report: DataPlaneReport): void {
    const text = JSON.stringify(report)
    if (text === this.#text) return
    this.#text = text
    this.#posted = { serial: this.#posted.serial + 1, report }
    for (const done of [...this.#waiting]) done()
  }

  /** Resolves when the current report's serial number differs from `serial`, or when the signal aborts. */
  async changedSince(serial: number, signal: AbortSignal): Promise<void> {
    if (serial !== this.#posted.serial || signal.aborted) return
    await new Promise<void>((resolve) => {
      const done = (): void => {
        this.#waiting.delete(done)
        signal.removeEventListener('abort', done)
        resolve()
      }
      this.#waiting.add(done)
      signal.addEventListener('abort', done, { once: true })
    })
  }
}
