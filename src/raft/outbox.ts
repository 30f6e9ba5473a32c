// Collects the core's messages and results until the next Ready.

import type { ProposalResult, ReadResult } from './core-types.ts'
import type { Message, RaftId } from './types.ts'

type WithoutEnvelope<M> = M extends Message ? Omit<M, 'from' | 'to' | 'term'> : never
export type MessageBody = WithoutEnvelope<Message>

export class Outbox {
  readonly #from: RaftId
  readonly #currentTerm: () => number
  #messages: Message[] = []
  #messagesAfterPersist: Message[] = []
  #proposals: ProposalResult[] = []
  #reads: ReadResult[] = []

  constructor(from: RaftId, currentTerm: () => number) {
    this.#from = from
    this.#currentTerm = currentTerm
  }

  get empty(): boolean {
    return (
      this.#messages.length === 0 &&
      this.#messagesAfterPersist.length === 0 &&
      this.#proposals.length === 0 &&
      this.#reads.length === 0
    )
  }

  send(to: RaftId, body: MessageBody, term = this.#currentTerm()): void {
    this.#messages.push({ from: this.#from, to, term, ...body })
  }

  /**
   * Sends the message only after the current state is on disk. Votes, vote requests and acknowledgements need this,
   * because they must stay true after a crash.
   */
  sendAfterPersist(to: RaftId, body: MessageBody): void {
    this.#messagesAfterPersist.push({ from: this.#from, to, term: this.#currentTerm(), ...body })
  }

  proposal(result: ProposalResult): void {
    this.#proposals.push(result)
  }

  read(result: ReadResult): void {
    this.#reads.push(result)
  }

  take() {
    const taken = {
      messages: this.#messages,
      messagesAfterPersist: this.#messagesAfterPersist,
      proposals: this.#proposals,
      reads: this.#reads,
    }
    this.#messages = []
    this.#messagesAfterPersist = []
    this.#proposals = []
    this.#reads = []
    return taken
  }
}
