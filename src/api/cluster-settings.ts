// Cluster settings that Docker's cluster spec has no field for. They are stored as labels of the cluster, because
// Docker's clients keep all labels when they change the spec. CLUSTER_SETTINGS lists names, accepted values and
// defaults.

import { isAgeRecipient } from '../lib/age-recipient.ts'
import { overlaps, parseCidr } from '../lib/cidr.ts'
import { durationMs } from '../lib/go-text/units.ts'
import { DEFAULT_INGRESS_SUBNET, INGRESS_PREFIX_MAX } from './defaults.ts'
import { LEVELS } from './feature-levels.ts'
import { HTTP_SETTINGS } from './http/http-settings.ts'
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
  subnetWithin,
  UNROUTED_SPACE,
} from './node-ranges.ts'
import { ACCESS_LABEL_PREFIX } from './remote-access.ts'
import type { Labels, SwarmSpec } from './spec.ts'
import { BINDS_LABEL, PLACE_RULE, VOLUMES_LABEL, WAIT_LABEL, WAIT_RULE } from './volumes/labels.ts'

export const CLUSTER_SETTING_PREFIX = 'io.swarmctl.'

/** Which Docker API a service gets when it mounts /var/run/docker.sock: swarmd's, or the engine's own. */
export const TASK_SOCKET_LABEL = 'io.swarmctl.task-docker-socket'

/** The subnet of the ingress network that `swarm init` creates. */
export const INGRESS_SUBNET_LABEL = 'io.swarmctl.ingress-subnet'

/** Nodes remove images and stopped containers that have been unused for this time; `off` disables the clean-up. */
export const CLEAN_UP_LABEL = 'io.swarmctl.clean-up'
/**
 * `true`: a node with little free disk space removes images and stopped containers after only 10 minutes without use,
 * even if CLEAN_UP_LABEL is `off` or a longer time.
 */
export const CLEAN_UP_ON_PRESSURE_LABEL = 'io.swarmctl.clean-up.on-pressure'

/**
 * Whether services may use options that give access to the host, such as privileged mode, devices, or the host's
 * namespaces.
 */
export const HOST_ACCESS_LABEL = 'io.swarmctl.host-access'

/** Whether tasks move to a node that joins or returns. */
export const REBALANCE_LABEL = 'io.swarmctl.rebalance'
/** How long a node that joins or returns has to be ready before tasks move there. */
export const REBALANCE_AFTER_LABEL = 'io.swarmctl.rebalance.after'
/** How many tasks rebalancing moves at the same time, in the whole cluster. */
export const REBALANCE_AT_ONCE_LABEL = 'io.swarmctl.rebalance.at-once'

/** The interval at which each manager writes a backup of the cluster; `off` disables backups. */
export const BACKUP_EVERY_LABEL = 'io.swarmctl.backup.every'
/** The folder on each manager that backups are written to. */
export const BACKUP_TO_LABEL = 'io.swarmctl.backup.to'
/** How many backups each manager keeps. */
export const BACKUP_KEEP_LABEL = 'io.swarmctl.backup.keep'
/** The public age key ("age1…") that backups are encrypted for. */
export const BACKUP_RECIPIENT_LABEL = 'io.swarmctl.backup.recipient'

export interface ClusterSetting {
  readonly label: string
  /** Managers below this feature level do not know the label, and refuse every change of the cluster's spec while it is set. */
  readonly featureLevel: number
  readonly summary: string
  /** the accepted values, as text for users */
  readonly accepted: string
  readonly byDefault: string
  /** values for command line completion */
  readonly examples: readonly string[]
  /** Only set if an existing cluster refuses to change this label: tells the user how to change the setting instead. */
  readonly later?: string
  accepts(value: string): boolean
}

function oneOf(...values: readonly string[]): Pick<ClusterSetting, 'accepted' | 'examples' | 'accepts'> {
  return { accepted: values.join(' or '), examples: values, accepts: (value) => values.includes(value) }
}

const MIN_CLEAN_UP_MS = 60_000
const MIN_BACKUP_MS = 60_000
const MAX_BACKUPS_KEPT = 10_000
const BACKUPS_KEPT = 28

export const MAX_REBALANCE_AT_ONCE = 100
const REBALANCE_AFTER_MS = 30_000

