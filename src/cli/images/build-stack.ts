// `--build` for a whole stack. All services are built before the first image is sent, so a failed build changes nothing.

import { builtRepository } from '../../api/images/built-image.ts'
import type { WantedService } from '../../api/stacks/stack-plan.ts'
import type { Context } from '../command.ts'
import type { ComposeModel, ServiceModel } from '../compose/model.ts'
import { scopedName } from '../compose/names.ts'
import type { ApiClient } from '../docker/client.ts'
import { type BuiltService, buildService, openBuildSite, recipeOf, withBuiltImage } from './build-service.ts'
import { sendImage } from './send-image.ts'

export interface BuiltStack {
  /** the given services, with the built images */
  readonly services: readonly WantedService[]
  /** sends the images to the nodes */
  readonly send: () => Promise<void>
}

/**
 * The model as it is deployed with --build. A service with `build` gets a placeholder image and no pull policy. Secrets that only builds
 * use are not sent to the cluster.
 */
export function modelForBuilds(stack: string, model: ComposeModel): ComposeModel {
  const all = [...model.services.values()]
  const ofBuilds = new Set(all.flatMap(({ build }) => build?.secrets ?? []).map(({ source }) => source))
  for (const { source } of all.flatMap(({ secrets }) => secrets ?? [])) ofBuilds.delete(source ?? '')
  const services = [...model.services].map(([key, service]): [string, ServiceModel] => {
    const { pull_policy: _, ...rest } = service
    return [key, service.build ? { ...rest, image: builtRepository(stack, key) } : service]
  })
  const secrets = [...model.secrets].filter(([key]) => !ofBuilds.has(key))
  return { ...model, services: new Map(services), secrets: new Map(secrets) }
}

/**
 * Builds the services in `wanted` that have `build`.
 * @param model the unchanged model of the Compose files
 * @throws {CliError | ComposeError}
 */
export async function buildStack(
  context: Context,
  client: ApiClient,
  { stack, model, isQuiet }: { readonly stack: string; readonly model: ComposeModel; readonly isQuiet: boolean },
  wanted: readonly WantedService[],
): Promise<BuiltStack> {
  const names = new Set(wanted.map(({ Spec }) => Spec.Name))
  const keys = [...model.services].flatMap(([key, { build }]) =>
    build && names.has(scopedName(stack, key)) ? [key] : [],
  )
  if (keys.length === 0) return { services: wanted, send: async () => {} }
  for (const key of keys) recipeOf(stack, model, key)
  const site = await openBuildSite(context, client, stack, isQuiet)
  const built = new Map<string | undefined, BuiltService>()
  for (const key of keys) built.set(scopedName(stack, key), await buildService(site, model, key))
  return {
    services: wanted.map((service) => {
      const image = built.get(service.Spec.Name)
      return image ? { ...service, Spec: withBuiltImage(service.Spec, image) } : service
    }),
    send: async () => {
      for (const image of built.values()) await sendImage(site, image)
    },
  }
}
