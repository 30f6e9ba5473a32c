// What clients read about a copy of a stack.

import type { TransferJson } from '../volumes/json.ts'
import type { StackCopy } from './stack-copy.ts'

/** The answer of `GET /swarmd/stacks/{id}/copy`. */
export interface StackCopyJson {
  /** absent if the stack is no copy */
  readonly Copy?: StackCopy
  /** While the fill runs: its volumes, each with what it does now or waits for. */
  readonly Progress?: readonly FillProgress[]
}

export interface FillProgress {
  /** as `DataPair.To` */
  readonly Name: string
  readonly Text: string
  readonly Transfer?: TransferJson | undefined
}
