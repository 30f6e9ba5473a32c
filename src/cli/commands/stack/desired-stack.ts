// Converts Compose files to the objects that the cluster should have. The plan gets digests instead of the contents of
// secrets and configs.

import { createHash } from 'node:crypto'
import { PRE_START_LABEL, type PreStartJson, preStartSteps } from '../../../api/hooks/pre-start.ts'
import { namesInLabels } from '../../../api/http/route-uses.ts'
import { hasCredentials } from '../../../api/images/registry-login.ts'
import type { ServiceJson } from '../../../api/responses/docker-json.ts'
import { externalHost } from '../../../api/services/external-host.ts'
import type { ConfigSpec, SecretSpec, ServiceSpec } from '../../../api/spec.ts'
import {
  type ExternalNames,
  STACK_IMAGE_LABEL,
  type WantedPayload,
  type WantedService,
  type WantedStack,
} from '../../../api/stacks/stack-plan.ts'
import { registryOfImage, withDefaultTag } from '../../../api/validation/image-reference.ts'
import { didYouMean } from '../../../lib/text/suggest.ts'
import type { Context } from '../../command.ts'
import { releaseSetting } from '../../compose/compose-keys.ts'
import { convertConfigs, convertNetworks, convertSecrets, type StackNetworks } from '../../compose/convert-objects.ts'
import { convertService } from '../../compose/convert-service.ts'
import { awaited } from '../../compose/dependencies.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { requireEnvFiles } from '../../compose/require-env-files.ts'
import type { ApiClient } from '../../docker/client.ts'
import { registryAuth } from '../../docker/registry-auth.ts'
import { CliError } from '../../line/cli-error.ts'
import { bareTagStarts } from '../service/bare-tag-starts.ts'
import { type ImageOptions, resolveImage } from '../service/image-digest.ts'

export interface DesiredStack {
  readonly networks: StackNetworks
  readonly secrets: readonly SecretSpec[]
  readonly configs: readonly ConfigSpec[]
  /** undefined if the objects are not from Compose files */
  readonly external?: ExternalNames
  /** Sorted by name. */
  readonly services: readonly WantedService[]
  readonly prune: boolean
  /** whether the Compose files ask for an automatic rollback if the deployment fails */
  readonly rollsBackOnFailure?: boolean
  /** the services for which the registry is asked even if their image has not changed */
  readonly alwaysResolved?: readonly string[]
  /** whether tasks that have ended for good start again */
  readonly startsEnded?: boolean
  /** as `WantedStack.Folders` */
  readonly folders?: readonly string[]
  /** whether `up` deploys it; the output then need not match Docker's */
  readonly isProject?: boolean
  /** the services whose completion another one of the files awaits, even one that is not selected */
  readonly migrations?: readonly string[]
  /** the services whose files state the time that is also the default of `up` for a first start */
  readonly statingFirstStart?: readonly string[]
}

export interface Selection {
  /** Deploys just these services and the objects that they need. Empty: all services. */
  readonly only: readonly string[]
  /**
   * The full names of the stack's existing services. A selected service keeps its `depends_on` on such a service, even if that is not
   * selected.
   */
  readonly existing?: ReadonlySet<string>
  readonly prune: boolean
  readonly keepsScale?: boolean
}

/** @throws {CliError | ComposeError} */
export function desiredStack(
  stack: string,
  compose: ComposeModel,
  { only, existing, prune, keepsScale = false }: Selection,
): DesiredStack {
  const model = only.length === 0 ? compose : { ...compose, services: chosen(compose, only) }
  const isThere = (name: string): boolean => model.services.has(name) || existing?.has(scopedName(stack, name)) === true
  const whole = { ...compose, services: new Map([...compose.services].filter(([name]) => isThere(name))) }
  requireEnvFiles(model, model.services.keys())
  const networks = convertNetworks(stack, model)
  const secrets = convertSecrets(stack, model)
  const configs = convertConfigs(stack, model)
  const services = [...model.services.keys()].sort().map((name): WantedService => {
    const { spec, secrets, configs } = convertService(stack, name, model.services.get(name)!, whole)
    const isKept = keepsScale && spec.Mode?.Replicated !== undefined && spec.Mode.Replicated.Replicas === undefined
    return { Spec: spec, Secrets: secrets, Configs: configs, KeepImage: true, ...(isKept && { KeepScale: true }) }
  })
  const desired: DesiredStack = {
    networks,
    secrets,
    configs,
    external: { Secrets: externalNames(compose.secrets), Configs: externalNames(compose.configs) },
    services,
    prune,
    ...(releaseSetting(compose, 'rollback_on_failure') && { rollsBackOnFailure: true }),
  }
  return only.length === 0 ? desired : withNeededPayloads(stack, desired)
}

