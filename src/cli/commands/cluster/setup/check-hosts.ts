// Finds what would keep hosts from becoming nodes. Each finding says what to do. Pure.

import { oldResticText } from '../../../../api/backups/restic-release.ts'
import { SNAP_ENGINE, SNAP_ENGINE_ADVICE } from '../../../../api/nodes/snap-engine.ts'
import { IN_USER_NAMESPACE, USER_NAMESPACE_REFUSAL } from '../../../../api/nodes/user-namespace.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { compareVersions } from '../../../../lib/text/compare-versions.ts'
import type { HostFacts } from '../hosts/host-facts.ts'
import { missingModulesText } from '../hosts/kernel-modules.ts'
import { fileFor, noFileText, type PackageFile } from '../package/package-source.ts'
import { CONTROL_PORT } from './reach.ts'

const OLDEST_ENGINE = '20.10'
const OLDEST_GLIBC = '2.28'
const NEEDED_BYTES = 1024 ** 3
const MAX_CLOCK_GAP_MS = 30_000
const PROXY_PORTS = ['80/tcp', '443/tcp']

/**
 * Checks a host that is in no cluster yet.
 * @param files the files of --package
 */
export function checkNewHost(host: HostFacts, files: readonly PackageFile[], dataPort: number): readonly string[] {
  const { login, system, architecture, glibc, engine, packager, missingPrograms, missingModules } = host
  if (system !== 'Linux') return [`${login}: it runs ${system || 'an unknown system'}, and nodes need Linux`]
  const file = fileFor(files, host)
  const installer = file ? file.packager : packager === 'apt' ? 'apt' : 'none'
  const isKnown = architecture === 'amd64' || architecture === 'arm64'
  const ports = [CONTROL_PORT, `${dataPort}/udp`].filter((port) => host.usedPorts.includes(port))
  const findings = [
    !isKnown && `its architecture is ${architecture}, and nodes need amd64 or arm64`,
    isKnown &&
      host.is32Bit &&
      'it runs a 32-bit system on a 64-bit kernel: install a 64-bit system, such as "Raspberry Pi OS (64-bit)" or Debian 12',
    missingModules.refused.length > 0 &&
      missingModulesText(host.kernel, [...new Set([...missingModules.refused, ...missingModules.unlisted])]),
    compareVersions(glibc || '0', OLDEST_GLIBC) < 0 &&
      `it has ${glibc ? `glibc ${glibc}` : 'no glibc'}: use a system with glibc ${OLDEST_GLIBC} or later, such as Debian 12`,
    host.userNamespace === 'refused' && `it ${USER_NAMESPACE_REFUSAL}`,
    host.userNamespace === 'untried' &&
      `it ${IN_USER_NAMESPACE}, where overlay networks may not work: use a virtual machine, or install nftables there so that this command can try it`,
    !host.hasSystemd && 'it does not run systemd: start swarmd there by hand, and use "swarmctl swarm join"',
    !engine && installer !== 'apt' && 'it has no Docker Engine: install one, because swarmctl does that only with apt',
    engine?.version &&
      compareVersions(engine.version, OLDEST_ENGINE) < 0 &&
      `its Docker Engine is ${engine.version}: upgrade it to ${OLDEST_ENGINE} or later`,
    engine?.isInSwarm &&
      'its engine is in a Docker Swarm. Save that first: install our package on one of its managers, and run "swarmctl -H unix:///var/run/docker.sock swarm import --output swarm.yml" there. Then run "docker swarm leave --force" on this host; on the last manager, that deletes the services and secrets',
    installer === 'none' &&
      missingPrograms.length > 0 &&
      `it lacks ${missingPrograms.join(', ')}: install iproute, nftables and conntrack-tools there`,
    !engine?.isInSwarm &&
      ports.length > 0 &&
      `another program listens on ${ports.join(' and ')}: stop it ("ss -tulpn" names it)`,
    host.freeBytes < NEEDED_BYTES && 'it has less than 1 GiB free for /usr or /var: make room',
  ]
  return [
    ...findings.flatMap((text) => (text ? [`${login}: ${text}`] : [])),
    ...(isKnown && files.length > 0 && !file ? [noFileText(host)] : []),
  ]
}

