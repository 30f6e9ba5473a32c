// The settings of the cluster, except those of its HTTP proxy.

import { isAgeRecipient } from '../../lib/crypto/age-recipient.ts'
import { durationMs, parseBytes } from '../../lib/go-text/units.ts'
import { overlaps, parseCidr } from '../../lib/ip/cidr.ts'
import {
  DEFAULT_NODE_RANGES,
  ENTRY_ADDRESS_LABEL,
  ENTRY_BYTE_MAX,
  fitsRange,
  isEntryAddress,
  isNodeSubnet,
  NODE_SUBNET_LABEL,
  NODE_SUBNET_PREFIXES,
  PRIVATE_SPACE,
  RESERVED_RANGES,
  type ReservedRange,
  subnetWithin,
  UNROUTED_SPACE,
} from '../networks/node-ranges.ts'
import { DEFAULT_INGRESS_SUBNET, INGRESS_PREFIX_MAX } from '../validation/defaults.ts'
import { durationFrom, flag, formatOf, numberFrom, oneOf, textThat } from './formats.ts'
import { type Format, rowMaker, type Setting } from './setting.ts'

export const MAX_REBALANCE_AT_ONCE = 100
const MINUTE_MS = 60_000

const row = rowMaker(['cluster'])

export const CLUSTER = {
  rebalance: row({
    label: 'io.swarmctl.rebalance',
    help: 'whether tasks move to a node that joins, or returns from being down, drained or paused; tasks with data on their node never do',
    format: oneOf('off', 'on-join'),
    byDefault: 'off',
  }),
  rebalanceAfter: row({
    label: 'io.swarmctl.rebalance.after',
    help: 'how long such a node must be ready before tasks move',
    format: formatOf('a duration such as 10s or 5m', ['10s', '30s', '5m'], durationMs),
    byDefault: '30s',
  }),
  rebalanceAtOnce: row({
    label: 'io.swarmctl.rebalance.at-once',
    help: 'how many tasks of the cluster rebalancing moves at the same time',
    format: numberFrom(1, MAX_REBALANCE_AT_ONCE, /^\d{1,3}$/, ['1', '2', '5']),
    byDefault: '1',
  }),
  taskSocket: row({
    label: 'io.swarmctl.task-docker-socket',
    help: 'which Docker API a service gets when it binds /var/run/docker.sock',
    format: oneOf('swarmd', 'engine'),
    byDefault: 'swarmd',
  }),
  hostAccess: row({
    label: 'io.swarmctl.host-access',
    help: 'whether services may be privileged, use devices of the node, or share its namespaces',
    format: oneOf('refuse', 'allow'),
    byDefault: 'refuse',
  }),
  encryption: row({
    label: 'io.swarmctl.encryption',
    help: 'whether all traffic of containers between nodes goes through WireGuard',
    format: oneOf('off', 'on'),
    unset: 'the cluster sets `on` once its nodes reach each other over public addresses',
  }),
  resume: row({
    label: 'io.swarmctl.resume',
    help: 'whether a node that finds no leader after a boot starts the tasks that it ran; this puts their secrets on its disk',
    format: flag('true', 'false'),
    byDefault: 'false',
  }),
  transferPort: row({
    label: 'io.swarmctl.transfer-port',
    help: 'the TCP port on which nodes send volumes and images to each other; with off, the leader passes them on',
    format: formatOf('off, or a port from 1024 to 65535', ['off', '7946'], offOrPort),
    byDefault: '7946',
  }),
  cleanUp: row({
    label: 'io.swarmctl.clean-up',
    help: 'when nodes remove unused images, and stopped containers that are not the cluster’s',
    format: offOrMinutes('off, or the time since their last use, at least 1m (for example 24h)', ['24h', '168h']),
    byDefault: 'off',
  }),
  cleanUpOnPressure: row({
    label: 'io.swarmctl.clean-up.on-pressure',
    help: 'whether a node that is short of disk removes them after 10 minutes, also if clean-up is off',
    format: flag('true', 'false'),
    byDefault: 'false',
  }),
  logsSize: row({
    label: 'io.swarmctl.logs.size',
    help: 'how much disk each node gives to the compressed logs of ended tasks; off deletes them',
    format: formatOf('off, or a size from 1MiB to 10GiB', ['off', '100MiB', '2GiB'], offOrLogBytes),
    byDefault: '512MiB',
  }),
  logsAge: row({
    label: 'io.swarmctl.logs.age',
    help: 'how long a node keeps the log of a task after its end',
    format: durationFrom('10m', '366d', ['24h', '7d', '30d']),
    byDefault: '7d',
  }),
  backupEvery: row({
    label: 'io.swarmctl.backup.every',
    help: 'how often each manager writes a backup of the cluster; needs backup.to and backup.recipient',
    format: offOrMinutes('off, or a duration of at least 1m (as 6h)', ['1h', '6h', '24h']),
    byDefault: 'off',
  }),
  backupTo: row({
    label: 'io.swarmctl.backup.to',
    help: 'the folder on each manager that backups are written to',
    format: textThat(
      'an absolute path',
      ['/var/backups/swarm'],
      (text) => text.startsWith('/') && !text.includes('\0') && !text.split('/').includes('..'),
    ),
  }),
  backupKeep: row({
    label: 'io.swarmctl.backup.keep',
    help: 'how many backups each manager keeps',
    format: numberFrom(1, 10_000, /^[1-9]\d{0,4}$/, ['7', '28']),
    byDefault: '28',
  }),
  backupRecipient: row({
    label: 'io.swarmctl.backup.recipient',
    help: 'the age key that backups are sealed for',
    format: textThat('the public half of an age key ("age1…", 62 characters)', [], isAgeRecipient),
  }),
  auditRecords: row({
    label: 'io.swarmctl.audit.records',
    help: 'how many records the audit log keeps; a record counts once for each 512 bytes',
    format: numberFrom(100, 100_000, /^[1-9]\d{2,5}$/, ['5000', '20000', '100000']),
    byDefault: '20000',
  }),
}

