// `swarmctl why`: explains what the control loops decided and what they wait for. It reads only the store and calls the
// loops' own pure functions, so any manager can answer, also about the decisions of earlier leaders.

import type { WhyJson } from '../../../api/why.ts'
import { newestEvents, type WhyOptions } from '../../diagnosis/why-history.ts'
import { awaitsNode } from '../../diagnosis/why-placement.ts'
import { whyTask } from '../../diagnosis/why-task.ts'
import { veiledAnswer } from '../../people/scoped-view.ts'
import type { ClusterMap } from '../../placement/cluster-map.ts'
import type { StoreView } from '../../store/types.ts'
import { changeEvents } from './why-changes.ts'
import { whyNode } from './why-node.ts'
import { whyService } from './why-service.ts'
import type { WhySubject } from './why-subject.ts'

/** Whether the answer needs a map of all nodes, which takes a while to build in a large cluster. */
export function needsMap(view: StoreView, subject: WhySubject): boolean {
  if (subject.kind === 'task') return awaitsNode(subject)
  return subject.kind === 'service' && view.tasksOfService(subject.id).some(awaitsNode)
}

/** @param map of all nodes in the whole store, if `needsMap` returns true */
export function why(view: StoreView, subject: WhySubject, map: ClusterMap | undefined, options: WhyOptions): WhyJson {
  const answer = explanation(view, subject, map, options)
  const events = [...changeEvents(view, subject, options.limit), ...answer.History]
  return veiledAnswer(view, { ...answer, History: newestEvents(events, options.limit) })
}

function explanation(view: StoreView, subject: WhySubject, map: ClusterMap | undefined, options: WhyOptions): WhyJson {
  switch (subject.kind) {
    case 'task':
      return whyTask(view, subject, map, options)
    case 'service':
      return whyService(view, subject, map, options)
    case 'node':
      return whyNode(view, subject, options)
  }
}
