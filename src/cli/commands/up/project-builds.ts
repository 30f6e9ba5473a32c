// Decides which of a project's services are built, and which run an image that exists.

import { builtImageName, builtRepository, parseBuiltImage } from '../../../api/images/built-image.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { STACK_IMAGE_LABEL } from '../../../api/stacks/stack-plan.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { isExternal } from '../../compose/is-external.ts'
import type { ComposeModel, ServiceModel } from '../../compose/model.ts'
import { scopedName } from '../../compose/names.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { type DesiredStack, withSpecs } from '../stack/desired-stack.ts'
import { withUsedObjects } from './project-defaults.ts'
import type { BuildFlags, Pulled, PulledImage } from './pulled-images.ts'

/**
 * - `always`, and `never` with --no-build, are those of `up`, which prefers the image that the file names
 * - `missing`, `asked` with --build, and `last` with --no-build, are those of Compose, which prefers the last build
 * - `kept` leaves every deployed image as it is
 */
export type BuildMode = 'always' | 'never' | 'missing' | 'asked' | 'last' | 'kept'

export interface BuildChoice {
  readonly stack: string
  readonly mode: BuildMode
  readonly isDryRun: boolean
  /** the keys of the services that are deployed now */
  readonly selected: readonly string[]
  readonly current: readonly ServiceSpec[]
  /** the builds of earlier commands that their services do not run yet; see `waitingBuilds` */
  readonly behind: Pulled
  /** whether a node or the registry has the image */
  exists(image: string): Promise<boolean>
}

export interface ProjectBuilds {
  /** has `build` only for the services that will be built */
  readonly model: ComposeModel
  /** the services that keep their built image */
  readonly unbuilt: readonly string[]
  /** the services in `unbuilt` that are skipped only because this is a dry run */
  readonly skipped: readonly string[]
  readonly warnings: readonly string[]
}

/** The plan's placeholder for an image that has never been built. */
const NO_FINGERPRINT = '0'.repeat(25)

/** @param modes without a flag, and with --no-build; by default those of Compose */
export function buildMode(
  flags: Flags,
  modes: Record<'unasked' | 'refused', BuildMode> = { unasked: 'missing', refused: 'last' },
): BuildMode {
  if (flags.on('build') && flags.on('no-build')) throw new CliError('--build and --no-build are incompatible')
  return flags.on('build') ? 'asked' : flags.on('no-build') ? modes.refused : modes.unasked
}

/** @throws {CliError} if a service needs a build, and must not get one */
export async function planBuilds(given: ComposeModel, choice: BuildChoice): Promise<ProjectBuilds> {
  const { stack, mode, isDryRun, selected } = choice
  const model = withBuildFlags(given, (key) => repeatedBuild(scopedName(stack, key), choice)?.flags)
  const services = new Map(model.services)
  const [unbuilt, skipped, warnings]: [string[], string[], string[]] = [[], [], []]
  for (const [key, service] of model.services) {
    const { build, pull_policy, ...rest } = service
    if (!build) continue
    if (!selected.includes(key) || isExternal(service)) {
      services.set(key, { ...rest, image: service.image || builtRepository(stack, key) })
      continue
    }
    const name = scopedName(stack, key)
    const source = await sourceOf(name, service, choice)
    if (source === 'image')
      services.set(key, { ...rest, ...(pull_policy && pull_policy !== 'build' && { pull_policy }) })
    else if (source === 'deployed' || isDryRun) {
      services.set(key, { ...rest, image: builtRepository(stack, key) })
      unbuilt.push(name)
    }
    if (source === 'build' && isDryRun) skipped.push(name)
    if (source === 'build' && mode === 'always' && service.image && pull_policy !== 'build' && !isBuilt(name, choice))
      warnings.push(
        `service ${name} runs a build of this checkout, not the image ${printable(service.image)}. To run that image, add --no-build`,
      )
  }
  return { model: withUsedObjects(stack, { ...model, services }), unbuilt, skipped, warnings }
}

/** With --no-build, only `compose build` counts: the user has asked for that build in a command of its own. */
function repeatedBuild(name: string, { mode, behind }: BuildChoice): PulledImage | undefined {
  const build = behind[name]
  return mode === 'missing' || (mode === 'last' && build?.tag !== undefined) ? build : undefined
}

