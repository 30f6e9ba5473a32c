// Stores a release together with its new networks, secrets and configs. A dry run on a view of the store comes first, so that a refused
// deployment changes nothing. The objects are then written through the caller's proposer, like the caller's own requests.

import { createHash } from 'node:crypto'
import { LIMITS } from '../../../api/limits.ts'
import type { Caller } from '../../../api/rbac/caller.ts'
import { ADMIN } from '../../../api/rbac/rights.ts'
import type { DeployRequest, ReleasedPayload, ReleasedService } from '../../../api/releases/json.ts'
import type { CleanedObject } from '../../../api/releases/records.ts'
import { httpStatus } from '../../../api/responses/error-status.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { specsEqual } from '../../../api/specs/spec-equality.ts'
import { networkSpecOf } from '../../../api/validation/object-decoders.ts'
import { invalidArgument } from '../../../api/validation/refusal.ts'
import { checkCount } from '../../../api/validation/sizes.ts'
import { CodedError } from '../../../lib/errors.ts'
import { withReferences } from '../../../planner/plan-stack.ts'
import { authorizeChange } from '../../rbac/authorize-change.ts'
import { visibleView, wholeView } from '../../rbac/scoped-view.ts'
import { type StackObject, withNewObjects } from '../../store/assumed-view.ts'
import type { StoreView, Transaction } from '../../store/types.ts'
import type { ControlContext } from '../context.ts'
import { createNetwork, removeNetwork } from '../networks/networks.ts'
import { createConfig, createSecret, removeUnused, updateLabels } from '../secrets-configs.ts'
import { deployOutcome } from './deploy-outcome.ts'
import { checkDeployment, checkRouteContents } from './release-checks.ts'
import { cleanUpNow, deployRelease, type StoredRelease } from './store-release.ts'

export interface Deployment extends StoredRelease {
  /** The unused objects that were removed because the deployment created no release. A release removes them itself once it is live. */
  readonly cleanUp?: readonly CleanedObject[]
}

interface ObjectWrite {
  readonly kind: StackObject['kind']
  readonly name: string
  readonly verb: 'create' | 'update'
  readonly perform: (context: ControlContext) => Promise<unknown>
}

/** @throws {CodedError} with the first object or service that the cluster would refuse */
export async function deployWithObjects(
  context: ControlContext,
  caller: Caller,
  stack: string,
  request: DeployRequest,
): Promise<Deployment> {
  const writes = writesOf(request)
  if (request.Restore && (request.Prune || request.RollbackOnFailure))
    throw invalidArgument('a restore only creates what is missing: it neither prunes nor rolls back')
  const isRepeated = context.view.get('release', context.objectId) !== undefined
  let stored: StoredRelease
  try {
    if (writes.length > 0 && !isRepeated) {
      const { view, specs } = await dryRunDeployment(context, caller, stack, request, writes)
      checkRouteContents({ before: context.view, after: wholeView(view) }, stack, specs, request)
      const release = view.releasesOf(stack).at(-1)
      if (release && deployOutcome(view, stack, specs, request).outcome === 'busy')
        return { outcome: 'busy', release, warnings: new Map() }
    }
    if (!isRepeated) await performAll(context, writes)
    stored = await deployRelease(context, caller, stack, withIds(context.view, request))
  } catch (error) {
    // Undo the created objects, except after a 503: without a leader nothing can be removed, and the client's retry reuses them.
    if (error instanceof CodedError && httpStatus(error) !== 503) await removeCreated(context, writes)
    throw error
  }
  if (stored.outcome === 'busy') await removeCreated(context, writes)
  if (stored.outcome !== 'unchanged') return stored
  return { ...stored, cleanUp: await cleanUpNow(context, caller, stack, request.CleanUp) }
}

/** Changes nothing. @throws {CodedError} what `deployWithObjects` would refuse, except for new contents, which a plan does not know */
export async function tryDeployment(
  context: ControlContext,
  caller: Caller,
  stack: string,
  request: DeployRequest,
): Promise<void> {
  const { view, specs } = await dryRunDeployment(context, caller, stack, request, writesOf(request))
  if (!request.Secrets?.length && !request.Configs?.length)
    checkRouteContents({ before: context.view, after: wholeView(view) }, stack, specs, request)
}

function writesOf({ Networks = [], Secrets = [], Configs = [] }: DeployRequest): readonly ObjectWrite[] {
  for (const [kinds, { length }] of Object.entries({ networks: Networks, secrets: Secrets, configs: Configs }))
    checkCount(`${kinds} in a stack`, LIMITS.stackObjects, length)
  const networks = Networks.map(
    (body): ObjectWrite => ({
      ...{ kind: 'network', name: body.Name, verb: 'create' },
      perform: (context) => createNetwork(context, networkSpecOf(body)),
    }),
  )
  const writes = [
    ...networks,
    ...Secrets.map((secret) => payloadWrite('secret', secret)),
    ...Configs.map((config) => payloadWrite('config', config)),
  ]
  const known = new Set<string>()
  for (const { kind, name } of writes) {
    if (known.has(`${kind} ${name}`)) throw invalidArgument(`the release has the ${kind} ${name} twice`)
    known.add(`${kind} ${name}`)
  }
  return writes
}

