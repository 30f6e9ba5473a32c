// Checks a service that stands for a host outside the cluster.

import { CRONJOB_SCHEDULE_LABEL, cronjobOf } from '../../api/cron/swarm-cronjob.ts'
import { type NamedSubnet, networkSubnet, ownSubnets, refusedAddress } from '../../api/external/refused-address.ts'
import { nodeRangesOf } from '../../api/networks/node-ranges.ts'
import { hasJobMode } from '../../api/object-facts.ts'
import type { Service } from '../../api/objects.ts'
import { externalHost, standsForText } from '../../api/services/external-host.ts'
import { networkOwnerName } from '../../api/services/service-labels.ts'
import { HTTP_LABEL } from '../../api/settings/routes.ts'
import { SCHEDULE } from '../../api/settings/schedules.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { settingValue } from '../../api/settings/setting.ts'
import type { NetworkSpec, ServiceSpec } from '../../api/spec.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { parseAddress, widthOf } from '../../lib/ip/cidr.ts'
import { countText } from '../../lib/text/count-text.ts'
import { portOfRoute, routeReader } from '../http/service-routes.ts'
import { checkInWhole } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { replicas } from '../tasks/service-settings.ts'
import { requireServiceLabelLevels } from './required-level.ts'

const LABEL = SERVICE.external.label
const PROXY_PORTS: readonly number[] = [80, 443]
/** RFC 6761 §6.3, and the names in the usual /etc/hosts */
const LOOPBACK_NAME = /(^|\.)localhost(\.localdomain)?$|^ip6-(localhost|loopback)$/

/**
 * Refuses only what is new, so that a later network or node blocks no other change of the service.
 * @param planned networks that the deployment has yet to create
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkExternal(
  view: StoreView,
  spec: ServiceSpec,
  current: Service | undefined,
  planned: readonly NetworkSpec[] = [],
): void {
  const host = settingValue(SERVICE.external, spec.Labels)
  if (host === undefined) return
  checkInWhole(view, (whole) => {
    if (hasOldLabel(whole, spec, current)) return
    const isSameHost = host === externalHost(current?.spec)
    const conflict = conflictOf(spec)
    if (conflict) refuse(isSameHost ? `${conflict}. To run it in the cluster, remove the label` : conflict)
    const refused = isSameHost ? undefined : refusedHost(whole, host, planned)
    if (refused) refuse(`${refused}. Write the address at which other machines reach the host`)
    const known = isSameHost ? proxyPortsOf(whole, current?.spec) : []
    const port = proxyPortsOf(whole, spec).find((one) => !known.includes(one))
    const node = port && nodeAt(whole, host)
    if (node)
      refuse(
        `${host} is the address of node ${node}, where the proxy itself has port ${port}. Let the program listen on another port, and write that in the route, as in ${HTTP_LABEL}=example.com:8080`,
      )
  })
}

/** A rollback that brings the label back needs what a new label needs. @throws {CodedError} */
export function checkExternalRollback(view: StoreView, spec: ServiceSpec, current: Service | undefined): void {
  if (externalHost(spec) === undefined) return
  requireServiceLabelLevels(view, spec, current?.spec)
  checkExternal(view, spec, current)
}

/**
 * Refuses a pod whose owner stands for an outside host. The steps of a release skip this check, because they change one service at a time.
 * @param view lists the other services as they will be
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkExternalPod(view: StoreView, spec: ServiceSpec, before: ServiceSpec | undefined): void {
  const other = (isMeant: (one: ServiceSpec) => boolean): ServiceSpec | undefined =>
    view.list('service').find((one) => !one.oneOff && isMeant(one.spec))?.spec
  const advice = `remove network_mode or the label ${SERVICE.networkOf.label}`
  const joiner =
    externalHost(spec) && !externalHost(before) && other(({ Labels }) => networkOwnerName(Labels) === spec.Name)
  if (joiner) refuse(`${joiner.Name} shares the network of this service, which would have no task: ${advice} there`)
  const name = networkOwnerName(spec.Labels)
  const owner = name && name !== networkOwnerName(before?.Labels) && standsForText(other(({ Name }) => Name === name))
  if (owner) throw invalidArgument(`${owner}, and has no network to share: ${advice}`)
}

/** Says why no service may lead to the host, as in "::1 is a loopback address". Nodes check the addresses of other names. */
export function refusedHost(view: StoreView, host: string, planned: readonly NetworkSpec[] = []): string | undefined {
  const address = parseAddress(host)
  if (!address) return LOOPBACK_NAME.test(host) ? `${host} is a name of the loopback address` : undefined
  const inside = [
    ...view.list('network').flatMap(({ spec, allocated }) => subnetsIn(spec, allocated?.subnets)),
    ...planned.flatMap((spec) => subnetsIn(spec)),
    ...ownSubnets(nodeRangesOf(view.cluster()?.spec)),
  ]
  const what = refusedAddress(address, inside)
  return what && `${host} is ${what}`
}