export const CLUSTER_SETTINGS: readonly ClusterSetting[] = [
  {
    label: REBALANCE_LABEL,
    featureLevel: LEVELS.basics,
    summary: 'whether tasks move to a node that joins or returns',
    byDefault: 'off',
    ...oneOf('off', 'on-join'),
  },
  {
    label: REBALANCE_AFTER_LABEL,
    featureLevel: LEVELS.basics,
    summary: 'how long such a node has to be ready before tasks move',
    byDefault: '30s',
    accepted: 'a duration such as 10s or 5m',
    examples: ['10s', '30s', '5m'],
    accepts: (value) => durationMs(value) !== undefined,
  },
  {
    label: REBALANCE_AT_ONCE_LABEL,
    featureLevel: LEVELS.basics,
    summary: 'how many tasks rebalancing moves at the same time',
    byDefault: '1',
    accepted: `a number from 1 to ${MAX_REBALANCE_AT_ONCE}`,
    examples: ['1', '2', '5'],
    accepts: (value) => atOnceOf(value) !== undefined,
  },
  {
    label: VOLUMES_LABEL,
    featureLevel: LEVELS.volumes,
    summary: 'whether a slot returns to the node that has its volumes',
    byDefault: 'stay; anywhere in a cluster that version 0.1 has created',
    examples: ['stay', 'anywhere'],
    ...PLACE_RULE,
  },
  {
    label: BINDS_LABEL,
    featureLevel: LEVELS.volumes,
    summary: 'whether a slot returns to the node that has its bind mounts',
    byDefault: 'anywhere',
    examples: ['stay', 'anywhere'],
    ...PLACE_RULE,
  },
  {
    label: WAIT_LABEL,
    featureLevel: LEVELS.volumes,
    summary: 'how long a node is down before copies replace its volumes',
    byDefault: '5m',
    examples: ['1m', '5m', 'never'],
    ...WAIT_RULE,
  },
  {
    label: TASK_SOCKET_LABEL,
    featureLevel: LEVELS.basics,
    summary: 'which Docker API a service gets when it binds /var/run/docker.sock',
    byDefault: 'swarmd',
    ...oneOf('swarmd', 'engine'),
  },
  {
    label: HOST_ACCESS_LABEL,
    featureLevel: LEVELS.basics,
    summary: 'whether services may be privileged, use devices of the node, or share its namespaces',
    byDefault: 'refuse',
    ...oneOf('refuse', 'allow'),
  },
  {
    label: CLEAN_UP_LABEL,
    featureLevel: LEVELS.basics,
    summary: 'when nodes remove unused images, and stopped containers that are not the swarm’s',
    byDefault: 'off',
    accepted: 'off, or the time since their last use, at least 1m (for example 24h)',
    examples: ['off', '24h', '168h'],
    accepts: (value) => value === 'off' || (durationMs(value) ?? 0) >= MIN_CLEAN_UP_MS,
  },
  {
    label: CLEAN_UP_ON_PRESSURE_LABEL,
    featureLevel: LEVELS.basics,
    summary: 'whether a node with low disk space removes them after 10 minutes',
    byDefault: 'false',
    ...oneOf('true', 'false'),
  },
  {
    label: BACKUP_EVERY_LABEL,
    featureLevel: LEVELS.scheduledBackups,
    summary: 'how often each manager writes a backup of the cluster',
    byDefault: 'off',
    accepted: 'off, or a duration of at least 1m (as 6h)',
    examples: ['off', '1h', '6h', '24h'],
    accepts: (value) => value === 'off' || (durationMs(value) ?? 0) >= MIN_BACKUP_MS,
  },
  {
    label: BACKUP_TO_LABEL,
    featureLevel: LEVELS.scheduledBackups,
    summary: 'the folder on each manager that backups are written to',
    byDefault: 'none',
    accepted: 'an absolute path',
    examples: ['/var/backups/swarm'],
    accepts: (value) => value.startsWith('/') && !value.includes('\0') && !value.split('/').includes('..'),
  },
  {
    label: BACKUP_KEEP_LABEL,
    featureLevel: LEVELS.scheduledBackups,
    summary: 'how many backups each manager keeps',
    byDefault: String(BACKUPS_KEPT),
    accepted: `a number from 1 to ${MAX_BACKUPS_KEPT}`,
    examples: ['7', '28'],
    accepts: (value) => keepOf(value) !== undefined,
  },
  {
    label: BACKUP_RECIPIENT_LABEL,
    featureLevel: LEVELS.scheduledBackups,
    summary: 'the age key that backups are sealed for',
    byDefault: 'none',
    accepted: 'the public half of an age key ("age1…", 62 characters)',
    examples: [],
    accepts: isAgeRecipient,
  },
  {
    label: INGRESS_SUBNET_LABEL,
    featureLevel: LEVELS.basics,
    summary: 'the subnet of the ingress network, in which each node has a block',
    byDefault: `${DEFAULT_INGRESS_SUBNET}, or another one that the first node has no route into`,
    accepted: `an IPv4 subnet of /8 to /${INGRESS_PREFIX_MAX} of private or shared addresses (${UNROUTED_SPACE.join(', ')}) outside of ${DEFAULT_NODE_RANGES.subnet}, as ${DEFAULT_INGRESS_SUBNET}`,
    examples: [DEFAULT_INGRESS_SUBNET, '172.31.0.0/16'],
    later:
      'remove the network with `swarmctl network rm ingress`, and create it again with `swarmctl network create -d overlay --ingress --subnet SUBNET ingress`',
    accepts: isIngressSubnet,
  },
  {
    label: NODE_SUBNET_LABEL,
    featureLevel: LEVELS.nodeRanges,
    summary: 'the subnet that each node uses for its containers’ way out and for WireGuard',
    byDefault: `${DEFAULT_NODE_RANGES.subnet}, or another one that the first node has no route into`,
    accepted: `an IPv4 subnet of /${NODE_SUBNET_PREFIXES.min} to /${NODE_SUBNET_PREFIXES.max} of private or shared addresses (${UNROUTED_SPACE.join(', ')})`,
    examples: [DEFAULT_NODE_RANGES.subnet, '10.238.0.0/15'],
    accepts: isNodeSubnet,
  },
  {
    label: ENTRY_ADDRESS_LABEL,
    featureLevel: LEVELS.nodeRanges,
    summary: 'the address to which each host redirects published ports',
    byDefault: `${DEFAULT_NODE_RANGES.entryAddress}, or another one that the first node has no route to`,
    accepted: `a private IPv4 address (${PRIVATE_SPACE.join(', ')}) that ends in 1 to ${ENTRY_BYTE_MAX}`,
    examples: [DEFAULT_NODE_RANGES.entryAddress, '10.237.254.77'],
    accepts: isEntryAddress,
  },
  ...RESERVED_RANGES.map((range) => ({
    label: range.label,
    featureLevel: LEVELS.reservedRanges,
    summary: range.summary,
    byDefault: `${DEFAULT_NODE_RANGES[range.field]}, or another one that the first node has no route into`,
    accepted: `a /${range.prefix} of ${range.space} in its shortest notation, as ${range.others[0]}${range.except.length > 0 ? `, but not ${range.except.join(', ')}` : ''}`,
    examples: [DEFAULT_NODE_RANGES[range.field], ...range.others],
    accepts: (value: string) => fitsRange(range, value),
  })),
  ...HTTP_SETTINGS,
]