/** The remembered builds of the services whose image nobody has changed since. */
export function waitingBuilds(
  stack: string,
  model: ComposeModel,
  remembered: Pulled,
  current: readonly ServiceSpec[],
): Pulled {
  const waiting = [...model.services].flatMap(([key, { image = '' }]) => {
    const name = scopedName(stack, key)
    const build = remembered[name]
    if (build?.image !== '') return []
    const deployed = current.find(({ Name }) => Name === name)?.TaskTemplate?.ContainerSpec?.Image
    const isValid =
      deployed === undefined ? build.tag === image : deployed === build.before && (build.tag ?? image) === image
    return isValid ? [[name, build] as const] : []
  })
  return Object.fromEntries(waiting)
}

export function withBuildFlags(model: ComposeModel, flagsOf: (key: string) => BuildFlags | undefined): ComposeModel {
  const services = [...model.services].map(([key, service]): [string, ServiceModel] => {
    const [{ build }, flags] = [service, flagsOf(key)]
    if (!build || !flags) return [key, service]
    const added = {
      argValues: new Map([...build.argValues, ...Object.entries(flags.args ?? {})]),
      ssh: new Map([...(build.ssh ?? []), ...Object.entries(flags.ssh ?? {})]),
      ...(flags.noCache && { no_cache: true }),
      ...(flags.pull && { pull: true }),
    }
    return [key, { ...service, build: { ...build, ...added } }]
  })
  return { ...model, services: new Map(services) }
}

function isBuilt(name: string, { current }: BuildChoice): boolean {
  return current.some(
    ({ Name, TaskTemplate }) => Name === name && parseBuiltImage(TaskTemplate?.ContainerSpec?.Image ?? ''),
  )
}

async function sourceOf(
  name: string,
  { image, pull_policy }: ServiceModel,
  choice: BuildChoice,
): Promise<'build' | 'image' | 'deployed'> {
  const { mode, current, exists } = choice
  if (
    mode === 'always' ||
    mode === 'asked' ||
    (mode === 'missing' && pull_policy === 'build') ||
    repeatedBuild(name, choice)
  )
    return 'build'
  if (image && mode === 'never') return 'image'
  if (isBuilt(name, choice)) return 'deployed'
  const runsIt = current.some(({ Name, Labels }) => Name === name && Labels?.[STACK_IMAGE_LABEL] === image)
  if (image && (mode === 'kept' || mode === 'last' || runsIt || (await exists(image)))) return 'image'
  if (mode === 'missing') return 'build'
  throw new CliError(`service ${name} has a build but no image, and has not been deployed yet: leave out --no-build`)
}

/**
 * The deployed services that would run an older image than this build has made, unless they are deployed now. Compose finds such a build by
 * its tag. @param model with all its builds
 */
export function behindBuilds(
  stack: string,
  model: ComposeModel,
  { services }: DesiredStack,
  current: readonly ServiceSpec[],
): Pulled {
  const imageOf = (spec: ServiceSpec | undefined): string => spec?.TaskTemplate?.ContainerSpec?.Image ?? ''
  const deployed = (name: string | undefined): string => imageOf(current.find(({ Name }) => Name === name))
  const all = [...model.services].map(([key, { build }]) => ({ name: scopedName(stack, key), build }))
  const changed = services.flatMap(({ Spec }) =>
    parseBuiltImage(imageOf(Spec)) && imageOf(Spec) !== deployed(Spec.Name)
      ? (all.find(({ name }) => name === Spec.Name)?.build ?? [])
      : [],
  )
  const behind = all.filter(({ name, build }) => build && changed.includes(build) && deployed(name) !== '')
  return Object.fromEntries(behind.map(({ name }) => [name, { image: '', before: deployed(name) }]))
}

/** Gives the services in `unbuilt` the images that they have. */
export function withDeployedImages(
  desired: DesiredStack,
  unbuilt: readonly string[],
  current: readonly ServiceSpec[],
): DesiredStack {
  return withSpecs(desired, (spec) => {
    const { Name = '', Labels, TaskTemplate: task } = spec
    if (!unbuilt.includes(Name)) return spec
    const before = current.find((one) => one.Name === Name)?.TaskTemplate
    const deployed = before?.ContainerSpec?.Image ?? ''
    const Image = parseBuiltImage(deployed)
      ? deployed
      : builtImageName({ repository: task?.ContainerSpec?.Image ?? '', fingerprints: [NO_FINGERPRINT] })
    const Platforms = before?.Placement?.Platforms
    const TaskTemplate = {
      ...task,
      ContainerSpec: { ...task?.ContainerSpec, Image },
      Placement: { ...task?.Placement, ...(Platforms && { Platforms }) },
    }
    return { ...spec, Labels: { ...Labels, [STACK_IMAGE_LABEL]: Image }, TaskTemplate }
  })
}
