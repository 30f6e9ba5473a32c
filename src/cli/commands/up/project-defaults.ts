// Applies Compose's defaults for restarts, variables, builds, secrets and configs where they differ from those of a stack.

import { namesInLabels, type PayloadKind } from '../../../api/http/route-uses.ts'
import { withDefaultTag } from '../../../api/validation/image-reference.ts'
import type { ComposeModel, FileObjectModel, ServiceModel } from '../../compose/model.ts'
import { scopedName, stackLabels } from '../../compose/names.ts'

export function withProjectDefaults(stack: string, model: ComposeModel): ComposeModel {
  const builders = new Map(
    [...model.services].flatMap(([key, { build, image }]) =>
      build ? [[withDefaultTag(image || `${stack}-${key}`), build] as const] : [],
    ),
  )
  const services = [...model.services].map(([key, service]): [string, ServiceModel] => {
    // On one host, a service can run the image that another service builds.
    const build = service.build ?? builders.get(withDefaultTag(service.image ?? ''))
    return [key, withLiteralVariables(withRestart(build ? { ...service, build } : service))]
  })
  return withUsedObjects(stack, { ...model, services: new Map(services) })
}

/** Compose reads only the secrets and configs that a service uses; the files of an inactive profile may be missing. A route uses them too. */
export function withUsedObjects(stack: string, model: ComposeModel): ComposeModel {
  const all = [...model.services.values()]
  const routed = (kind: PayloadKind, objects: ComposeModel['secrets']): readonly { readonly source: string }[] => {
    const names = new Set(all.flatMap(({ deploy }) => namesInLabels(stack, stackLabels(stack, deploy?.labels), kind)))
    return [...objects].flatMap(([source, { name }]) =>
      names.has(name || scopedName(stack, source)) ? { source } : [],
    )
  }
  return {
    ...model,
    secrets: used(model.secrets, [...serviceReferences(model, 'secret'), ...routed('secret', model.secrets)]),
    configs: used(model.configs, [...serviceReferences(model, 'config'), ...routed('config', model.configs)]),
  }
}

/** What the services' containers and builds use; not what their routes name. */
export function serviceReferences(
  { services }: ComposeModel,
  kind: PayloadKind,
): readonly { readonly source?: string | undefined }[] {
  const all = [...services.values()]
  return kind === 'secret'
    ? all.flatMap(({ secrets = [], build }) => [...secrets, ...(build?.secrets ?? [])])
    : all.flatMap(({ configs = [], credential_spec }) => [...configs, { source: credential_spec?.config }])
}

/**
 * Without `restart`, Compose leaves an ended container alone. The condition `none` would also end the service when its node is drained or
 * lost, so only an explicit "no" gets it.
 */
function withRestart(service: ServiceModel): ServiceModel {
  const { restart = '', deploy } = service
  if (deploy?.restart_policy || !['', 'no', 'false'].includes(restart)) return service
  return { ...service, deploy: { ...deploy, restart_policy: { condition: restart === '' ? 'on-failure' : 'none' } } }
}

/** The cluster expands `{{…}}` in a variable. In a project, such a template is meant for the program, so it must arrive as text. */
export function literalValue(value: string): string {
  return value.replaceAll('{{', '{{"{{"}}')
}

function withLiteralVariables(service: ServiceModel): ServiceModel {
  const escaped = <T extends Pick<ServiceModel, 'environment'>>(owner: T): T => {
    const variables = [...(owner.environment ?? [])].map(
      ([name, value]) => [name, value && literalValue(value)] as const,
    )
    return { ...owner, environment: new Map(variables) }
  }
  return { ...escaped(service), ...(service.pre_start && { pre_start: service.pre_start.map(escaped) }) }
}

/** External ones stay, so that the deployment knows not to remove them. */
function used(
  objects: ReadonlyMap<string, FileObjectModel>,
  references: readonly { readonly source?: string | undefined }[],
): ReadonlyMap<string, FileObjectModel> {
  const names = new Set(references.map(({ source }) => source))
  return new Map([...objects].filter(([key, { external }]) => external || names.has(key)))
}
