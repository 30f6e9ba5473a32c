// Under Compose, a container's way out is `eth0`, and images of VPN servers masquerade their clients there. Ours is `ethgw0`. Pure.

import { CONTAINER_LABEL_PREFIX } from '../../../api/settings/containers.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import type { StackPlan } from '../../../api/stacks/stack-plan.ts'
import type { DesiredStack } from '../stack/desired-stack.ts'

/** IPsec's port. Below it are DNS, DHCP and HTTP/3, whose servers often have NET_ADMIN too. */
const LOWEST_VPN_PORT = 500

/** The remedy may be in a file that we cannot see, so only a new or changed service gets the warning. */
export function vpnWarnings(desired: DesiredStack, { Actions }: StackPlan): readonly string[] {
  return desired.services
    .map(({ Spec }) => Spec)
    .filter((spec) => looksLikeVpn(spec) && hasEgressLink(spec, desired))
    .filter((spec) => !spec.TaskTemplate?.ContainerSpec?.Env?.some((variable) => /ethgw0|eth\+/.test(variable)))
    .filter((spec) =>
      Actions.some(({ Kind, Name, Action }) => Kind === 'service' && Name === spec.Name && Action !== 'none'),
    )
    .map(
      ({ Name }) =>
        `service ${Name} may be a VPN server. Its way out is ethgw0, so its clients reach nothing outside if it masquerades on eth0. Let its iptables rules name eth+, which matches both: -o eth+ -j MASQUERADE. Many images have a setting for that, such as WG_DEVICE`,
    )
}

function looksLikeVpn({ Labels, TaskTemplate, EndpointSpec }: ServiceSpec): boolean {
  const { CapabilityAdd, Sysctls, Image = '' } = TaskTemplate?.ContainerSpec ?? {}
  const mayMasquerade =
    Labels?.[`${CONTAINER_LABEL_PREFIX}privileged`] === 'true' ||
    (CapabilityAdd ?? []).some((name) => name === 'CAP_NET_ADMIN' || name === 'ALL')
  const forwards = Object.entries(Sysctls ?? {}).some(([name, value]) => /forward(ing)?$/.test(name) && value === '1')
  const hasVpnPort = (EndpointSpec?.Ports ?? []).some(
    ({ Protocol, TargetPort = 0 }) => Protocol === 'udp' && TargetPort >= LOWEST_VPN_PORT,
  )
  return mayMasquerade && (forwards || hasVpnPort || /vpn|wireguard/.test(Image))
}

/** A network of the node has a way out of its own, and an internal one has none. An external network counts as an overlay. */
function hasEgressLink({ TaskTemplate }: ServiceSpec, { networks }: DesiredStack): boolean {
  const open = (TaskTemplate?.Networks ?? []).flatMap(({ Target = '' }) => {
    if (['host', 'none', 'bridge'].includes(Target)) return Target
    const own = networks.own.find(({ Name }) => Name === Target)
    return own?.Internal ? [] : own?.Driver || 'overlay'
  })
  return open.length > 0 && open.every((driver) => driver === 'overlay')
}
