// Says why a task that has started gets no traffic, or gets it although it may not serve.

import { listenWarning, portsText } from '../../../api/listening.ts'
import type { Task } from '../../../api/objects.ts'
import { causeLine } from '../../../api/observe/task-cause.ts'
import { slotName } from '../../diagnosis/why-history.ts'
import type { StoreView } from '../../store/types.ts'
import { isLive } from '../../tasks/slots.ts'

export function whyTraffic(view: StoreView, tasks: readonly Task[]): readonly string[] {
  return tasks.filter(isLive).flatMap((task) => {
    const text = trafficText(task)
    return text === '' ? [] : [`${slotName(view, task)} is ${text}`]
  })
}

function trafficText({ status, awaitedPorts = [] }: Task): string {
  const { state, isNotReady, cause } = status
  if (isNotReady)
    return `not ready, and gets no traffic: ${causeLine(cause, 'with-output') || 'its health check fails'}`
  if (state === 'starting' && !cause && awaitedPorts.length > 0)
    return `starting, and gets traffic when it is healthy or, without a health check, listens on ${portsText(awaitedPorts)}`
  return listenWarning(status)
}
