// The failures of actions whose dialog was closed. They are kept here and not in the page, because its tab may be closed or reloaded.

import { LIMITS } from '../../api/limits.ts'
import { argumentsOf } from '../../api/page/actions.ts'
import type { UnseenFailure } from '../../api/page/protocol.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { PROGRAM } from '../line/program.ts'

export class UnseenFailures {
  readonly #print: (text: string) => void
  #list: readonly UnseenFailure[] = []
  #lastId = 0

  /** @param print writes to the terminal, for a user who does not open the page again */
  constructor(print: (text: string) => void) {
    this.#print = print
  }

  get list(): readonly UnseenFailure[] {
    return this.#list
  }

  add({ action, ...rest }: Omit<UnseenFailure, 'id'>): void {
    const failure = { ...rest, id: ++this.#lastId, action: 'file' in action ? { ...action, file: '' } : action }
    this.#list = [...this.#list, failure].slice(-LIMITS.pageActions)
    const command = printable(shellText([PROGRAM, ...argumentsOf(action)]))
    const verdict = rest.isInterrupted ? 'was interrupted, so its result is unknown' : 'has failed'
    const lines = rest.output.match(/[^\r\n]+/g) ?? []
    this.#print(`The page's action ${verdict}: ${command}\n${lines.map((line) => `  ${printable(line)}\n`).join('')}`)
  }

  dismiss(id: number): void {
    this.#list = this.#list.filter((failure) => failure.id !== id)
  }
}
