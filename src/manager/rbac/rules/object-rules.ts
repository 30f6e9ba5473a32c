// The networks, secrets and configs that a deployer may create.

import { PROXY } from '../../../api/settings/proxy.ts'
import type { ConfigSpec, NetworkSpec, SecretSpec } from '../../../api/spec.ts'
import { VERSION_OF_LABEL } from '../../../api/stacks/stack-plan.ts'
import { ENCRYPTED_OPTION, MTU_OPTION } from '../../../api/validation/object-checks.ts'
import { containsCidr, parseCidr } from '../../../lib/ip/cidr.ts'
import { ANY, checkFields, type Fields, only } from './check-fields.ts'
import { settingViolations } from './label-rules.ts'
import { nameViolations, ownsName, stackIn } from './stack-names.ts'
import type { Scope, Violation } from './violation.ts'

const PRIVATE_RANGES: readonly string[] = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16', 'fc00::/7']
/** The shortest prefix of a deployer's subnet, by address family. A wider subnet would use up the address pools of all stacks. */
const WIDEST_PREFIX = { 4: 16, 6: 48 } as const

const NETWORK: Fields<NetworkSpec> = {
  Name: ANY,
  Labels: (labels) => settingViolations('network', labels),
  DriverConfiguration: {
    Name: only('network', 'has another driver than overlay', 'overlay'),
    Options: (options) =>
      Object.keys(options)
        .filter((name) => name !== ENCRYPTED_OPTION && name !== MTU_OPTION)
        .map((name) => ({ rule: 'network-option', does: `has the option ${name}` })),
  },
  EnableIPv4: ANY,
  EnableIPv6: ANY,
  Internal: ANY,
  Attachable: ANY,
  Ingress: only('network', 'is the ingress network'),
  IPAMOptions: {
    Driver: {
      Name: only('network-option', 'has an IPAM driver', 'default'),
      Options: only('network-option', 'has IPAM options'),
    },
    Configs: { Subnet: subnetViolations, IPRange: ANY, Gateway: ANY, AuxiliaryAddresses: ANY },
  },
  ConfigFrom: only('network', 'takes its settings from a network of the nodes'),
  Scope: ANY,
}

/** Templating is allowed: a template can read only the secrets and configs of the task that mounts it, and those are checked. */
const CONFIG: Fields<ConfigSpec> = {
  Name: ANY,
  Labels: ANY,
  Data: ANY,
  Templating: { Name: ANY, Options: ANY },
}

const SECRET: Fields<SecretSpec> = {
  ...CONFIG,
  Driver: only('secret-driver', 'has a driver, which could fetch any secret of its vault'),
}

export function networkViolations(spec: NetworkSpec, scope: Scope): readonly Violation[] {
  return [...nameViolations(spec, scope), ...checkFields(NETWORK, spec, scope)]
}

export function payloadViolations(kind: 'secret' | 'config', spec: SecretSpec, scope: Scope): readonly Violation[] {
  return [
    ...nameViolations(spec, scope),
    ...checkFields(kind === 'secret' ? SECRET : CONFIG, spec, scope),
    ...settingViolations(kind, spec.Labels ?? {}),
    ...versionViolations(kind, spec, scope),
  ]
}

function subnetViolations(text: string): readonly Violation[] {
  const subnet = parseCidr(text)
  const isPrivate = subnet && PRIVATE_RANGES.some((range) => containsCidr(parseCidr(range)!, subnet))
  if (isPrivate && subnet.prefix >= WIDEST_PREFIX[subnet.family]) return []
  return [{ rule: 'network-option', does: `has the subnet ${text}, which is public or wider than a /16 (IPv6: /48)` }]
}

/**
 * Refuses a secret or config that would count as a new version of one outside the stack. Routes and the cluster's ACME settings use the
 * newest version of a name, whichever stack has created it.
 */
function versionViolations(
  kind: 'secret' | 'config',
  { Name = '', Labels = {} }: SecretSpec,
  scope: Scope,
): readonly Violation[] {
  const { view, stack } = scope
  const base = Labels[VERSION_OF_LABEL]
  const ofCluster = view.cluster()?.spec.Labels?.[(kind === 'secret' ? PROXY.acmeEab : PROXY.acmeTrust).label]
  const foreign = view.list(kind).filter(({ spec }) => stackIn(spec) !== stack)
  const isTaken = (name: string): boolean =>
    name === ofCluster || foreign.some(({ spec }) => (spec.Labels?.[VERSION_OF_LABEL] ?? spec.Name) === name)
  const name = base ?? Name
  if (!isTaken(name) && (base === undefined || ownsName(scope, base))) return []
  return [{ rule: 'name', does: `would count as a version of ${name}, which is not of its stack` }]
}
