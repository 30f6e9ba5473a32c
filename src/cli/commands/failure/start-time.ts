// Tells a waiting user how long a new task may take to pass its health check or to listen, and how to shorten that. Pure.

import { hasTimeOfUp } from '../../../api/projects/has-time-of-up.ts'
import { progressDeadlineMs } from '../../../api/services/service-labels.ts'
import { SERVICE } from '../../../api/settings/services.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { ServiceState } from './service-state.ts'

/** undefined unless the command waits for such a task. */
export function startTimeText({ service: { Spec, UpdateWaitsUntil }, tasks }: ServiceState): string | undefined {
  const [ofCheck] = tasks.flatMap(({ Status }) => Status.FirstStartUntil ?? []).sort()
  const until = ofCheck ?? UpdateWaitsUntil
  if (!until) return undefined
  const [goal, { label }] = ofCheck ? ['pass its check', SERVICE.firstStart] : ['listen', SERVICE.progressDeadline]
  const takesFlag = hasTimeOfUp(Spec) && (ofCheck || progressDeadlineMs(Spec.Labels) === undefined)
  const remedy = takesFlag ? 'run the same `up` with a shorter --first-start' : `give it a shorter ${label}`
  const time = printable(until).replace(/\.\d+Z$/, 'Z')
  return `${Spec.Name} may be starting or migrating data, so it has at most until ${time} to ${goal}. To shorten this wait, ${remedy}.`
}
