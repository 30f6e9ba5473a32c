// Marks a stack as a copy, and begins to fill it with its source's data. The request only writes records; a restore does the rest
// (manager/volumes/restores/), and the copy's releases wait for it (manager/releases/data-wait.ts).

import { LEVELS, requireLevel } from '../../../api/feature-levels.ts'
import { LIMITS } from '../../../api/limits.ts'
import { ADMIN, type Rights, sees } from '../../../api/rbac/rights.ts'
import type { DataFromJson, DataFromRequest, DataPair, StackCopy } from '../../../api/rbac/stack-copy.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import { checkCount } from '../../../api/validation/sizes.ts'
import type { VolumeSlot } from '../../../api/volumes/record.ts'
import type { VolumeRestore } from '../../../api/volumes/restore.ts'
import { CodedError } from '../../../lib/errors.ts'
import { formatTime } from '../../../lib/time/clock.ts'
import { redactedAnswer, wholeView } from '../../rbac/scoped-view.ts'
import { checkCopyMounts } from '../../specs/copy-mounts.ts'
import { checkCopyNetworks, requireClosable } from '../../specs/copy-network-checks.ts'
import { newService } from '../../specs/service-changes.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { storingCopy } from '../../store/stack-record.ts'
import type { Change, StoreView } from '../../store/types.ts'
import { copyOf } from '../../tasks/stack-copies.ts'
import { newAbsentVolume, updated } from '../../volumes/claims/binding.ts'
import { claimants } from '../../volumes/placement/fill-places.ts'
import { nodeName } from '../../volumes/records/volume-texts.ts'
import { recordedStacks } from '../../volumes/records/volume-users.ts'
import { busyText } from '../backups/restore.ts'
import { updateCopy } from '../stacks/change-copy.ts'
import { checkStackName } from '../stacks/moved-in.ts'
import { type MaintenanceContext, surveyAll } from '../volumes/volume-maintenance.ts'
import { type FoundData, findData } from './find-data.ts'
import { keyOf, type StackNames } from './pair-places.ts'
import { type PlacedPair, placeData } from './place-data.ts'

/** @throws {CodedError} INVALID_ARGUMENT, FAILED_PRECONDITION, FORBIDDEN, NO_SUCH_OBJECT, CONFLICT, and the errors of the repository */
export async function fillCopy(
  scoped: MaintenanceContext,
  stack: string,
  request: DataFromRequest,
): Promise<DataFromJson> {
  const context = { ...scoped, view: wholeView(scoped.view) }
  const { view, clock, objectId, rights = ADMIN } = context
  const { Source: source = '', Services: specs = [], DryRun } = request
  const names = { stack, source }
  checkRequest(view, rights, names, specs)
  const before = copyOf(view, stack)
  const AllowsOutside = request.AllowsOutside ?? before?.AllowsOutside ?? false
  const isRepeated = before?.Fill.ID === objectId
  if (before && (isRepeated || before.Fill.State === 'running' || (before.Fill.HasData && !request.Replace))) {
    if (!DryRun) await updateCopy(scoped, stack, { AllowsOutside })
    const State = isRepeated ? 'begun' : before.Fill.State === 'running' ? 'running' : 'kept'
    const Notes = before.Source === source ? [] : [`${stack} has the data of ${before.Source}, not that of ${source}.`]
    return { State, Pairs: before.Fill.Pairs, Notes }
  }
  // A node may have a volume that has no record yet.
  await surveyAll(context, Number.MAX_SAFE_INTEGER)
  if (!before) requireUnused(view, stack)
  if (before?.AllowsOutside && !AllowsOutside) requireClosable(scoped.view, stack)
  checkCopyMounts(scoped.view, stack, { Source: source }, specs)
  checkCopyNetworks(scoped.view, stack, { AllowsOutside }, specs)
  const writer = { wallMs: clock.wallMs(), rights }
  const services = specs.map((spec, at) => newService(writer, `planned-${at}`, spec, ''))
  const found = await findData(context, names, services, request)
  requireData(view, names, found)
  const placed = await placeData(context, stack, services, found.pairs)
  const Pairs = placed.map((pair) => pairJson(view, stack, pair))
  const copy: StackCopy = {
    Source: source,
    CreatedAt: before?.CreatedAt ?? formatTime(clock.wallMs()),
    AllowsOutside,
    Fill: { ID: objectId, BaseIndex: view.index, State: 'running', HasData: before?.Fill.HasData ?? false, Pairs },
  }
  const restores = (): readonly Change[] => placed.map((pair) => restoreOf(context, stack, pair))
  if (DryRun) restores()
  else await storeMark(context, stack, before, copy, restores)
  return { State: DryRun ? 'planned' : 'begun', Pairs, Notes: redactedAnswer(scoped.view, notesOf(view, found)) }
}