function isIngressSubnet(value: string): boolean {
  const cidr = subnetWithin(value, UNROUTED_SPACE)
  const own = parseCidr(DEFAULT_NODE_RANGES.subnet)
  return cidr !== undefined && own !== undefined && cidr.prefix <= INGRESS_PREFIX_MAX && !overlaps(own, cidr)
}

/**
 * The error in the first invalid setting among the cluster's labels; undefined if all settings are valid. An unknown
 * label that begins with CLUSTER_SETTING_PREFIX is an error too.
 * @param stored the labels of an existing cluster. Those that stay as they are pass: another version may have written them, and they
 *   must not block an unrelated command.
 */
export function clusterSettingProblem(labels: Labels | undefined, stored?: Labels): string | undefined {
  const changes = (label: string): boolean => labels?.[label] !== stored?.[label]
  for (const [label, value] of Object.entries(labels ?? {})) {
    if (!label.startsWith(CLUSTER_SETTING_PREFIX) || !changes(label)) continue
    const setting = CLUSTER_SETTINGS.find((known) => known.label === label)
    if (setting === undefined) {
      const known = CLUSTER_SETTINGS.map((one) => one.label).join(', ')
      return `label ${label}: there is no such setting; the settings are ${known}`
    }
    if (!setting.accepts(value)) {
      return `label ${label}: invalid value ${JSON.stringify(value)}: must be ${setting.accepted}`
    }
  }
  const fixed = stored && CLUSTER_SETTINGS.find(({ label, later }) => later !== undefined && changes(label))
  if (fixed) return `label ${fixed.label}: only swarm init accepts it: ${fixed.later}`
  const missing = [BACKUP_TO_LABEL, BACKUP_RECIPIENT_LABEL].find((label) => !labels?.[label])
  const isScheduled = (labels?.[BACKUP_EVERY_LABEL] ?? 'off') !== 'off'
  if (missing && isScheduled && (changes(missing) || changes(BACKUP_EVERY_LABEL)))
    return `label ${BACKUP_EVERY_LABEL}: ${missing} is necessary as well`
  return undefined
}