/** What does not keep a new host from joining, but will be in the way later. */
export function hostWarnings(host: HostFacts): readonly string[] {
  const { login, usedPorts, hasSnapEngine, missingModules } = host
  const ports = PROXY_PORTS.filter((port) => usedPorts.includes(port))
  const warnings = [
    ports.length > 0 &&
      `another program listens on ${ports.join(' and ')}, so this node cannot serve the cluster's sites`,
    hasSnapEngine && `it has ${SNAP_ENGINE}. ${SNAP_ENGINE_ADVICE}`,
    missingModules.unlisted.length > 0 && missingModulesText(host.kernel, missingModules.unlisted),
    resticWarning(host.restic),
  ]
  return warnings.flatMap((text) => (text ? [`${login}: ${text}`] : []))
}

export function resticWarning(version: string | undefined): string | undefined {
  const text = version === undefined ? undefined : oldResticText(version)
  return text && `backups will not work on this node, because ${text}`
}

/** Splits the hosts into those that differ, and findings about logins that lead to a host that is already listed. */
export function withoutRepeats(hosts: readonly HostFacts[]): {
  readonly distinct: readonly HostFacts[]
  readonly findings: readonly string[]
} {
  const groups = [...groupBy(hosts, (host) => `${host.bootId} ${host.machineId} ${host.hostname}`).values()]
  return {
    distinct: groups.flatMap((group) => group.slice(0, 1)),
    findings: groups.filter(({ length }) => length > 1).map((group) => `${names(group)} are one host: list it once`),
  }
}

/** Finds equal names and machine ids. Nodes that have joined with them are left in peace. */
export function checkIdentities(hosts: readonly HostFacts[]): readonly string[] {
  const clashes = (key: (host: HostFacts) => string): readonly (readonly [string, readonly HostFacts[]])[] =>
    [...groupBy(hosts, key)].filter(
      ([value, group]) =>
        value !== '' && group.length > 1 && group.some(({ membership }) => membership.kind === 'none'),
    )
  return [
    ...clashes(({ hostname }) => hostname).map(
      ([name, group]) => `${names(group)} have the same name, ${name}: rename with "hostnamectl set-hostname NAME"`,
    ),
    ...clashes(({ machineId }) => machineId).map(
      ([, group]) =>
        `${names(group)} have the same machine id: on each copy, run "rm -f /etc/machine-id /var/lib/dbus/machine-id; systemd-machine-id-setup", and reboot`,
    ),
  ]
}

/**
 * Compares each clock with the cluster's, or else with the middle one of the hosts. This machine's clock only connects the readings, so it
 * may be wrong. A slow login widens a reading, and never causes a finding.
 */
export function checkClocks(
  hosts: readonly HostFacts[],
  cluster: HostFacts['clockAheadMs'] | undefined,
): readonly string[] {
  const middle = hosts.toSorted((a, b) => a.clockAheadMs.least - b.clockAheadMs.least)[hosts.length >> 1]
  const reference = cluster ?? middle?.clockAheadMs
  if (!reference) return []
  return hosts.flatMap(({ login, clockAheadMs: { least, most } }) => {
    const [aheadMs, behindMs] = [least - reference.most, reference.least - most]
    const gapMs = Math.max(aheadMs, behindMs)
    if (!(gapMs > MAX_CLOCK_GAP_MS)) return []
    const gap = `${Math.round(gapMs / 1000)} s ${aheadMs > 0 ? 'ahead of' : 'behind'}`
    return [
      `${login}: its clock is ${gap} that of ${cluster ? 'the cluster' : middle?.login}: run "timedatectl set-ntp true" on both`,
    ]
  })
}

function names(hosts: readonly HostFacts[]): string {
  return hosts.map(({ login }) => login).join(' and ')
}
