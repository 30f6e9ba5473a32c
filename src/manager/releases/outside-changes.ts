// Finds changes made to a stack without a release, such as by `docker stack deploy` or `service update`, and records them as a release.

import { LIMITS } from '../../api/limits.ts'
import type { Release, Service } from '../../api/objects.ts'
import type { ReleaseStep } from '../../api/releases/records.ts'
import { type Difference, differenceOf } from '../../api/revisions/difference.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { hasRolledBackItself, hasYetToCreate, lastingRevisions, lastingServices } from './history.ts'
import type { Draft } from './new-release.ts'

/** The kind of change for each changed service, by service name. */
export type OutsideChanges = ReadonlyMap<string, Exclude<Difference, 'none'> | 'create' | 'remove'>

/**
 * The changes made since the stack's newest release. undefined if there is nothing to record: that release matches all services or is still
 * running, or the stack has no services or too many.
 */
export function outsideChanges(view: StoreView, stack: string): OutsideChanges | undefined {
  const newest = view.releasesOf(stack).at(-1)
  if (newest?.state === 'running') return undefined
  const services = lastingServices(view, stack)
  if (services.size === 0 || services.size > LIMITS.releaseServices) return undefined
  if (!newest) return new Map()
  const changes = changesSince(view, newest, services)
  return changes.size > 0 || newest.state === 'overtaken' ? changes : undefined
}

/** Builds the release that records the outside changes. All its steps are already applied. */
export function recordOf(view: StoreView, stack: string, changes: OutsideChanges, id: string): Draft {
  const services = lastingServices(view, stack)
  const names = [...new Set([...services.keys(), ...changes.keys()])].sort(compareText)
  const steps = names.map((service): ReleaseStep => {
    const change = changes.get(service)
    const action = change === 'scale' || change === 'other' ? 'update' : (change ?? 'keep')
    return { service, action, state: action === 'remove' ? 'done' : 'applied' }
  })
  const isScale = changes.size > 0 && [...changes.values()].every((change) => change === 'scale')
  const cause = view.releasesOf(stack).length === 0 ? 'found' : isScale ? 'scale' : 'change'
  return { id, stack, cause, user: lastUser(view, stack), steps, contents: [...services.values()] }
}

function changesSince(view: StoreView, release: Release, services: ReadonlyMap<string, Service>): OutsideChanges {
  const revisions = lastingRevisions(view, release)
  const steps = new Map(release.steps.map((step) => [step.service, step]))
  const isOpen = (name: string): boolean => ['waiting', 'failed'].includes(steps.get(name)?.state ?? '')
  const changes = new Map<string, Exclude<Difference, 'none'> | 'create' | 'remove'>()
  for (const [name, service] of services) {
    // If the release has not completed this service's step and nobody has changed the service since, a difference is not an outside change.
    const isUntouched = service.specVersion <= release.baseIndex
    if (isOpen(name) && (isUntouched || hasRolledBackItself(service))) continue
    const revision = revisions.get(name)
    const change = revision ? differenceOf(service, revision) : 'create'
    if (change !== 'none') changes.set(name, change)
  }
  for (const name of revisions.keys()) {
    const step = steps.get(name)
    if (!services.has(name) && !(step && hasYetToCreate(step))) changes.set(name, 'remove')
  }
  return changes
}

function lastUser(view: StoreView, stack: string): string {
  const mention = `"Stack":${JSON.stringify(stack)},"Change":`
  const record = wholeView(view)
    .list('audit')
    .findLast(({ json }) => json.includes(mention) && json.includes('{"Kind":"service"'))
  return record?.user ?? ''
}
