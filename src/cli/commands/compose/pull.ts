// `swarmctl compose pull`.

import { validKey } from '../../../api/projects/compose-key.ts'
import { STACK_IMAGE_LABEL } from '../../../api/stacks/stack-plan.ts'
import { withDefaultTag } from '../../../api/validation/image-reference.ts'
import { quote } from '../../../lib/go-text/fmt.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { isExternal } from '../../compose/is-external.ts'
import { loadCompose } from '../../compose/load.ts'
import { scopedName } from '../../compose/names.ts'
import { registryAuth } from '../../docker/registry-auth.ts'
import { CliError } from '../../line/cli-error.ts'
import type { Flags } from '../../line/flags.ts'
import { resolveImage } from '../service/image-digest.ts'
import { requireManager } from '../stack/deploy.ts'
import { withImage } from '../stack/desired-stack.ts'
import { stackServices } from '../stack/stack-objects.ts'
import { findProject } from '../up/find-project.ts'
import { PulledImages } from '../up/pulled-images.ts'
import { withDependencies } from '../up/selection.ts'
import { isQuiet } from './global-flags.ts'

/** Finds the registry's digests for the next `up`. Each node downloads its images then, before it stops a task. */
export async function pull(context: Context, flags: Flags, names: readonly string[]): Promise<void> {
  const policy = flags.text('policy')
  if (!['', 'always', 'missing'].includes(policy))
    throw new CliError(`invalid --policy option ${quote(policy)}: use missing or always`)
  const project = await findProject(context, flags, names)
  const { name: stack } = project
  const { model } = loadCompose(project.files, project.settings)
  const unknown = names.find((name) => !model.services.has(name))
  if (unknown !== undefined) throw new CliError(`no such service: ${unknown}`)
  const keys =
    names.length === 0 ? [...model.services.keys()] : flags.on('include-deps') ? withDependencies(model, names) : names
  const client = await context.client()
  const store = new PulledImages(context, (await requireManager(client)).Swarm?.Cluster?.ID ?? '', stack)
  const current = await stackServices(client, stack)
  const pulled = { ...store.read() }
  const failures: string[] = []
  for (const key of keys) {
    if (isExternal(model.services.get(key)!)) continue
    const { image, build, pull_policy } = model.services.get(key)!
    const name = scopedName(stack, validKey(stack, key))
    const deployed = current.find(({ Spec }) => Spec.Name === name)?.Spec
    if (!image || ['never', 'build'].includes(pull_policy ?? '') || (build && flags.on('ignore-buildable'))) continue
    const isDeployed = deployed?.Labels?.[STACK_IMAGE_LABEL] === image
    if (policy === '' ? isKeptByFile(pull_policy, image, isDeployed) : policy === 'missing' && isDeployed) continue
    const options = { query: true, registryAuth: await registryAuth(context, image) }
    const { spec, warning } = await resolveImage(context, client, withImage({}, image), options)
    if (warning !== undefined) {
      const text = `${key}: the registry did not give out ${printable(image)}: check the name, and \`docker login\``
      if (build || flags.on('ignore-pull-failures')) context.stderr.write(`${text}\n`)
      else failures.push(text)
      continue
    }
    const [found, before] = [spec, deployed].map((one) => one?.TaskTemplate?.ContainerSpec?.Image ?? '') as [
      string,
      string,
    ]
    pulled[name] = { image: found, before }
    if (!isQuiet(flags))
      context.stderr.write(`${key}: ${found === before ? 'is up to date' : `the next up runs ${found}`}\n`)
  }
  store.write(pulled)
  if (failures.length > 0) throw new CliError(failures.join('\n'))
}

/** As in Compose, `pull_policy: missing` still pulls the tag `latest`. */
function isKeptByFile(policy: string | undefined, image: string, isDeployed: boolean): boolean {
  return (
    (policy === 'missing' || policy === 'if_not_present') && isDeployed && !withDefaultTag(image).endsWith(':latest')
  )
}
