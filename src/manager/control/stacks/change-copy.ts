// Promotes a copy (api/rbac/stack-copy.ts) to an ordinary stack, or changes what its tasks may reach.

import { ADMIN, sees } from '../../../api/rbac/rights.ts'
import type { CopyUpdateRequest, StackCopy } from '../../../api/rbac/stack-copy.ts'
import { CodedError } from '../../../lib/errors.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { withState } from '../../cron/settle-due-times.ts'
import { forbidden } from '../../rbac/rights-of.ts'
import { requireClosable } from '../../specs/copy-network-checks.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { storingCopy } from '../../store/stack-record.ts'
import { updateTo } from '../../store/types.ts'
import { copyOf } from '../../tasks/stack-copies.ts'
import type { ControlContext } from '../context.ts'

/** The runs that were due while the stack was a copy are not made up for. @throws {CodedError} CONFLICT, FORBIDDEN */
export async function promoteCopy(context: ControlContext, stack: string): Promise<void> {
  await proposeCurrent(context, (view) => {
    const { Fill, Source } = requireSource(context, stack)
    if (Fill.State === 'running')
      throw new CodedError(
        'CONFLICT',
        `${stack} is still getting the data of ${Source}: promote it when that has ended`,
      )
    if (!Fill.HasData)
      throw new CodedError('CONFLICT', `${stack} lacks the data of ${Source}: deploy it with --data-from again first`)
    const nowMs = context.clock.wallMs()
    const jobs = view
      .servicesOfStack(stack)
      .flatMap((job) => (job.schedule ? withState(job, { settledMs: Math.max(job.schedule.settledMs, nowMs) }) : []))
    return [...storingCopy(view, stack, undefined, context.objectId, nowMs), ...jobs.map((job) => updateTo(job))]
  })
}

/** @throws {CodedError} CONFLICT, FORBIDDEN */
export async function updateCopy(context: ControlContext, stack: string, request: CopyUpdateRequest): Promise<void> {
  await proposeCurrent(context, (view) => {
    const copy = requireSource(context, stack)
    const { AllowsOutside = copy.AllowsOutside } = request
    if (AllowsOutside === copy.AllowsOutside) return undefined
    if (!AllowsOutside) requireClosable(view, stack)
    return storingCopy(view, stack, { ...copy, AllowsOutside }, context.objectId, context.clock.wallMs())
  })
}

/** @throws {CodedError} FORBIDDEN unless it is one of the caller's stacks; CONFLICT if it is no copy */
export function requireCopy({ view, rights = ADMIN }: ControlContext, stack: string): StackCopy {
  if (!sees(rights, stack)) throw forbidden('stack', printable(`the stack ${stack} is not one of yours`))
  const copy = copyOf(view, stack)
  if (copy) return copy
  throw new CodedError('CONFLICT', printable(`${stack} is no copy: only a stack that --data-from has created is one`))
}

function requireSource(context: ControlContext, stack: string): StackCopy {
  const copy = requireCopy(context, stack)
  if (sees(context.rights ?? ADMIN, copy.Source)) return copy
  throw forbidden('stack', `${stack} has the data of the stack ${copy.Source}, which is not one of yours`)
}
