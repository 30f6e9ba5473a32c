// Builds the image of one service, and names it by its content. send-image.ts then sends it to the cluster.

import { builtImageName, builtRepository } from '../../api/images/built-image.ts'
import { fingerprint, type ImageContent, inspectedContent } from '../../api/images/image-content.ts'
import type { BuildPlatformsJson } from '../../api/images/json.ts'
import { LIMITS } from '../../api/limits.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_IMAGE_LABEL } from '../../api/stacks/stack-plan.ts'
import { SystemRandom } from '../../lib/random.ts'
import type { Context } from '../command.ts'
import type { ComposeModel, ServiceModel } from '../compose/model.ts'
import { ComposeError } from '../compose/node.ts'
import { type ApiClient, restrictedRole } from '../docker/client.ts'
import { CliError } from '../line/cli-error.ts'
import { type BuildCall, buildArguments } from './build-arguments.ts'
import { type Builder, dockerOutput, findBuilder, runDocker } from './builder.ts'

/** What all builds of a stack share. */
export interface BuildSite {
  readonly context: Context
  readonly client: ApiClient
  readonly stack: string
  readonly builder: Builder
  /** the platform to build for if a service names none */
  readonly platform: string
  /** shows the builder's output only if it fails, and no progress */
  readonly isQuiet: boolean
}

export interface BuiltService {
  readonly service: string
  readonly image: string
  /** one built image for each platform */
  readonly variants: readonly BuiltVariant[]
}

export interface BuiltVariant {
  /** the image's id on the builder's engine */
  readonly id: string
  readonly name: string
  readonly content: ImageContent
}

/** Checks that the cluster will accept the stack's images, and finds the builder. @throws {CliError} */
export async function openBuildSite(
  context: Context,
  client: ApiClient,
  stack: string,
  isQuiet: boolean,
): Promise<BuildSite> {
  const { Platforms } = await client.json<BuildPlatformsJson>('GET', `${imagesPath(stack)}/platforms`)
  const builder = await findBuilder(context.environment, async () => (await restrictedRole(client)) === undefined)
  // The builder's own platform is preferred if the cluster has it. Other platforms need emulation, which is slow and which many builders
  // lack.
  const platform = Platforms.includes(builder.platform) ? builder.platform : (Platforms[0] ?? builder.platform)
  return { context, client, stack, builder, platform, isQuiet }
}

export function imagesPath(stack: string): string {
  return `/swarmd/stacks/${encodeURIComponent(stack)}/images`
}

/**
 * @param service the key of a service that has `build`
 * @throws {CliError | ComposeError}
 */
export async function buildService(site: BuildSite, model: ComposeModel, service: string): Promise<BuiltService> {
  const { call, platforms } = recipeOf(site.stack, model, service)
  const repository = builtRepository(site.stack, service)
  const variants: BuiltVariant[] = []
  // One build for each platform, because the classic image store cannot hold an image with several.
  for (const platform of platforms.length > 0 ? platforms : [site.platform]) {
    const { id, content } = await runBuild(site, { service, platform, call })
    variants.push({ id, content, name: builtImageName({ repository, fingerprints: [fingerprint(content)] }) })
  }
  const fingerprints = [...new Set(variants.map(({ content }) => fingerprint(content)))]
  return { service, image: builtImageName({ repository, fingerprints }), variants }
}

/** @throws {ComposeError} for any mistake in the service's `build` */
export function recipeOf(
  stack: string,
  model: ComposeModel,
  service: string,
): { readonly call: BuildCall; readonly platforms: readonly string[] } {
  const { build, platform } = model.services.get(service) ?? ({} as Partial<ServiceModel>)
  if (!build) throw new CliError(`service ${service} has no build`)
  const platforms = platform ? [platform] : [...new Set(build.platforms)]
  if (platforms.length > LIMITS.buildPlatforms) {
    throw new ComposeError(build.at, `build.platforms has more than ${LIMITS.buildPlatforms} platforms`)
  }
  const invalid = platforms.find((one) => !/^[a-z0-9]+(?:\/[a-z0-9_.-]{1,20}){0,2}$/.test(one))
  if (invalid !== undefined) throw new ComposeError(build.at, `invalid platform ${invalid}: must be as linux/amd64`)
  return { call: buildArguments(stack, build, model), platforms }
}

/** The spec with the built image. Its tasks run only on nodes of the image's platforms. */
export function withBuiltImage(spec: ServiceSpec, { image, variants }: BuiltService): ServiceSpec {
  const { TaskTemplate: template, Labels } = spec
  const Platforms = variants.map(({ content }) => ({ Architecture: content.architecture, OS: content.os }))
  return {
    ...spec,
    Labels: { ...Labels, [STACK_IMAGE_LABEL]: image },
    TaskTemplate: {
      ...template,
      ContainerSpec: { ...template?.ContainerSpec, Image: image },
      Placement: { ...template?.Placement, Platforms },
    },
  }
}

async function runBuild(
  { context, stack, builder, isQuiet }: BuildSite,
  { service, platform, call }: { readonly service: string; readonly platform: string; readonly call: BuildCall },
): Promise<Pick<BuiltVariant, 'id' | 'content'>> {
  if (!isQuiet) context.stderr.write(`Building ${service} for ${platform}\n`)
  const repository = builtRepository(stack, service)
  // The result is found by a unique tag. Another build could move a shared tag, and with containerd's image store, --iidfile can give an id
  // that the engine does not know.
  const own = `${repository}:new-${new SystemRandom().id()}`
  const words = [
    ...(builder.hasBuildx ? ['buildx', 'build', '--load'] : ['build']),
    `--tag=${own}`,
    // This tag protects the last build from `docker image prune`, because the next build uses it as its cache.
    `--tag=${repository}:last-${platform.replaceAll('/', '-')}`,
    ...(platform === builder.platform ? [] : [`--platform=${platform}`]),
    ...call.flags,
    '--',
    call.context,
  ]
  const environment = { ...builder.environment, ...call.environment, DOCKER_DEFAULT_PLATFORM: undefined }
  const shown = isQuiet ? undefined : context.stderr
  const { isOk, output } = await runDocker(environment, words, { input: call.dockerfile, files: call.files, shown })
  if (!isOk) throw new CliError(`${output}the build of service ${service} failed, so nothing was changed`)
  const [inspected] = JSON.parse(await dockerOutput(builder, ['image', 'inspect', own])) as [{ readonly Id: string }]
  await dockerOutput(builder, ['image', 'rm', own])
  return { id: inspected.Id, content: inspectedContent(inspected) }
}
