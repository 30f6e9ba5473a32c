import type { MovedIn } from '../../../api/rbac/moved-in.ts'
import type { NodeJson } from '../../../api/responses/docker-json.ts'
import type { Context } from '../../command.ts'
import type { Flags } from '../../line/flags.ts'
import type { CopiedData } from './copied-data.ts'
import type { DataChange } from './data-switches.ts'
import type { FoundProject } from './find-project.ts'
import type { Installation } from './installation.ts'

/** All that the plans for a project's data start from. */
export interface DataSite {
  readonly context: Context
  readonly flags: Flags
  readonly project: FoundProject
  readonly change: DataChange
  readonly installation: Installation
  readonly movedIn: MovedIn
  readonly nodes: readonly NodeJson[]
  /** whether the user is an admin of a cluster that can compare and remember data */
  readonly mayLook: boolean
  /** undefined if the stack is no copy */
  readonly copied?: CopiedData | undefined
}
