// Notes in the stack's record that a route reads the project's secret or config, although another object has the name in its label.
// `down` removes the project's, and the next `up` would otherwise give the route the other one. The controller's keys are the names of stacks.

import { isDeepStrictEqual } from 'node:util'
import { hasFeature } from '../../api/feature-levels.ts'
import { namesInLabels } from '../../api/http/route-uses.ts'
import { LIMITS } from '../../api/limits.ts'
import type { Service } from '../../api/objects.ts'
import { isOfProject } from '../../api/projects/container-names.ts'
import type { PassedOver } from '../../api/rbac/moved-in.ts'
import { isHandMade, STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { versionsOf } from '../http/route-objects.ts'
import { type Controller, type Decision, NOTHING, type ReconcileContext } from '../loop/controller.ts'
import type { StoreEvent, StoreView } from '../store/types.ts'
import { storingMovedIn } from '../volumes/records/compose-folder-edits.ts'

const KINDS = ['secret', 'config'] as const

export class PassedOverKeeper implements Controller {
  readonly name = 'passed-over keeper'

  start(view: StoreView): Iterable<string> {
    return allKeys(view)
  }

  affected({ objectKind, old, new: next }: StoreEvent, view: StoreView): Iterable<string> {
    if (next?.kind === 'service') return keysOf(view, next)
    const isRaised = old?.kind === 'cluster' && next?.kind === 'cluster' && old.featureLevel !== next.featureLevel
    return isRaised || objectKind === 'secret' || objectKind === 'config' ? allKeys(view) : []
  }

  reconcile(view: StoreView, stack: string, { nowMs, random }: ReconcileContext): Decision {
    if (!hasFeature(view.cluster(), 'movedIn')) return NOTHING
    const before = recorded(view, stack)
    const removed = before.filter(
      ({ Service, ID }) => !view.byName('service', Service) && KINDS.some((kind) => view.get(kind, ID)),
    )
    const present = view
      .servicesOfStack(stack)
      .flatMap((service) => passedOverBy(view, service))
      .sort((a, b) => compareText(a.Service, b.Service))
    const PassedOver = [...removed.slice(-LIMITS.rememberedPassedOver), ...present]
    if (isDeepStrictEqual(PassedOver, before)) return NOTHING
    return { transactions: [storingMovedIn(view, stack, { PassedOver }, random.id(), nowMs)] }
  }
}

function passedOverBy(view: StoreView, { spec }: Service): readonly PassedOver[] {
  if (!isOfProject(spec)) return []
  return KINDS.flatMap((kind) =>
    namesInLabels('', spec.Labels, kind).flatMap((name) => {
      const other = view.byName(kind, name)
      if (!other || !isHandMade(other.spec.Labels)) return []
      const versions = versionsOf(view, spec, kind, name)
      // A later version of the other object itself also reaches routes outside the stack, so it must not return after `down`.
      return versions.includes(other) || isHandMade(versions[0]?.spec.Labels)
        ? []
        : { Service: spec.Name ?? '', ID: other.id }
    }),
  )
}

function recorded(view: StoreView, stack: string): readonly PassedOver[] {
  return view.byName('stack', stack)?.movedIn?.PassedOver ?? []
}

function keysOf(view: StoreView, { spec: { Labels } }: Service): readonly string[] {
  const stack = Labels?.[STACK_LABEL]
  if (stack === undefined) return []
  const namesObject = KINDS.some((kind) => namesInLabels('', Labels, kind).length > 0)
  return namesObject || recorded(view, stack).length > 0 ? [stack] : []
}

function allKeys(view: StoreView): ReadonlySet<string> {
  const remembering = view.list('stack').flatMap(({ name, movedIn }) => (movedIn?.PassedOver?.length ? name : []))
  return new Set([...remembering, ...view.httpBackends().flatMap((service) => keysOf(view, service))])
}
