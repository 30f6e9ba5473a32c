// Changes a network link from inside its container's network namespace (the sandbox). The engine sets up this end of
// the link when the container starts. Later, the data plane must change it itself: when the network's MTU changes, or
// when the link was deleted and must be replaced.

import { access } from 'node:fs/promises'
import { CodedError, errorMessage } from '../../lib/errors.ts'
import type { Log } from '../../lib/log.ts'
import { attachmentMac, containerPort } from '../records/data-plane-config.ts'
import type { LocalAttachment } from '../records/desired-state.ts'
import { type Commands, succeed } from './commands.ts'
import type { ListedLink } from './host-interfaces.ts'
import type { CommandResult } from './launcher.ts'

export interface Placement {
  /** The link's addresses, in CIDR notation. */
  readonly addresses: readonly string[]
  /** Next hops of the default routes; empty on networks without a default route. */
  readonly gateways: readonly string[]
}

/**
 * Sets the MTU of the link's end in the container. Never throws: after an error the container keeps its old MTU, and packets that are too
 * large are fragmented or lost.
 */
export async function setContainerMtu(
  commands: Commands,
  local: LocalAttachment,
  mtu: number,
  log: Log,
): Promise<void> {
  const { endpointId, sandbox = '' } = local
  if (!(await hasSandbox(local))) return
  try {
    const link = (await linksOf(commands, sandbox)).find(({ address }) => address === attachmentMac(local))
    if (!link || link.mtu === mtu) return
    await inside(commands, sandbox, [`link set ${link.ifname} mtu ${mtu}`])
    log.info({ endpointId, before: link.mtu, after: mtu }, "changed the MTU of a container's link to its network's")
  } catch (error) {
    log.warn({ endpointId, mtu, reason: errorMessage(error) }, "could not change the MTU of a container's link")
  }
}

/** Renames the link's end in the container. Never throws: after an error the link keeps its name. */
export async function renameContainerLink(
  commands: Commands,
  local: LocalAttachment,
  name: string,
  log: Log,
): Promise<void> {
  const { endpointId, sandbox = '' } = local
  try {
    const links = await linksOf(commands, sandbox)
    const old = links.find(({ address }) => address === attachmentMac(local))?.ifname
    if (old === undefined) return
    if (links.some(({ ifname }) => ifname === name)) throw new CodedError('NAME_IN_USE', 'another link has the name')
    await runIn(commands, sandbox, ['sysctl', '-qew', `net.ipv6.conf.${old}.keep_addr_on_down=1`])
    await inside(commands, sandbox, [
      `link set dev ${old} down`,
      `link set dev ${old} name ${name} up`,
      // the engine looks for the link under its old name when it removes the link from the container
      `link property add dev ${name} altname ${old}`,
    ])
  } catch (error) {
    log.warn({ endpointId, name, reason: errorMessage(error) }, "could not rename a container's link")
  }
}

/**
 * Replaces the IPv6 address `former` of a container's link, and the default route if it leads through this link. Never throws.
 * @returns false if this must be tried again, for example because the engine has not set up the link yet
 */
export async function renumberContainerLink(
  commands: Commands,
  local: LocalAttachment,
  move: { readonly former: string; readonly address: string; readonly gateway: string },
  log: Log,
): Promise<boolean> {
  const { endpointId, sandbox = '' } = local
  if (!(await hasSandbox(local))) return false
  try {
    const link = (await linksOf(commands, sandbox)).find(({ address }) => address === attachmentMac(local))
    if (!link?.flags.includes('UP')) return false
    const old = link.addr_info.find((one) => one.local === move.former)
    if (!old) return true
    const { ifname } = link
    const routes = await runIn(commands, sandbox, ['ip', '-6', 'route', 'show', 'default', 'dev', ifname])
    await inside(commands, sandbox, [
      `addr replace ${move.address}/${old.prefixlen} dev ${ifname} nodad`,
      ...(routes.stdout === '' ? [] : [`route replace ::/0 via ${move.gateway} dev ${ifname}`]),
      `addr del ${move.former}/${old.prefixlen} dev ${ifname}`,
    ])
    return true
  } catch (error) {
    log.warn({ endpointId, reason: errorMessage(error) }, "could not change the IPv6 address of a container's link")
    return false
  }
}