function checkRequest(
  view: StoreView,
  rights: Rights,
  { stack, source }: StackNames,
  specs: readonly ServiceSpec[],
): void {
  for (const name of [stack, source]) checkStackName(name)
  requireLevel(view.cluster(), LEVELS.stackCopies, 'a copy of a stack')
  if (source === stack) throw invalidArgument(`${stack} cannot get its own data: give the copy another name`)
  checkCount('services in a release', LIMITS.releaseServices, specs.length)
  if (specs.some(({ Labels }) => Labels?.[STACK_LABEL] !== stack))
    throw invalidArgument(`each of the Services needs the label ${STACK_LABEL}=${stack}`)
  const hidden = [stack, source].find((name) => !sees(rights, name))
  if (hidden)
    throw new CodedError('FORBIDDEN', `${hidden} is none of your stacks (rule stack), and a copy needs both`, {
      details: { rule: 'stack' },
    })
  if (copyOf(view, source)?.Fill.HasData === false)
    throw new CodedError('CONFLICT', `${source} is a copy that has no data yet`)
}

function exists(view: StoreView, stack: string): boolean {
  return (
    view.servicesOfStack(stack).length > 0 || view.list('volume').some((one) => recordedStacks(one).includes(stack))
  )
}

/** `down --volumes` would delete the data of whatever has the mark. */
function requireUnused(view: StoreView, stack: string): void {
  const { Folders = [], Guards = [] } = view.byName('stack', stack)?.movedIn ?? {}
  if (!exists(view, stack) && Folders.length + Guards.length === 0) return
  const what = view.servicesOfStack(stack).length > 0 ? 'is a stack' : 'is a stack that is down, but has data,'
  throw new CodedError('CONFLICT', `${stack} ${what} and no copy, so it gets no other data: give the copy another name`)
}

function requireData(view: StoreView, { stack, source }: StackNames, { pairs, empty, left }: FoundData): void {
  checkCount('volumes and folders of a copy', LIMITS.copiedVolumes, pairs.length)
  if (pairs.length > 0) return
  if (!exists(view, source)) throw new CodedError('NO_SUCH_OBJECT', `nothing found in stack: ${source}`)
  if (left.length + empty.length === 0) return
  const reasons = notesOf(view, { empty, left, notes: [] })
  throw new CodedError('CONFLICT', [`${stack} would get none of the data of ${source}:`, ...reasons].join('\n'))
}

function notesOf(view: StoreView, { empty, left, notes }: Omit<FoundData, 'pairs'>): readonly string[] {
  const where = ({ name, target, service }: FoundData['left'][number]): string =>
    `${name} (${target} of ${service.spec.Name})`
  return [
    ...empty.map(
      (place) =>
        `${where(place)} ${view.volumesNamed(place.name).length > 0 ? 'stays as it is' : 'gets no data'}: ${place.reason}.`,
    ),
    ...left.map((place) => `${where(place)} is not copied: the copy has no data at that place.`),
    ...notes,
  ]
}

function pairJson(view: StoreView, stack: string, { places, origin, fromNode, toNodeId, data }: PlacedPair): DataPair {
  const [{ service, slot, target, name }] = places
  return {
    ...{ Service: keyOf(stack, service), Slot: slot, Target: target },
    ...{ From: origin.name, FromNode: fromNode, To: name, ToNode: nodeName(view, toNodeId) },
    SizeBytes: data.sizeBytes ?? -1,
    ...(!data.from && { Snapshot: data.snapshotId, TakenAt: data.takenAt }),
  }
}

/** @throws {CodedError} CONFLICT if the copy's volume is busy */
function restoreOf(context: MaintenanceContext, stack: string, { places, record, toNodeId, data }: PlacedPair): Change {
  const { view, clock, random, objectId } = context
  const [{ name, labels }] = places
  const requestedAt = formatTime(clock.wallMs())
  const restore: VolumeRestore = { id: objectId, forCopy: stack, requestedAt, toNodeId, ...data }
  const current = record && view.get('volume', record.id)
  if (current) {
    const busy = busyText(view, current)
    if (busy) throw new CodedError('CONFLICT', `cannot fill ${name}: ${busy}`)
    return updated(current, { restore, problem: undefined })
  }
  const id = random.id()
  const object = newAbsentVolume(id, {
    spec: { Name: name, Labels: { ...labels, [STACK_LABEL]: stack } },
    slots: claimsOf(places, { serviceId: id, stack, since: requestedAt }),
    restore,
  })
  return { kind: 'create', object }
}

/** The claims send the services to their data. */
function claimsOf(
  places: PlacedPair['places'],
  common: Pick<VolumeSlot, 'serviceId' | 'stack' | 'since'>,
): readonly VolumeSlot[] {
  const claims = claimants(places, ({ writes }) => writes).map(({ service, slot }) => ({
    ...common,
    service: service.spec.Name ?? '',
    slot,
  }))
  return [...new Map(claims.map((claim) => [`${claim.service}.${claim.slot}`, claim])).values()]
}

/** @throws {CodedError} CONFLICT if another request has used the name meanwhile */
async function storeMark(
  context: MaintenanceContext,
  stack: string,
  before: StackCopy | undefined,
  copy: StackCopy,
  restores: () => readonly Change[],
): Promise<void> {
  await proposeCurrent(context, (view) => {
    const now = copyOf(view, stack)
    if (now?.Fill.ID !== before?.Fill.ID)
      throw new CodedError('CONFLICT', `another command has just changed ${stack}: repeat this one`)
    if (!now) requireUnused(view, stack)
    return [...storingCopy(view, stack, copy, context.random.id(), context.clock.wallMs()), ...restores()]
  })
}
