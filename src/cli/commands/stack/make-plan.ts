// Gets the plan of a deployment from swarmd, which makes the plan from one consistent state of the cluster. A Docker
// Engine cannot make plans. In this case swarmctl reads the cluster's objects and makes the plan itself, with the same
// code.

import type { NetworkJson, SecretJson, ServiceJson } from '../../../api/responses/docker-json.ts'
import { ANY_STACK, type StackPlan, type WantedStack } from '../../../api/stacks/stack-plan.ts'
import { displayImage, withDefaultTag } from '../../../api/validation/image-reference.ts'
import { type CurrentPayload, planStack } from '../../../planner/plan-stack.ts'
import { type ApiClient, orUndefined } from '../../docker/client.ts'
import { requireSupportedLevel } from '../../docker/oldest-daemon.ts'
import { CliError } from '../../line/cli-error.ts'
import { anyOf } from '../../line/flags.ts'
import { plannedFilters, stackConfigs, stackNetworks, stackSecrets } from './stack-objects.ts'

/**
 * @param stack a stack's name, or ANY_STACK for the objects that `wanted` names
 * @throws {CliError} with the names of missing objects that services refer to
 */
export async function makePlan(client: ApiClient, stack: string, wanted: WantedStack): Promise<StackPlan> {
  const plan = (await askForPlan(client, stack, wanted)) ?? (await planHere(client, stack, wanted))
  if (plan.Missing.length > 0) throw new CliError(plan.Missing.join('\n'))
  const kept = otherImages(plan, wanted)
  return kept.length === 0 ? plan : { ...plan, Warnings: [...(plan.Warnings ?? []), ...kept] }
}

/**
 * Warns about services that keep an image other than the one in the Compose files. This happens, as in Docker, if the image was changed by
 * hand, and the files still name the same image as in the last deployment.
 */
function otherImages({ Actions }: StackPlan, { Services }: WantedStack): readonly string[] {
  const named = new Map(Services.map(({ Spec }) => [Spec.Name, Spec.TaskTemplate?.ContainerSpec?.Image ?? '']))
  const shown = (image: string): string => displayImage(withDefaultTag(image.replace(/@.*/, '')))
  return Actions.flatMap(({ Name, Kept }) => {
    const [kept, wanted] = [Kept?.Image, named.get(Name)]
    if (!kept || !wanted || shown(kept) === shown(wanted)) return []
    return `service ${Name} keeps the image ${shown(kept)}, which was set outside the files. For ${shown(wanted)}, deploy with --resolve-image always`
  })
}

async function askForPlan(client: ApiClient, stack: string, body: WantedStack): Promise<StackPlan | undefined> {
  const path = stack === ANY_STACK ? '/swarmd/plan' : `/swarmd/stacks/${encodeURIComponent(stack)}/plan`
  const plan = await orUndefined(client.json<StackPlan>('POST', path, { body }))
  if (plan) requireSupportedLevel(plan.FeatureLevel)
  return plan
}

async function planHere(client: ApiClient, stack: string, wanted: WantedStack): Promise<StackPlan> {
  const isAny = stack === ANY_STACK
  const all = await client.json<ServiceJson[]>('GET', '/services', { filters: plannedFilters(stack) })
  const services = isAny ? all.filter(({ Spec }) => wanted.Services.some((each) => each.Spec.Name === Spec.Name)) : all
  const networks = isAny ? await client.json<NetworkJson[]>('GET', '/networks') : await stackNetworks(client, stack)
  const known = async (
    kind: 'secrets' | 'configs',
    own: readonly SecretJson[],
    wanted: readonly string[],
    used: readonly string[],
  ) => {
    const found: SecretJson[] = [...own]
    for (const name of wanted) {
      const one = await orUndefined(client.json<SecretJson>('GET', `/${kind}/${encodeURIComponent(name)}`))
      if (one) found.push(one)
    }
    const others = used.filter((name) => !wanted.includes(name))
    if (others.length > 0) {
      const filters = { name: anyOf(others) }
      found.push(...(await client.json<SecretJson[]>('GET', `/${kind}`, { filters })))
    }
    return [...new Map(found.map((each) => [each.ID, each])).values()].map(payload)
  }
  return planStack(stack, wanted, {
    networks: networks
      .filter(({ Name }) => !isAny || wanted.Networks.some((network) => network.Name === Name))
      .map(({ Id, Name, Labels }) => ({
        // The engine does not return all settings of a network. The wanted settings take their place, so the plan only
        // checks whether the network exists.
        ...wanted.Networks.find((network) => network.Name === Name),
        ...{ Id, Name, Version: 0, Labels: Labels ?? {} },
      })),
    secrets: await known(
      'secrets',
      isAny ? [] : await stackSecrets(client, stack),
      wanted.Secrets.map(({ Name }) => Name),
      wanted.Services.flatMap(({ Secrets }) => Secrets.map(({ SecretName = '' }) => SecretName)),
    ),
    configs: await known(
      'configs',
      isAny ? [] : await stackConfigs(client, stack),
      wanted.Configs.map(({ Name }) => Name),
      wanted.Services.flatMap(({ Configs }) => Configs.map(({ ConfigName = '' }) => ConfigName)),
    ),
    services: services.map(({ ID, Version, Spec, PreviousSpec }) => ({
      ...{ ID, Version: Version?.Index ?? 0, Spec, PreviousSpec },
    })),
    usedByOthers: new Set(),
    networkName: (target) => networks.find(({ Id }) => Id === target)?.Name ?? target,
    tasksReplaced: () => 0,
    tasksOf: () => 0,
  })
}

/**
 * Converts a secret or config of a Docker Engine for the plan. An engine never returns a secret's contents, so the plan gets no digest and
 * cannot detect changed contents. The engine refuses such a change itself.
 */
function payload({ ID, Version, Spec }: SecretJson): CurrentPayload {
  const { Name = '', Labels = {} } = Spec
  return { ID, Name, Labels, Version: Version?.Index ?? 0, Digest: undefined }
}
