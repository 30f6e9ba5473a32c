// Finds an action's target object, and the reason why the action is blocked. A command refers to its object by name, and others may remove,
// replace or change that object while a dialog is open.

import type { OverviewService } from '../../api/observe/overview.ts'
import type { PageAction, StartAction } from '../../api/page/actions.ts'
import type { ServiceJson } from '../../api/responses/docker-json.ts'
import { diffSpecs } from '../../api/specs/spec-diff.ts'
import { type Snapshot, serviceNamed, servicesOf } from './snapshot.ts'

export interface Subject {
  readonly noun: 'service' | 'stack' | 'node'
  /** the object's id; undefined if no object has the name that the action uses */
  readonly id: string | undefined
}

export type Specs = Pick<ServiceJson, 'Spec' | 'PreviousSpec'>

export function subjectOf(action: PageAction, snapshot: Snapshot): Subject {
  if ('service' in action) return { noun: 'service', id: serviceNamed(snapshot, action.service)?.ID }
  if ('stack' in action)
    return { noun: 'stack', id: servicesOf(snapshot, action.stack).length > 0 ? action.stack : undefined }
  const node = snapshot.nodes.get(action.node) ?? [...snapshot.nodes.values()].find(({ Name }) => Name === action.node)
  return { noun: 'node', id: node?.ID }
}

/** @returns why the action cannot be done, if its object is not the one for which the dialog was opened */
export function replacedReason(opened: Subject, { noun, id }: Subject): string | undefined {
  if (id === undefined) return `This ${noun} was removed.`
  return id === opened.id ? undefined : `This ${noun} was removed, and another one has its name now.`
}

/** The action that starts the service, if it is stopped. `compose start` cannot name a service outside a stack. */
export function startOf({ Name, Stack, Stopped }: OverviewService): StartAction | undefined {
  return Stopped && Name.startsWith(`${Stack}_`) ? { kind: 'start', stack: Stack, service: Name } : undefined
}

/** Compares specs and not versions, because each step of an update raises the version. */
export function haveSpecsChanged(shown: Specs, now: Specs): boolean {
  return diffSpecs(shown.Spec, now.Spec).length + diffSpecs(shown.PreviousSpec, now.PreviousSpec).length > 0
}
