// `swarmctl compose build`.

import type { Context } from '../../command.ts'
import { loadCompose } from '../../compose/load.ts'
import { scopedName } from '../../compose/names.ts'
import { buildService, openBuildSite, recipeOf } from '../../images/build-service.ts'
import { type Flags, keyValues } from '../../line/flags.ts'
import { requireManager } from '../stack/deploy.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { findProject } from '../up/find-project.ts'
import { withBuildFlags } from '../up/project-builds.ts'
import { withProjectDefaults } from '../up/project-defaults.ts'
import { type BuildFlags, PulledImages } from '../up/pulled-images.ts'
import { serviceKeyOf, withDependencies } from '../up/selection.ts'
import { withValidNames } from '../up/service-names.ts'
import { isQuiet } from './global-flags.ts'
import { flagVariables } from './run-variables.ts'

/** Builds on this machine, and changes nothing in the cluster. The next `up` repeats the build from the builder's cache, and deploys it. */
export async function build(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const { name: stack, files, settings } = await findProject(context, flags, names)
  const loaded = withValidNames(stack, withProjectDefaults(stack, loadCompose(files, settings).model), () => {})
  const named = names.length > 0 ? names.map((name) => serviceKeyOf(stack, loaded, name)) : [...loaded.services.keys()]
  const buildOf = (key: string) => loaded.services.get(key)?.build
  const chosen = (flags.on('with-dependencies') ? withDependencies(loaded, named) : named).filter(buildOf)
  if (chosen.length === 0) return void context.stderr.write('No services to build\n')
  // A service that runs the image of another one shares its build.
  const keys = chosen.filter((key, at) => chosen.findIndex((other) => buildOf(other) === buildOf(key)) === at)
  const repeated: BuildFlags = {
    args: keyValues((await flagVariables(context, flags, 'build-arg')).filter((text) => text.includes('='))),
    ssh: keyValues(flags.list('ssh')),
  }
  const model = withBuildFlags(loaded, () => ({ ...repeated, noCache: flags.on('no-cache'), pull: flags.on('pull') }))
  for (const key of keys) recipeOf(stack, model, key)
  const client = await context.client()
  const store = new PulledImages(context, (await requireManager(client)).Swarm?.Cluster?.ID ?? '', stack)
  const site = await openBuildSite(context, client, stack, isQuiet(flags))
  for (const key of keys) await buildService(site, model, key)
  const current = await stackServices(client, stack)
  const built = [...loaded.services.keys()]
    .filter((key) => keys.some((other) => buildOf(other) === buildOf(key)))
    .map((key) => {
      const name = scopedName(stack, key)
      const before = current.find(({ Spec }) => Spec.Name === name)?.Spec.TaskTemplate?.ContainerSpec?.Image ?? ''
      return [name, { image: '', before, flags: repeated, tag: loaded.services.get(key)?.image ?? '' }] as const
    })
  store.write({ ...store.read(), ...Object.fromEntries(built) })
}
