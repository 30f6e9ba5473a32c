// What clients read about a copy of a stack.

import type { StackCopy } from '../rbac/stack-copy.ts'
import type { TransferJson } from './json.ts'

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