/** Networks of other drivers, such as macvlan, have the subnet of the LAN, where outside hosts are. */
function subnetsIn(
  { Name = '', IPAMOptions, DriverConfiguration }: NetworkSpec,
  allocated: readonly { readonly subnet: string }[] = [],
): readonly NamedSubnet[] {
  const isOverlay = (DriverConfiguration?.Name || 'overlay') === 'overlay'
  const given = isOverlay ? (IPAMOptions?.Configs ?? []).flatMap(({ Subnet }) => Subnet ?? []) : []
  return [...allocated.map(({ subnet }) => subnet), ...given].map((subnet) => networkSubnet(Name, subnet))
}

/** What the spec has that a service without tasks cannot have, and what to write. */
function conflictOf(spec: ServiceSpec): string | undefined {
  const { Labels, Mode, EndpointSpec } = spec
  const cannot = 'a service that stands for an outside host cannot'
  const zero = 'write `replicas: 0` under `deploy`, or --replicas 0'
  const schedule = cronjobOf(spec) ? CRONJOB_SCHEDULE_LABEL : SCHEDULE.expression.label
  if (Labels?.[schedule] !== undefined) return `${cannot} have a schedule: remove the label ${schedule}`
  if (hasJobMode(spec) || Mode?.Global)
    return `${cannot} be ${Mode?.Global ? 'global' : 'a job'}: create it without a mode, and ${zero}`
  if (replicas(spec) > 0) return `${cannot} have ${countText(replicas(spec), 'replica')}: ${zero}`
  if (EndpointSpec?.Ports?.length)
    return `${cannot} publish ports: remove \`ports\`, or use --publish-rm. For HTTP, write a route with ${HTTP_LABEL}`
  if (networkOwnerName(Labels) !== undefined)
    return `${cannot} share the network of another: remove network_mode or the label ${SERVICE.networkOf.label}`
  return undefined
}

/**
 * Whether an older version has stored this value, for which the label had no meaning. The proof is a spec of the service that would be
 * refused today.
 */
function hasOldLabel(view: StoreView, { Name, Labels }: ServiceSpec, current: Service | undefined): boolean {
  const isProof = (one: ServiceSpec | undefined): boolean =>
    one !== undefined && one.Name === Name && one.Labels?.[LABEL] === Labels?.[LABEL] && conflictOf(one) !== undefined
  return [current?.spec, current?.previousSpec].some(isProof) || view.list('revision').some(({ spec }) => isProof(spec))
}

function proxyPortsOf(view: StoreView, spec: ServiceSpec | undefined): readonly number[] {
  return routeReader(view)(spec)
    .routes.filter(({ steps }) => !steps.some(({ kind }) => kind === 'redirect'))
    .map((route) => portOfRoute(route, []))
    .filter((port) => PROXY_PORTS.includes(port))
}

/** The name of the node that has this address. */
function nodeAt(view: StoreView, host: string): string | undefined {
  const address = parseAddress(host)
  const ofNodes = view.list('node').flatMap(({ id, description, status, dataPathAddress }) =>
    [status.address, dataPathAddress].flatMap((own): readonly NamedSubnet[] => {
      const family = parseAddress(own)?.family
      return family ? [{ subnet: `${own}/${widthOf(family)}`, what: description.Hostname || id }] : []
    }),
  )
  return address && refusedAddress(address, ofNodes)
}

function refuse(problem: string): never {
  throw invalidArgument(`label ${LABEL}: ${problem}`)
}