/**
 * Gives a container's link an IPv6 address and a default route. If the container already has an IPv6 default route through another network,
 * the new route applies only to packets from the new address, such as replies.
 * @param address in CIDR notation
 * @returns false if the engine has not set up the link yet
 * @throws {CodedError} KERNEL_REFUSED
 */
export async function addContainerIpv6(
  commands: Commands,
  local: LocalAttachment,
  address: string,
  gateway: string,
): Promise<boolean> {
  const { sandbox = '' } = local
  if (!(await hasSandbox(local))) return false
  const link = (await linksOf(commands, sandbox)).find((one) => one.address === attachmentMac(local))
  if (!link?.flags.includes('UP')) return false
  const { ifname } = link
  await enableIpv6(commands, sandbox, ifname)
  const { stdout: routes } = await runIn(commands, sandbox, ['ip', '-6', 'route', 'show', 'default'])
  const from = routes === '' ? '' : ` from ${address.split('/')[0]}`
  await inside(commands, sandbox, [
    `addr replace ${address} dev ${ifname} nodad`,
    ...(routes.includes(` via ${gateway} `) ? [] : [`route replace ::/0${from} via ${gateway} dev ${ifname}`]),
  ])
  return true
}

/** Whether the container's network namespace exists. */
export async function hasSandbox({ sandbox = '' }: LocalAttachment): Promise<boolean> {
  try {
    await access(sandbox)
    return true
  } catch {
    return false
  }
}

/**
 * Moves the container's end of a new link from the host's namespace into the container, and gives it the first free name there.
 * @throws {CodedError} KERNEL_REFUSED
 */
export async function moveIntoContainer(
  commands: Commands,
  local: LocalAttachment,
  placement: Placement,
): Promise<void> {
  const { endpointId, sandbox = '' } = local
  const links = await linksOf(commands, sandbox)
  const stale = links.filter(({ address }) => address === attachmentMac(local)).map(({ ifname }) => ifname)
  const taken = new Set(links.map(({ ifname }) => ifname).filter((name) => !stale.includes(name)))
  let number = 0
  while (taken.has(`eth${number}`)) number++
  const name = `eth${number}`
  const device = containerPort(endpointId)
  const moved = await commands.host('ip', ['link', 'set', device, 'netns', sandbox])
  succeed(moved, "cannot move a container's link")
  await inside(commands, sandbox, [
    ...stale.map((link) => `link del ${link}`),
    `link set ${device} name ${name} address ${attachmentMac(local)}`,
  ])
  if (placement.addresses.some((address) => address.includes(':'))) await enableIpv6(commands, sandbox, name)
  await inside(commands, sandbox, [
    ...placement.addresses.map((address) => `addr add ${address} dev ${name}${address.includes(':') ? ' nodad' : ''}`),
    `link set ${name} up`,
    ...placement.gateways.map(
      (via) => `route replace ${via.includes(':') ? '::/0' : 'default'} via ${via} dev ${name}`,
    ),
  ])
}

/** Enables IPv6 on a container's link, where it is disabled by default. Like the engine, we do so only for links with an IPv6 address. */
async function enableIpv6(commands: Commands, sandbox: string, name: string): Promise<void> {
  const setting = `net/ipv6/conf/${name}/disable_ipv6=0`
  succeed(await runIn(commands, sandbox, ['sysctl', '-qw', setting]), "cannot enable IPv6 on a container's link")
}

async function linksOf(commands: Commands, sandbox: string): Promise<readonly ListedLink[]> {
  const listing = await runIn(commands, sandbox, ['ip', '-j', 'addr', 'show'])
  return JSON.parse(succeed(listing, "cannot read a container's links")) as readonly ListedLink[]
}

async function inside(commands: Commands, sandbox: string, lines: readonly string[]): Promise<void> {
  const batch = await runIn(commands, sandbox, ['ip', '-batch', '-'], `${lines.join('\n')}\n`)
  succeed(batch, "cannot change a container's link")
}

function runIn(commands: Commands, sandbox: string, argv: readonly string[], input?: string): Promise<CommandResult> {
  return commands.host('nsenter', [`--net=${sandbox}`, ...argv], input)
}
