// Creates, relabels, removes and lists secrets and configs, which differ only in their limits.

import type { Config, ObjectsByKind, Secret } from '../../api/objects.ts'
import type { ConfigSpec, SecretSpec } from '../../api/spec.ts'
import { outlivesStack, STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { validateConfigSpec, validateSecretSpec } from '../../api/validation/object-checks.ts'
import { invalidArgument, managerRefusal } from '../../api/validation/refusal.ts'
import { validateLabelSize } from '../../api/validation/sizes.ts'
import { formatTime } from '../../lib/time/clock.ts'
import { checkCopyPayload } from '../specs/copy-payloads.ts'
import { requireUnused } from '../specs/in-use.ts'
import { checkCreatedPayload } from '../specs/route-contents.ts'
import { find } from '../store/lookup.ts'
import { outOfSequence, proposeCurrent } from '../store/propose-current.ts'
import type { StoreView } from '../store/types.ts'
import { type ControlContext, proposeRemoval } from './context.ts'
import { beginsWithOne, type Filters, hasLabels } from './filters.ts'

type Kind = 'secret' | 'config'
type Check = (view: StoreView, object: Secret | Config) => void

/** @param check may refuse the object */
export function createSecret(
  context: ControlContext,
  spec: SecretSpec,
  check: Check = checkCreatedPayload,
): Promise<string> {
  validateSecretSpec(spec)
  return create(context, 'secret', spec.Name ?? '', (base) => ({ kind: 'secret', ...base, spec }), check)
}

export function createConfig(
  context: ControlContext,
  spec: ConfigSpec,
  check: Check = checkCreatedPayload,
): Promise<string> {
  validateConfigSpec(spec)
  return create(context, 'config', spec.Name ?? '', (base) => ({ kind: 'config', ...base, spec }), check)
}

async function create(
  context: ControlContext,
  kind: Kind,
  name: string,
  make: (base: Pick<Secret, 'id' | 'meta'>) => Secret | Config,
  check: Check,
): Promise<string> {
  const now = formatTime(context.clock.wallMs())
  const object = make({ id: context.objectId, meta: { version: 0, createdAt: now, updatedAt: now } })
  await proposeCurrent(context, (view) => {
    if (view.get(kind, object.id) !== undefined) return undefined
    if (view.byName(kind, name) !== undefined) throw managerRefusal('ALREADY_EXISTS', `${kind} ${name} already exists`)
    check(view, object)
    checkCopyPayload(view, object)
    return [{ kind: 'create', object }]
  })
  return object.id
}

/** Only labels may change: the name must stay the same, and the data must be the same or absent. */
export async function updateLabels(
  context: ControlContext,
  kind: Kind,
  input: string,
  version: number,
  spec: SecretSpec | ConfigSpec,
): Promise<void> {
  await proposeCurrent(context, (view) => {
    const current: Secret | Config = find(view, kind, input)
    if (spec.Name !== current.spec.Name || (spec.Data !== undefined && spec.Data !== current.spec.Data)) {
      throw invalidArgument('only updates to Labels are allowed')
    }
    validateLabelSize(spec.Labels, current.spec.Labels)
    if (version !== current.meta.version) throw outOfSequence()
    const object = { ...current, spec: { ...current.spec, Labels: spec.Labels ?? {} } }
    checkCopyPayload(view, object, current)
    return [{ kind: 'update', object, expectedVersion: version }]
  })
}

export async function removeUnused(context: ControlContext, kind: Kind, input: string): Promise<void> {
  await proposeRemoval(context, kind, input, (object: Secret | Config, view) => {
    requireUnused(view, object)
    return [{ kind: 'remove', objectKind: kind, id: object.id }]
  })
}

export const SECRET_FILTERS = ['names', 'name', 'id', 'label']
export const CONFIG_FILTERS = ['name', 'id', 'label']

/**
 * Lists the objects that match all label filters, and at least one of `names` (full name), `name` (name prefix) and `id`. The objects of a
 * stack do not include its external ones, because every client removes a stack by deleting what this filter finds.
 */
export function listSecretsOrConfigs<K extends Kind>(
  view: StoreView,
  kind: K,
  filters: Filters,
): readonly ObjectsByKind[K][] {
  const identityFilters = ['names', 'name', 'id'].filter((name) => filters.has(name))
  const isOfStack = (filters.get('label') ?? []).some((label) => label.startsWith(`${STACK_LABEL}=`))
  return view.list(kind).filter((object) => {
    if (isOfStack && outlivesStack(object.spec.Labels)) return false
    const name = object.spec.Name ?? ''
    const meant =
      identityFilters.length === 0 ||
      (filters.get('names') ?? []).includes(name) ||
      (filters.has('name') && beginsWithOne(filters, 'name', name)) ||
      (filters.has('id') && beginsWithOne(filters, 'id', object.id))
    return meant && hasLabels(filters, 'label', object.spec.Labels)
  })
}