export const ADDRESS_RANGES = {
  ingressSubnet: row({
    label: 'io.swarmctl.ingress-subnet',
    help: 'the subnet of the ingress network, in which each node has a block',
    format: textThat(
      `an IPv4 subnet of /8 to /${INGRESS_PREFIX_MAX} of private or shared addresses (${UNROUTED_SPACE.join(', ')}) outside of ${DEFAULT_NODE_RANGES.subnet}, as ${DEFAULT_INGRESS_SUBNET}`,
      [DEFAULT_INGRESS_SUBNET, '10.255.0.0/16'],
      isIngressSubnet,
    ),
    unset: firstFree(DEFAULT_INGRESS_SUBNET),
    later:
      'remove the network with `swarmctl network rm ingress`, and create it again with `swarmctl network create -d overlay --ingress --subnet SUBNET ingress`',
  }),
  nodeSubnet: row({
    label: NODE_SUBNET_LABEL,
    help: 'the subnet that each node uses for its containers’ outbound traffic and for WireGuard',
    format: textThat(
      `an IPv4 subnet of /${NODE_SUBNET_PREFIXES.min} to /${NODE_SUBNET_PREFIXES.max} of private or shared addresses (${UNROUTED_SPACE.join(', ')})`,
      [DEFAULT_NODE_RANGES.subnet, '10.238.0.0/15'],
      isNodeSubnet,
    ),
    unset: firstFree(DEFAULT_NODE_RANGES.subnet),
  }),
  entryAddress: row({
    label: ENTRY_ADDRESS_LABEL,
    help: 'the address to which each host redirects published ports',
    format: textThat(
      `a private IPv4 address (${PRIVATE_SPACE.join(', ')}) that ends in 1 to ${ENTRY_BYTE_MAX}`,
      [DEFAULT_NODE_RANGES.entryAddress, '10.237.254.77'],
      isEntryAddress,
    ),
    unset: firstFree(DEFAULT_NODE_RANGES.entryAddress),
  }),
  ...Object.fromEntries(RESERVED_RANGES.map((range) => [range.field, reservedRange(range)])),
}

function reservedRange(range: ReservedRange): Setting<string> {
  const { label, summary, field, prefix, space, others, except } = range
  return row({
    label,
    help: summary,
    format: textThat(
      `a /${prefix} of ${space} in its shortest notation, as ${others[0]}${except.length > 0 ? `, but not ${except.join(', ')}` : ''}`,
      [DEFAULT_NODE_RANGES[field], ...others],
      (text) => fitsRange(range, text),
    ),
    unset: firstFree(DEFAULT_NODE_RANGES[field]),
  })
}

function firstFree(range: string): string {
  return `${range}, or another one if the first node has a route there`
}

function offOrMinutes(accepted: string, examples: readonly string[]): Format<number | 'off'> {
  return formatOf(accepted, ['off', ...examples], (text) => {
    const givenMs = durationMs(text) ?? 0
    return text === 'off' ? text : givenMs >= MINUTE_MS ? givenMs : undefined
  })
}

function offOrPort(text: string): number | 'off' | undefined {
  if (text === 'off') return text
  return /^[1-9]\d{3,4}$/.test(text) && Number(text) >= 1024 && Number(text) <= 65_535 ? Number(text) : undefined
}

/** Parses a size from 1 MiB to 10 GiB into bytes. Returns 0 for `off`, and undefined for any other text. */
function offOrLogBytes(text: string): number | undefined {
  if (text === 'off') return 0
  if (!/^\d{1,11}(?:\.\d{1,3})? ?(?:[kmg](?:i?b)?|b)?$/i.test(text)) return undefined
  const bytes = parseBytes(text)
  return bytes >= 2 ** 20 && bytes <= 10 * 2 ** 30 ? bytes : undefined
}

function isIngressSubnet(text: string): boolean {
  const cidr = subnetWithin(text, UNROUTED_SPACE)
  const own = parseCidr(DEFAULT_NODE_RANGES.subnet)
  return cidr !== undefined && own !== undefined && cidr.prefix <= INGRESS_PREFIX_MAX && !overlaps(own, cidr)
}