/** The feature level from which every manager accepts this label of the cluster. */
export function clusterLabelLevel(label: string, value: string): number {
  const setting = CLUSTER_SETTINGS.find((known) => known.label === label)
  if (!setting) return LEVELS.basics
  const isLoose = durationMs(value) !== undefined && !/^(?:0|(?:\d+(?:\.\d+)?[^\d.]+)+)$/.test(value)
  return Math.max(setting.featureLevel, isLoose ? LEVELS.looseDurations : LEVELS.basics)
}

/** The settings and the accesses among the cluster's labels, without the user's own labels. */
export function settingsAndAccesses(labels: Labels | undefined): Labels {
  const isOurs = (label: string): boolean =>
    label.startsWith(CLUSTER_SETTING_PREFIX) || label.startsWith(ACCESS_LABEL_PREFIX)
  return Object.fromEntries(Object.entries(labels ?? {}).filter(([label]) => isOurs(label)))
}

export type TaskSocketKind = 'swarmd' | 'engine'

export function taskSocketOf(spec: SwarmSpec | undefined): TaskSocketKind {
  return spec?.Labels?.[TASK_SOCKET_LABEL] === 'engine' ? 'engine' : 'swarmd'
}

export function allowsHostAccess(spec: SwarmSpec | undefined): boolean {
  return spec?.Labels?.[HOST_ACCESS_LABEL] === 'allow'
}

/** The subnet that the user has chosen for the ingress network; undefined if the user has chosen none. */
export function ingressSubnetOf(spec: SwarmSpec | undefined): string | undefined {
  return spec?.Labels?.[INGRESS_SUBNET_LABEL]
}

/** When nodes remove unused images and stopped containers. */
export interface CleanUpSettings {
  /** nodes remove an image or stopped container after this time without use; undefined if CLEAN_UP_LABEL is `off` */
  readonly afterMs: number | undefined
  readonly onPressure: boolean
}

export function cleanUpOf(spec: SwarmSpec | undefined): CleanUpSettings {
  const after = spec?.Labels?.[CLEAN_UP_LABEL]
  return {
    afterMs: after === undefined || after === 'off' ? undefined : durationMs(after),
    onPressure: spec?.Labels?.[CLEAN_UP_ON_PRESSURE_LABEL] === 'true',
  }
}

export interface BackupSettings {
  readonly everyMs: number
  readonly folder: string
  readonly keep: number
  readonly recipient: string
}

/** The settings for regular backups; undefined if managers write none. */
export function backupSettings(spec: SwarmSpec | undefined): BackupSettings | undefined {
  const { Labels = {} } = spec ?? {}
  const everyMs = durationMs(Labels[BACKUP_EVERY_LABEL] ?? 'off')
  const folder = Labels[BACKUP_TO_LABEL]
  const recipient = Labels[BACKUP_RECIPIENT_LABEL]
  if (!everyMs || !folder || !recipient) return undefined
  return { everyMs, folder, recipient, keep: keepOf(Labels[BACKUP_KEEP_LABEL]) ?? BACKUPS_KEPT }
}

function keepOf(text: string | undefined): number | undefined {
  if (text === undefined || !/^[1-9]\d{0,4}$/.test(text)) return undefined
  return Number(text) <= MAX_BACKUPS_KEPT ? Number(text) : undefined
}

function atOnceOf(text: string | undefined): number | undefined {
  if (text === undefined || !/^\d{1,3}$/.test(text)) return undefined
  const atOnce = Number(text)
  return atOnce >= 1 && atOnce <= MAX_REBALANCE_AT_ONCE ? atOnce : undefined
}

export interface RebalanceSettings {
  readonly onJoin: boolean
  readonly afterMs: number
  readonly atOnce: number
}

export function rebalanceSettings(spec: SwarmSpec | undefined): RebalanceSettings {
  const labels = spec?.Labels
  return {
    onJoin: labels?.[REBALANCE_LABEL] === 'on-join',
    afterMs: durationMs(labels?.[REBALANCE_AFTER_LABEL] ?? '') ?? REBALANCE_AFTER_MS,
    atOnce: atOnceOf(labels?.[REBALANCE_AT_ONCE_LABEL]) ?? 1,
  }
}
