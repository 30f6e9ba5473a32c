// Checks that a task is confined to its stack, because a command that runs in a task has all rights of that task.

import type { SlotSpec } from '../../api/mounts/data-mounts.ts'
import type { StoreView } from '../store/types.ts'
import { serviceViolations } from './rules/service-rules.ts'
import { OUTSIDE_STACKS, stackIn } from './rules/stack-names.ts'
import { forbidden, isLocking, scopeOf } from './rules/violation.ts'

/**
 * Call this before a non-admin runs a command in the task. It checks the task's own spec, which may be older than its service's.
 * @param view the whole store
 * @throws {CodedError} FORBIDDEN if the task reaches its node or another stack
 */
export function requireConfined(view: StoreView, task: SlotSpec): void {
  const spec = { Name: task.serviceName, Labels: task.serviceLabels, TaskTemplate: task.spec }
  const stack = stackIn(spec)
  const violation = stack === undefined ? OUTSIDE_STACKS : serviceViolations(spec, scopeOf(view, stack)).find(isLocking)
  if (!violation) return
  const texts = { subject: `a task of ${task.serviceName}`, consequence: ', so a deployer may not run commands in it' }
  throw forbidden({ kind: 'service', spec }, violation, texts)
}
