// Finds releases, and renders them for the API.

import type { Release, Revision } from '../../../api/objects.ts'
import type { CleanedObjectJson, ReleaseJson, ReleaseServiceJson, ReleaseStepJson } from '../../../api/releases/json.ts'
import type { CleanedObject, ReleaseStep } from '../../../api/releases/records.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { isSameSpec } from '../../../api/specs/spec-equality.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { CodedError } from '../../../lib/errors.ts'
import { redactedText, wholeView } from '../../rbac/scoped-view.ts'
import { extraTimeMs } from '../../releases/extra-time.ts'
import { withoutRunReleases } from '../../releases/history.ts'
import { releaseRollbackWarning } from '../../releases/rollback-warning.ts'
import type { StoreView } from '../../store/types.ts'
import { earlierVersion, undoesOnlyScale } from './rollback-target.ts'

/** The stack's releases, oldest first and without their services. */
export function historyJson(view: StoreView, stack: string): readonly ReleaseJson[] {
  const history = view.releasesOf(stack)
  return history.map((release, at) => outline(view, release, history[at + 1]))
}

/**
 * @param input a release's number, or `latest`
 * @throws {CodedError} INVALID_PARAMETER, NO_SUCH_OBJECT
 */
export function releaseJson(view: StoreView, stack: string, input: string, withSpecs = false): ReleaseJson {
  if (!/^(latest|\d{1,15})$/.test(input))
    throw refusal(`invalid release ${JSON.stringify(input)}: must be a number or latest`)
  const history = view.releasesOf(stack)
  const at = input === 'latest' ? history.length - 1 : history.findIndex(({ number }) => number === Number(input))
  const release = history[at]
  if (!release) {
    const kept = history.map(({ number }) => number).join(', ')
    const problem = kept ? `has no release ${input}: it has ${kept}` : 'has no releases'
    throw new CodedError('NO_SUCH_OBJECT', `stack ${stack} ${problem}`)
  }
  const revisions = release.revisionIds.flatMap((id) => view.get('revision', id) ?? [])
  const idOf = withSpecs ? specIds(wholeView(view), stack) : undefined
  const Services = revisions.map((revision) => serviceJson(view, revision, idOf?.(revision.id)))
  return { ...outline(view, release, history[at + 1]), Services }
}

function outline(view: StoreView, release: Release, next: Release | undefined): ReleaseJson {
  const { id, stack, number, cause, restores, user, message, meta, endedAt, state, reason } = release
  const isRolledBack = next?.cause === 'take-back' && next.number === number + 1
  // Also without a time limit, because a command that joins the release may have one of its own.
  const ExtraTimeMs = state === 'running' ? extraTimeMs(wholeView(view), release) : 0
  const RollbackWarning = next && releaseRollbackWarning(view, release)
  return {
    ID: id,
    Stack: stack,
    Number: number,
    Cause: cause,
    ...(restores !== undefined && { Restores: restores }),
    ...(!next && scaleNote(wholeView(view), release)),
    ...(RollbackWarning && { RollbackWarning }),
    User: user,
    Message: message,
    CreatedAt: meta.createdAt,
    ...(endedAt && { EndedAt: endedAt }),
    State: state === 'live' && next ? 'superseded' : state,
    ...(reason && { Reason: reason }),
    RollbackOnFailure: release.rollsBackOnFailure,
    ...(ExtraTimeMs > 0 && { ExtraTimeMs }),
    ...(isRolledBack && { TakenBackBy: next.number }),
    Steps: release.steps.map((step) => stepJson(view, stack, step)),
    ...(state === 'live' && release.cleanUp?.length && { CleanUp: cleanUpJson(view, release.cleanUp) }),
  }
}

function scaleNote(view: StoreView, { id, stack }: Release): Pick<ReleaseJson, 'UndoesOnlyScale'> {
  const [history, release] = [withoutRunReleases(view, view.releasesOf(stack)), view.get('release', id)]
  if (!release || !undoesOnlyScale(view, history, release)) return {}
  const earlier = earlierVersion(view, history, release)
  return { UndoesOnlyScale: earlier ? { EarlierVersion: earlier.number } : {} }
}

export function cleanUpJson(view: StoreView, objects: readonly CleanedObject[]): readonly CleanedObjectJson[] {
  return objects.map(({ kind, name, state, reason }) => ({
    ...{ Kind: kind, Name: name, State: state },
    ...(reason && { Reason: redactedText(view, reason) }),
  }))
}

function stepJson(view: StoreView, stack: string, step: ReleaseStep): ReleaseStepJson {
  const service = view.byName('service', step.service)
  return {
    Service: step.service,
    ...(service?.spec.Labels?.[STACK_LABEL] === stack && { ServiceID: service.id }),
    Action: step.action,
    State: step.state,
    ...(step.reason && { Reason: step.reason }),
    ...(step.timedOut && { TimedOut: true }),
    ...(step.state === 'applied' && step.crashingSince && { OnTrial: true }),
    ...(step.awaitedListener && { AwaitedListener: step.awaitedListener }),
    ...(step.taskId && { TaskID: step.taskId }),
  }
}

/**
 * Returns a function that maps all revisions with equal specs to the same id. Such revisions exist because a different registry login also
 * makes a new revision.
 */
function specIds(view: StoreView, stack: string): (revisionId: string) => string {
  const byName = groupBy(view.revisionsOf(stack), ({ spec }) => spec.Name ?? '')
  return (id) => {
    const { spec = {} } = view.get('revision', id) ?? {}
    return byName.get(spec.Name ?? '')?.find((other) => isSameSpec(other.spec, spec))?.id ?? id
  }
}

/** @param SpecID identifies the spec for the client; if undefined, the result does not include the spec */
function serviceJson(view: StoreView, { spec }: Revision, SpecID: string | undefined): ReleaseServiceJson {
  const { Image = '', Secrets = [], Configs = [] } = spec.TaskTemplate?.ContainerSpec ?? {}
  return {
    Name: spec.Name ?? '',
    Image,
    Secrets: [...new Set(Secrets.map(({ SecretName = '' }) => SecretName))],
    Configs: [...new Set(Configs.map(({ ConfigName = '' }) => ConfigName))],
    ...(SpecID !== undefined && { SpecID, Spec: withNetworkNames(view, spec) }),
  }
}

/** Replaces network ids by names. A network that was removed keeps its id. */
function withNetworkNames(view: StoreView, spec: ServiceSpec): ServiceSpec {
  const Networks = spec.TaskTemplate?.Networks?.map(({ Target = '', ...attachment }) => ({
    Target: view.get('network', Target)?.spec.Name ?? Target,
    ...attachment,
  }))
  return Networks ? { ...spec, TaskTemplate: { ...spec.TaskTemplate, Networks } } : spec
}
