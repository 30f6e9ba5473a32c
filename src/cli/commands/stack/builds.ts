// The flag --build of `stack deploy` and `stack plan`. The code of src/cli/images/ is loaded only with the flag.

import { parseBuiltImage } from '../../../api/images/built-image.ts'
import type { WantedService } from '../../../api/stacks/stack-plan.ts'
import type { Context } from '../../command.ts'
import type { ComposeModel } from '../../compose/model.ts'
import type { ApiClient } from '../../docker/client.ts'
import type { BuiltStack } from '../../images/build-stack.ts'
import { CliError } from '../../line/cli-error.ts'
import { type Flag, type Flags, switchType } from '../../line/flags.ts'
import { readCompose } from './compose-input.ts'

export const buildFlag: Flag = {
  name: 'build',
  type: switchType,
  help: 'Build the images of services that have "build"; a deployment sends them to the nodes',
}

const building = () => import('../../images/build-stack.ts')

/** Returns the Compose model to deploy: adapted for building with --build, and unchanged without it. */
export async function modelToDeploy(flags: Flags, stack: string, files: ComposeModel): Promise<ComposeModel> {
  return flags.on('build') ? (await building()).modelForBuilds(stack, files) : files
}

/** Builds the images of the services that have `build`. Without --build, the services are returned unchanged. */
export async function buildImages(
  context: Context,
  client: ApiClient,
  flags: Flags,
  { stack, files }: { readonly stack: string; readonly files: ComposeModel },
  services: readonly WantedService[],
): Promise<BuiltStack> {
  if (!flags.on('build')) return { services, send: async () => {} }
  const { buildStack } = await building()
  const isQuiet = flags.on('quiet') || flags.on('quiet-build')
  return await buildStack(context, client, { stack, model: files, isQuiet }, services)
}

/**
 * Builds the images of a saved plan again, because the plan has only their names. Each must turn out identical to the planned image.
 * @returns a function that sends the images to the nodes
 */
export async function buildPlannedImages(
  context: Context,
  client: ApiClient,
  flags: Flags,
  stack: string,
  planned: readonly WantedService[],
): Promise<() => Promise<void>> {
  const imageOf = ({ Spec }: WantedService): string => Spec.TaskTemplate?.ContainerSpec?.Image ?? ''
  const wanted = planned.filter((service) => parseBuiltImage(imageOf(service)))
  if (wanted.length === 0) return async () => {}
  if (!flags.on('build') || !flags.changed('compose-file')) {
    throw new CliError('the plan has built images, which must be sent: add --build and --compose-file')
  }
  const files = await readCompose(context, flags, { onWarning: () => {} })
  const { services, send } = await buildImages(context, client, flags, { stack, files }, wanted)
  const changed = services.find((service, at) => imageOf(service) !== imageOf(wanted[at]!))
  if (changed) throw new CliError(`the build of ${changed.Spec.Name} differs from the image in the plan: plan again`)
  return send
}