function payloadWrite(kind: 'secret' | 'config', { Spec: spec, Version }: ReleasedPayload): ObjectWrite {
  const name = spec.Name ?? ''
  const create = kind === 'secret' ? createSecret : createConfig
  // The dry run checks the contents, because it knows the routes that the release brings.
  if (Version === undefined)
    return { kind, name, verb: 'create', perform: (context) => create(context, spec, () => {}) }
  const perform = async (context: ControlContext): Promise<void> => {
    const current = context.view.byName(kind, name)
    // An earlier attempt of this request may already have updated the labels.
    if (current && spec.Data === undefined && specsEqual(current.spec.Labels, spec.Labels)) return
    await updateLabels(context, kind, name, Version, spec)
  }
  return { kind, name, verb: 'update', perform }
}

/** A dry run of the deployment. @returns the caller's view with the new objects, and the specs as services store them */
async function dryRunDeployment(
  context: ControlContext,
  caller: Caller,
  stack: string,
  request: DeployRequest,
  writes: readonly ObjectWrite[],
): Promise<{ readonly view: StoreView; readonly specs: readonly ServiceSpec[] }> {
  const { rights = ADMIN } = context
  const asker = { caller, rights }
  const trial = withNewObjects(wholeView(context.view))
  const view = visibleView(trial.view, rights)
  const propose = (transaction: Transaction): Promise<number> => {
    for (const change of transaction) {
      if (rights.role !== 'admin') authorizeChange(trial.view, asker, change)
      if (change.kind === 'create') trial.add(change.object as StackObject)
    }
    return Promise.resolve(view.index)
  }
  await performAll({ ...context, view, proposer: { propose } }, writes)
  return { view, specs: checkDeployment(view, asker, stack, withIds(view, request)) }
}

async function performAll(context: ControlContext, writes: readonly ObjectWrite[]): Promise<void> {
  for (const write of writes) {
    try {
      await write.perform({ ...context, objectId: idOf(context, write) })
    } catch (error) {
      if (!(error instanceof CodedError)) throw error
      const message = `failed to ${write.verb} ${write.kind} ${write.name}: ${error.message}`
      throw new CodedError(error.code, message, { details: error.details, retryable: error.retryable, cause: error })
    }
  }
}

/** The id for a new object. It is the same in each attempt of a request, so that a retry finds the objects that it has already created. */
function idOf({ objectId }: ControlContext, { kind, name }: ObjectWrite): string {
  return createHash('sha256').update(`${objectId}/${kind}/${name}`).digest('hex').slice(0, objectId.length)
}

/** Removes the objects that this request created before it was refused. Objects that another request uses by now stay. */
async function removeCreated(context: ControlContext, writes: readonly ObjectWrite[]): Promise<void> {
  for (const write of writes.toReversed()) {
    const id = idOf(context, write)
    if (!context.view.get(write.kind, id)) continue
    try {
      await (write.kind === 'network' ? removeNetwork(context, id) : removeUnused(context, write.kind, id))
    } catch (error) {
      if (!(error instanceof CodedError)) throw error
    }
  }
}

/** Fills in the ids of the secrets and configs that are created with the release, which the client cannot know. */
function withIds(view: StoreView, request: DeployRequest): DeployRequest {
  const sent = new Set([
    ...(request.Secrets ?? []).map(({ Spec }) => `secret/${Spec.Name}`),
    ...(request.Configs ?? []).map(({ Spec }) => `config/${Spec.Name}`),
  ])
  const idFor = (kind: 'secret' | 'config', name = ''): string =>
    (sent.has(`${kind}/${name}`) && view.byName(kind, name)?.id) || ''
  const resolved = (service: ReleasedService): ReleasedService => {
    const { Secrets = [], Configs = [] } = service.Spec.TaskTemplate?.ContainerSpec ?? {}
    if (Secrets.every(({ SecretID }) => SecretID) && Configs.every(({ ConfigID }) => ConfigID)) return service
    const secrets = Secrets.map((one) => ({ ...one, SecretID: one.SecretID || idFor('secret', one.SecretName) }))
    const configs = Configs.map((one) => ({ ...one, ConfigID: one.ConfigID || idFor('config', one.ConfigName) }))
    return { ...service, Spec: withReferences(service.Spec, { secrets, configs }) }
  }
  return sent.size === 0 ? request : { ...request, Services: request.Services.map(resolved) }
}
