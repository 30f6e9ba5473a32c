// `--only stack=shop` and `--only service=web` select services of a Swarm, with the networks, secrets and configs that
// these services need.

import type { ServiceSpec } from '../../../../api/spec.ts'
import { STACK_LABEL } from '../../../../api/stacks/stack-plan.ts'
import { ValueError } from '../../../../lib/go-text/strconv.ts'
import { CliError } from '../../../line/cli-error.ts'
import { type Flag, parsed } from '../../../line/flags.ts'
import type { SwarmFile } from './swarm-file.ts'

interface Choice {
  readonly kind: 'stack' | 'service'
  readonly name: string
}

function parseChoice(text: string): Choice {
  const [, kind, name] = /^(stack|service)=(.+)$/.exec(text) ?? []
  if (kind === undefined || name === undefined) throw new ValueError('must be stack=NAME or service=NAME')
  return { kind: kind as Choice['kind'], name }
}

export const onlyFlag: Flag = {
  name: 'only',
  type: parsed('list', parseChoice),
  help: 'Only this stack or service ("stack=NAME", "service=NAME"), with the networks, secrets and configs that it needs',
}

/**
 * Leaves out all objects that the choices do not need. The settings of the swarm and its nodes stay, because placement
 * may depend on them.
 * @throws {CliError} if the stack or service does not exist
 */
export function only<T extends Omit<SwarmFile, 'sealed' | 'places'>>(file: T, choices: readonly string[]): T {
  if (choices.length === 0) return file
  const wanted = choices.map(parseChoice)
  const isOf = (name: string, labels: ServiceSpec['Labels'], { kind, name: given }: Choice) =>
    kind === 'stack' ? labels?.[STACK_LABEL] === given : name === given
  for (const choice of wanted) {
    if ([...file.services].some(([name, { Labels }]) => isOf(name, Labels, choice))) continue
    throw new CliError(`no such ${choice.kind}: ${choice.name}`)
  }
  const services = new Map([...file.services].filter(([name, { Labels }]) => wanted.some((c) => isOf(name, Labels, c))))
  const specs = [...services.values()]
  const stacks = wanted.filter(({ kind }) => kind === 'stack')
  const chosen = <V extends { readonly Labels?: ServiceSpec['Labels'] }>(
    objects: ReadonlyMap<string, V>,
    used: ReadonlySet<string | undefined>,
  ): ReadonlyMap<string, V> =>
    new Map([...objects].filter(([name, { Labels }]) => used.has(name) || stacks.some((c) => isOf('', Labels, c))))
  const containers = specs.map(({ TaskTemplate }) => TaskTemplate?.ContainerSpec)
  return {
    ...file,
    services,
    networks: chosen(file.networks, new Set(specs.flatMap(networkNames))),
    secrets: chosen(file.secrets, new Set(containers.flatMap((c) => (c?.Secrets ?? []).map((s) => s.SecretName)))),
    configs: chosen(file.configs, new Set(containers.flatMap((c) => (c?.Configs ?? []).map((s) => s.ConfigName)))),
  }
}

const networkNames = ({ TaskTemplate, Networks }: ServiceSpec) =>
  [...(TaskTemplate?.Networks ?? []), ...(Networks ?? [])].map(({ Target }) => Target)
