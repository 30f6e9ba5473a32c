// Finds services that Traefik may ignore because of its own settings. The proxy sees only labels, so it would make them public.

import type { ServiceSpec } from '../api/spec.ts'
import { traefikFlags } from './traefik-flags.ts'

export interface StackService {
  readonly name: string
  readonly spec: ServiceSpec
}

export interface HiddenServices {
  /** services that the Traefik of this stack does not serve */
  readonly problems: readonly string[]
  /** services for which the stack does not tell, because Traefik's settings are elsewhere or name constraints */
  readonly doubts: readonly string[]
}

const PROVIDER = String.raw`--providers\.(?:docker|swarm)\.`
const HIDES_BY_DEFAULT = new RegExp(String.raw`${PROVIDER}exposedbydefault[= ](?:false|f|0)(?!\S)`, 'i')
const HAS_CONSTRAINTS = new RegExp(`${PROVIDER}constraints[= ]`, 'i')
const REMEDY = 'To keep it private, add traefik.enable=false'

/** @param routed the services whose Traefik labels give routes */
export function hiddenServices(all: readonly StackService[], routed: readonly StackService[]): HiddenServices {
  const flags = all.map(({ spec }) => traefikFlags(spec.TaskTemplate?.ContainerSpec ?? {})).join(' ')
  const unmarked = routed.filter(({ spec }) => !Object.keys(spec.Labels ?? {}).some(isEnable))
  const about = (services: readonly StackService[], text: string): readonly string[] =>
    services.map(({ name }) => `service ${name}: ${text}, but the proxy serves it. ${REMEDY}`)
  const constrained = HAS_CONSTRAINTS.test(flags) ? about(routed, "Traefik's constraints may hide it") : []
  if (HIDES_BY_DEFAULT.test(flags))
    return { problems: about(unmarked, 'Traefik hides it, as it lacks traefik.enable=true'), doubts: constrained }
  const unknown = about(unmarked, 'a Traefik with exposedByDefault=false hides it, as it lacks traefik.enable=true')
  return { problems: [], doubts: [...constrained, ...unknown] }
}

function isEnable(label: string): boolean {
  return label.toLowerCase().trim() === 'traefik.enable'
}