function externalNames(objects: ComposeModel['secrets']): readonly string[] {
  return [...objects].flatMap(([key, { external, name }]) => (external ? name || key : []))
}

/** Keeps only the secrets and configs that the services mount, or that their route labels name. */
export function withNeededPayloads(stack: string, desired: DesiredStack): DesiredStack {
  const { secrets, configs, services } = desired
  const secretNames = new Set(
    services.flatMap(({ Spec, Secrets }) => [
      ...Secrets.map(({ SecretName }) => SecretName),
      ...namesInLabels(stack, Spec.Labels, 'secret'),
    ]),
  )
  const configNames = new Set(
    services.flatMap(({ Spec, Configs }) => [
      ...Configs.map(({ ConfigName }) => ConfigName),
      ...namesInLabels(stack, Spec.Labels, 'config'),
    ]),
  )
  return {
    ...desired,
    secrets: secrets.filter(({ Name }) => secretNames.has(Name)),
    configs: configs.filter(({ Name }) => configNames.has(Name)),
  }
}

export function specsOf({ services }: DesiredStack): readonly ServiceSpec[] {
  return services.map(({ Spec }) => Spec)
}

export function withSpecs(desired: DesiredStack, change: (spec: ServiceSpec) => ServiceSpec): DesiredStack {
  return { ...desired, services: desired.services.map((service) => ({ ...service, Spec: change(service.Spec) })) }
}

export function withImage(spec: ServiceSpec, Image: string): ServiceSpec {
  const { TaskTemplate: task } = spec
  return { ...spec, TaskTemplate: { ...task, ContainerSpec: { ...task?.ContainerSpec, Image } } }
}

export function chosen({ services }: ComposeModel, only: readonly string[]): ComposeModel['services'] {
  for (const name of only) {
    if (services.has(name)) continue
    throw new CliError(`no such service in the Compose file: ${name}${didYouMean(name, services.keys())}`)
  }
  return new Map([...services].filter(([name]) => only.includes(name)))
}

/** Warns of the jobs that the chosen services depend on, and that would have run in a deployment of the whole stack. */
export function skippedJobWarnings({ services }: ComposeModel, only: readonly string[]): readonly string[] {
  return only.flatMap((name) =>
    awaited(services, name)
      .filter(([other, { condition }]) => condition === 'service_completed_successfully' && !only.includes(other))
      .map(
        ([other]) =>
          `service ${name} depends on the completion of ${other}, which this deployment leaves out and does not run: name it too`,
      ),
  )
}

export interface ImageChoice {
  readonly resolve: 'always' | 'changed' | 'never'
  readonly sendAuth: boolean
}

/**
 * Pins images to their digests in the registry. `resolve` says for which services: for all, for those with a changed
 * image, or for none. `warnings` has the warnings by service name.
 */
export async function pinImages(
  context: Context,
  client: ApiClient,
  desired: DesiredStack,
  current: readonly ServiceJson[],
  { resolve, sendAuth }: ImageChoice,
): Promise<{ readonly desired: DesiredStack; readonly warnings: ReadonlyMap<string, string> }> {
  const warnings = new Map<string, string>()
  const services: WantedService[] = []
  const specs = new Map(current.map(({ Spec }) => [Spec.Name, Spec]))
  const silentRegistries = new Set<string>()
  for (const service of desired.services) {
    const name = service.Spec.Name ?? ''
    const known = { deployed: specs.get(name), silentRegistries }
    const label = known.deployed?.Labels?.[STACK_IMAGE_LABEL]
    const isNew = label === undefined || label !== service.Spec.Labels?.[STACK_IMAGE_LABEL]
    const registryAuth = sendAuth ? await authOf(context, service) : ''
    const isDue = async (): Promise<boolean> =>
      isNew ||
      isMovingIn(known.deployed) ||
      desired.alwaysResolved?.includes(name) === true ||
      (hasCredentials(registryAuth) && (await awaitsBareTag(client, known.deployed)))
    const query = !externalHost(service.Spec) && (resolve === 'always' || (resolve === 'changed' && (await isDue())))
    const { spec, warning } = await resolveImage(context, client, service.Spec, { query, registryAuth, ...known })
    const steps = await pinStepImages(context, client, spec, { resolve, sendAuth, ...known })
    if (warning || steps.warning) warnings.set(name, (warning ?? '') + steps.warning)
    services.push({ ...service, Spec: steps.spec, KeepImage: !query })
  }
  return { desired: { ...desired, services }, warnings }
}

/** A service that has always stood for an outside host has no digest yet. One that has run before keeps the image of its data. */
function isMovingIn(deployed: ServiceSpec | undefined): boolean {
  return externalHost(deployed) !== undefined && !deployed?.TaskTemplate?.ContainerSpec?.Image?.includes('@')
}

