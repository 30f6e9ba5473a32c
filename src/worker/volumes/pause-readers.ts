// Decides when containers can be unpaused: as soon as each volume has been read, even if not all data has been sent.

import { CodedError } from '../../lib/errors.ts'

export class PauseReaders {
  readonly finished: Promise<void>
  /** ids of the volumes that have not been read yet */
  readonly #unread: Set<string>
  #finish: () => void = () => {}
  #reading = 0

  constructor(volumeIds: readonly string[]) {
    this.#unread = new Set(volumeIds)
    this.finished = new Promise((resolve) => {
      this.#finish = resolve
    })
  }

  /**
   * Call this before reading a volume, and call the returned function once when the volume has been read. If reading fails, `finished`
   * never resolves, and the leader has to end the pause.
   * @throws {CodedError} WRITERS_CHANGED if the pause is already over, because a late command of a former leader has read the volume
   */
  begin(volumeId: string): () => void {
    if (this.#isOver()) throw new CodedError('WRITERS_CHANGED', 'the pause has ended before the copy began')
    this.#reading++
    return () => {
      this.#reading--
      this.#unread.delete(volumeId)
      if (this.#isOver()) this.#finish()
    }
  }

  #isOver(): boolean {
    return this.#unread.size === 0 && this.#reading === 0
  }
}
