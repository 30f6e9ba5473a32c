// Corrects a container's own entries in /etc/hosts. The engine lists all addresses under the host name, including that of the hidden egress
// link, so a program that looks up its own name could announce an unreachable address. Engine 28 also writes a network driver's IPv4
// addresses as IPv6 addresses (`::ffff:10.0.1.5`). Tasks are not affected: they get their hosts file from swarmd.

import { constants, open } from 'node:fs/promises'
import { containsAddress, parseAddress, parseCidr } from '../../lib/ip/cidr.ts'

/** A hosts file above this size is not corrected. The container can write to the file, so it may have any size. */
const FILE_BYTES_MAX = 1024 * 1024

/**
 * Returns the corrected text of a hosts file: IPv4 addresses lose the prefix `::ffff:`, and lines with an address in one of `subnets` are
 * removed. A line for the gateway address of such a subnet stays.
 */
export function correctedHosts(hosts: string, subnets: readonly string[]): string {
  const cidrs = subnets.flatMap((subnet) => parseCidr(subnet) ?? [])
  const isHidden = (line: string) => {
    const address = parseAddress(line.split('\t', 1)[0] ?? '')
    return address && cidrs.some((cidr) => containsAddress(cidr, address) && address.value !== cidr.base + 1n)
  }
  return hosts
    .replace(/^::ffff:(?=[\d.]+\t)/gm, '')
    .split('\n')
    .filter((line) => !isHidden(line))
    .join('\n')
}

/** @throws system errors */
export function correctHostsFile(path: string, subnets: readonly string[]): Promise<void> {
  return changeFile(path, (hosts) => correctedHosts(hosts, subnets))
}

/** The fields that are read from GET /containers/{id}/json. */
export interface NamedContainer {
  readonly Id?: string
  readonly HostsPath?: string
  readonly Config?: { readonly Hostname?: string; readonly Domainname?: string }
}

/** Adds the container's host name if it is missing: older engines remove it when the container leaves any network. Never rejects. */
export async function restoreOwnName(
  { Id, HostsPath = '', Config }: NamedContainer,
  addresses: readonly string[],
): Promise<void> {
  // If the hosts file is not the one that the engine created, the user has mounted it, and it must stay unchanged.
  if (!HostsPath.endsWith(`/${Id}/hosts`)) return
  const full = [Config?.Hostname, Config?.Domainname].filter(Boolean).join('.')
  const names = [...new Set([full, full.split('.')[0]])].join(' ')
  const lines = addresses.map((address) => `${address}\t${names}\n`).join('')
  // The file is missing if the container has been removed meanwhile.
  await changeFile(HostsPath, (hosts) => (hosts.includes(`\t${names}\n`) ? hosts : hosts + lines)).catch(() => {})
}

/** Changes the file in place, because it may be mounted. */
async function changeFile(path: string, change: (content: string) => string): Promise<void> {
  const file = await open(path, constants.O_RDWR | constants.O_NOFOLLOW)
  try {
    if ((await file.stat()).size > FILE_BYTES_MAX) return
    const before = await file.readFile('latin1')
    const after = change(before)
    if (after === before) return
    await file.write(after, 0, 'latin1')
    await file.truncate(after.length)
  } finally {
    await file.close()
  }
}