/**
 * Whether the service has its file's tag without a digest and does not run it yet, as after a deployment without a login. A service that
 * runs the tag keeps it, because a digest would replace its tasks.
 */
async function awaitsBareTag(client: ApiClient, spec: ServiceSpec = {}): Promise<boolean> {
  if (spec.TaskTemplate?.ContainerSpec?.Image !== withDefaultTag(spec.Labels?.[STACK_IMAGE_LABEL] ?? '')) return false
  const starts = await bareTagStarts(client, spec)
  return starts !== undefined && (starts.isUnused || starts.isRejected)
}

type StepImageOptions = ImageChoice & Omit<ImageOptions, 'query' | 'registryAuth'>

/**
 * Returns the spec with a digest for each step's image. If the registry is not asked or does not answer, a step keeps its deployed digest,
 * so that deploying an unchanged Compose file does not run the step again.
 */
async function pinStepImages(
  context: Context,
  client: ApiClient,
  spec: ServiceSpec,
  { resolve, sendAuth, deployed: current, ...shared }: StepImageOptions,
): Promise<{ readonly spec: ServiceSpec; readonly warning: string }> {
  const { Labels: labels = {}, TaskTemplate: task } = spec
  const images = new Set(preStartSteps(labels).flatMap(({ image }) => image ?? []))
  if (images.size === 0 || externalHost(spec)) return { spec, warning: '' }
  const deployed = preStartSteps(current?.Labels).flatMap(({ image }) => image ?? [])
  const pinned = new Map<string | undefined, string>()
  let warning = ''
  for (const image of images) {
    const kept = deployed.find((one) => [one, one.split('@')[0]].includes(withDefaultTag(image)))
    const query = resolve === 'always' || (resolve === 'changed' && kept === undefined)
    const login = sendAuth ? await registryAuth(context, image) : ''
    const specOf = (Image: string): ServiceSpec => ({ Labels: labels, TaskTemplate: { ContainerSpec: { Image } } })
    const options = { ...shared, query, registryAuth: login, deployed: kept === undefined ? undefined : specOf(kept) }
    const found = await resolveImage(context, client, specOf(query ? image : (kept ?? image)), options)
    pinned.set(image, found.spec.TaskTemplate?.ContainerSpec?.Image ?? image)
    warning += found.warning ?? ''
    if (hasCredentials(login) && registryOfImage(image) !== registryOfImage(task?.ContainerSpec?.Image ?? ''))
      warning += `image ${image} of a pre_start step is pulled without a login:\nthe nodes get only the login for the registry of the service's image.\n`
  }
  const steps = (JSON.parse(labels[PRE_START_LABEL]!) as readonly PreStartJson[]).map((step) =>
    pinned.has(step.image) ? { ...step, image: pinned.get(step.image) } : step,
  )
  return { spec: { ...spec, Labels: { ...labels, [PRE_START_LABEL]: JSON.stringify(steps) } }, warning }
}

/** The X-Registry-Auth header for the service's image. */
export function authOf(context: Context, { Spec }: WantedService): Promise<string> {
  const image = Spec.Labels?.[STACK_IMAGE_LABEL] ?? Spec.TaskTemplate?.ContainerSpec?.Image ?? ''
  return registryAuth(context, image)
}

/** A secret with the digest of its contents instead of the contents. */
export interface DigestedSecret extends Omit<SecretSpec, 'Data'> {
  /** SHA-256 in hexadecimal; '' if a secret driver stores the contents. */
  readonly Digest: string
}

export function digested({ Data, ...rest }: SecretSpec): DigestedSecret {
  return { ...rest, Digest: digestOf(Data) }
}

/** Replaces contents by digests, because the plan only needs to compare them. */
export function wantedStack({
  networks,
  secrets,
  configs,
  external,
  services,
  prune,
  startsEnded,
  folders,
}: Omit<DesiredStack, 'secrets'> & { readonly secrets: readonly (SecretSpec | DigestedSecret)[] }): WantedStack {
  return {
    Networks: networks.own,
    Secrets: secrets.map((spec) => ({ ...withoutContents(spec), ...(spec.Driver ? { Driver: spec.Driver } : {}) })),
    Configs: configs.map(withoutContents),
    ...(external && { External: external }),
    Services: services,
    Prune: prune,
    ...(startsEnded && { StartEnded: true }),
    ...(folders?.length && { Folders: folders }),
  }
}

function withoutContents(spec: SecretSpec | DigestedSecret): WantedPayload {
  const { Name = '', Labels = {}, Templating } = spec
  const Digest = 'Digest' in spec ? spec.Digest : digestOf(spec.Data)
  return { Name, Labels, Digest, ...(Templating ? { Templating } : {}) }
}

function digestOf(data: string | undefined): string {
  return data === undefined ? '' : createHash('sha256').update(Buffer.from(data, 'base64')).digest('hex')
}
