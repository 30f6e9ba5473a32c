// Copies the label that names the node of a project's ports into the stack's record. Otherwise the label would end with its service, and the
// next `up` would open the ports on every node. The controller's keys are the names of stacks.

import { isDeepStrictEqual } from 'node:util'
import { LIMITS } from '../../api/limits.ts'
import { listOfPlaces, PUBLISH_ON_LABEL, placeOfPort, portEntryName } from '../../api/networks/publish-on.ts'
import type { StoreObject } from '../../api/objects.ts'
import { isOfProject } from '../../api/projects/container-names.ts'
import { isRunService } from '../../api/projects/run-service.ts'
import type { PublishOn } from '../../api/rbac/moved-in.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { storingMovedIn } from '../volumes/records/compose-folder-edits.ts'

export class PublishOnKeeper implements Controller {
  readonly name = 'publish-on keeper';

  *start(view: StoreView): Iterable<string | undefined> {
    for (const service of view.list('service')) yield keysOf(view, service)[0]
  }

  affected({ new: next }: StoreEvent, view: StoreView): Iterable<string> {
    return keysOf(view, next)
  }

  reconcile(view: StoreView, stack: string, { nowMs, random }: ReconcileContext): Decision {
    const before = view.byName('stack', stack)?.movedIn?.PublishOn ?? []
    const specs = view.servicesOfStack(stack).map(({ spec }) => spec)
    const ofProject = specs.filter((spec) => isOfProject(spec) && !isRunService(spec))
    const removed = withoutPortsOf(
      ofProject,
      before.filter(({ Service }) => !specs.some(({ Name }) => Name === Service)),
    )
    const present = ofProject
      .flatMap(({ Name: Service = '', Labels, EndpointSpec }) => {
        const Value = listOfPlaces(EndpointSpec?.Ports ?? [], (port) => placeOfPort(Labels, port))
        return Value ? { Service, Value } : []
      })
      .sort((a, b) => compareText(a.Service, b.Service))
    const PublishOn = [...removed.slice(-LIMITS.rememberedPublishOn), ...present]
    if (isDeepStrictEqual(PublishOn, before)) return NOTHING
    return { transactions: [storingMovedIn(view, stack, { PublishOn }, random.id(), nowMs)] }
  }
}

/** A service that has taken a number over decides about its place from then on. */
function withoutPortsOf(specs: readonly ServiceSpec[], removed: readonly PublishOn[]): readonly PublishOn[] {
  const numbered = specs.flatMap(({ EndpointSpec }) => EndpointSpec?.Ports ?? []).filter((port) => port.PublishedPort)
  const taken = new Set(numbered.map(portEntryName))
  return removed.flatMap(({ Service, Value }) => {
    const entries = Value.split(',').filter((entry) => !taken.has(entry.split('=')[0]!))
    return entries.length > 0 ? { Service, Value: entries.join() } : []
  })
}

function keysOf(view: StoreView, object: StoreObject | undefined): readonly string[] {
  const labels = object?.kind === 'service' ? object.spec.Labels : undefined
  const stack = labels?.[STACK_LABEL]
  if (stack === undefined) return []
  return labels?.[PUBLISH_ON_LABEL] || view.byName('stack', stack)?.movedIn?.PublishOn?.length ? [stack] : []
}
