// The flags of `swarm init`, `update` and `ca`, and the functions that apply them to the cluster's spec.

import { isIP } from 'node:net'
import type { SwarmJson } from '../../../api/responses/docker-json.ts'
import { CLUSTER } from '../../../api/settings/cluster.ts'
import type { ExternalCa, SwarmSpec } from '../../../api/spec.ts'
import { errorMessage } from '../../../lib/errors.ts'
import { parseCsvRecord } from '../../../lib/go-text/csv.ts'
import { cut, ValueError } from '../../../lib/go-text/strconv.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { ApiClient } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import {
  durationType,
  type Flag,
  type Flags,
  type FlagType,
  intType,
  keyValues,
  labelType,
  parsed,
  textType,
  uintType,
} from '../../line/flags.ts'
import { damageInPem, readText } from '../../line/text-file.ts'

const DEFAULT_LISTEN_HOST = '0.0.0.0'
const DEFAULT_PORT = '2377'

/** Completes a listen address such as "eth0", ":2377" or "10.0.0.1" to host:port. @throws {ValueError} */
export function parseListenAddress(text: string): string {
  const [scheme = '', after = ''] = text.includes('://') ? text.split('://', 2) : ['tcp', text]
  if (scheme !== 'tcp') throw new ValueError(`Invalid proto, expected tcp: ${text}`)
  const match = /^(\[[^\]]*\]|[^:/]*)(?::(\d*))?$/.exec(after)
  if (!match) throw new ValueError(`invalid bind address format: ${text}`)
  const [, host, port] = match
  return `${host || DEFAULT_LISTEN_HOST}:${port || DEFAULT_PORT}`
}

export const listenAddressType: FlagType = parsed('node-addr', parseListenAddress)

export const addressPoolType: FlagType = parsed('ipNetSlice', (text) => {
  for (const pool of text.split(',')) {
    const [ip = '', prefix = ''] = pool.trim().split('/')
    const bits = isIP(ip) === 4 ? 32 : 128
    if (isIP(ip) === 0 || !/^\d+$/.test(prefix) || Number(prefix) > bits) {
      throw new ValueError(`invalid string being converted to CIDR: ${pool}`)
    }
  }
})

export function addressPoolsOf(flags: Flags): readonly string[] {
  return flags.list('default-addr-pool').flatMap((text) => text.split(',').map((pool) => pool.trim()))
}

/** Parses "protocol=cfssl,url=…,cacert=FILE,option=value". @throws {ValueError} */
function parseExternalCa(text: string): ExternalCa {
  const options: Record<string, string> = {}
  let protocol = false
  let url: string | undefined
  let caCert = ''
  for (const field of parseCsvRecord(text)) {
    const { before: key, after: value, found } = cut(field, '=')
    if (!found) throw new ValueError(`invalid field '${field}' must be a key=value pair`)
    switch (key.toLowerCase()) {
      case 'protocol':
        if (value.toLowerCase() !== 'cfssl') throw new ValueError(`unrecognized external CA protocol ${value}`)
        protocol = true
        break
      case 'url':
        url = value
        break
      case 'cacert':
        caCert = readCertificate(value)
        break
      default:
        options[key] = value
    }
  }
  if (!protocol) throw new ValueError('the external-ca option needs a protocol= parameter')
  if (url === undefined) throw new ValueError('the external-ca option needs a url= parameter')
  return { Protocol: 'cfssl', URL: url, Options: options, CACert: caCert }
}

function readCertificate(path: string): string {
  let text: string
  try {
    text = readText(path, damageInPem)
  } catch (error) {
    throw new ValueError(`unable to read CA cert for external CA: ${errorMessage(error)}`)
  }
  if (!text.includes('-----BEGIN ')) throw new ValueError('CA cert for external CA must be in PEM format')
  return text
}

/** The value is the path of a file, which must contain PEM. */
export const pemFileType: FlagType = parsed('pem-file', readPem)

export function readPem(path: string): string {
  const text = readText(path, damageInPem)
  if (!text.includes('-----BEGIN ')) throw new ValueError('file contents must be in PEM format')
  return text
}

export const caFlags: readonly Flag[] = [
  {
    name: 'cert-expiry',
    type: durationType,
    help: 'Validity period for node certificates (ns|us|ms|s|m|h)',
    shownDefault: '2160h0m0s',
  },
  {
    name: 'external-ca',
    type: parsed('external-ca', parseExternalCa),
    help: 'Specifications of one or more certificate signing endpoints',
  },
]

/** Flags for settings that the spec stores as labels. */
const backupFlags: readonly (Flag & { readonly label: string })[] = [
  {
    name: 'backup-every',
    label: CLUSTER.backupEvery.label,
    type: textType,
    help: 'Have each manager write a backup after this time ("6h", "off")',
  },
  {
    name: 'backup-keep',
    label: CLUSTER.backupKeep.label,
    type: uintType,
    help: 'Backups that each manager keeps',
    shownDefault: '28',
  },
  {
    name: 'backup-recipient',
    label: CLUSTER.backupRecipient.label,
    type: textType,
    help: 'Age key that these backups are sealed for (age1…)',
  },
  {
    name: 'backup-to',
    label: CLUSTER.backupTo.label,
    type: textType,
    help: 'Folder on each manager that they are written to',
  },
]

/** The flags that set labels of the swarm. */
export const LABEL_FLAG_NAMES: readonly string[] = ['label-add', ...backupFlags.map(({ name }) => name)]

export const specFlags: readonly Flag[] = [
  ...backupFlags,
  ...caFlags,
  {
    name: 'dispatcher-heartbeat',
    type: durationType,
    help: 'Dispatcher heartbeat period (ns|us|ms|s|m|h)',
    shownDefault: '5s',
  },
  { name: 'max-snapshots', type: uintType, help: 'Number of additional Raft snapshots to retain' },
  {
    name: 'snapshot-interval',
    type: uintType,
    help: 'Number of log entries between Raft snapshots',
    shownDefault: '10000',
  },
  {
    name: 'label-add',
    type: labelType,
    help: 'Add or update a label of the swarm, such as a setting ("key=value")',
    complete: { scope: 'cluster', withValues: true },
  },
  { name: 'task-history-limit', type: intType, help: 'Task history retention limit', shownDefault: '5' },
]

/** The spec that `swarm init` starts from. It has the same fields as the empty spec of the docker CLI. */
export const EMPTY_SPEC: SwarmSpec = {
  Labels: {},
  Orchestration: {},
  Raft: { ElectionTick: 0, HeartbeatTick: 0 },
  Dispatcher: {},
  CAConfig: {},
  TaskDefaults: {},
  EncryptionConfig: { AutoLockManagers: false },
}

/** Applies the flags to the spec. External CAs without a certificate of their own get `trustRoot`. */
export function changedSwarmSpec(spec: SwarmSpec, flags: Flags, trustRoot: string | undefined): SwarmSpec {
  const historyLimit = flags.int('task-history-limit')
  const heartbeat = flags.duration('dispatcher-heartbeat')
  const keep = flags.uint('max-snapshots')
  const interval = flags.uint('snapshot-interval')
  const labels: Record<string, string> = { ...spec.Labels, ...keyValues(flags.list('label-add')) }
  for (const { name, label } of backupFlags) if (flags.changed(name)) labels[label] = flags.text(name)
  for (const key of flags.list('label-rm')) {
    if (!(key in labels)) throw new CliError(`key ${printable(key)} doesn't exist in the swarm's labels`)
    delete labels[key]
  }
  return {
    ...spec,
    Labels: labels,
    Orchestration: {
      ...spec.Orchestration,
      ...(historyLimit === undefined ? {} : { TaskHistoryRetentionLimit: historyLimit }),
    },
    Dispatcher: { ...spec.Dispatcher, ...(heartbeat === undefined ? {} : { HeartbeatPeriod: heartbeat }) },
    Raft: {
      ...spec.Raft,
      ...(keep === undefined ? {} : { KeepOldSnapshots: keep }),
      ...(interval === undefined ? {} : { SnapshotInterval: interval }),
    },
    EncryptionConfig: {
      ...spec.EncryptionConfig,
      ...(flags.changed('autolock') ? { AutoLockManagers: flags.on('autolock') } : {}),
    },
    CAConfig: changedCaConfig(spec.CAConfig, flags, trustRoot),
  }
}

/** Applies only `caFlags`: the validity of node certificates, and external CAs. */
export function changedCaConfig(
  config: SwarmSpec['CAConfig'],
  flags: Flags,
  trustRoot: string | undefined,
): NonNullable<SwarmSpec['CAConfig']> {
  const expiry = flags.duration('cert-expiry')
  const externals = flags.list('external-ca').map(parseExternalCa)
  return {
    ...config,
    ...(expiry === undefined ? {} : { NodeCertExpiry: expiry }),
    ...(externals.length > 0
      ? { ExternalCAs: externals.map((ca) => (ca.CACert || !trustRoot ? ca : { ...ca, CACert: trustRoot })) }
      : {}),
  }
}

/**
 * Changes the cluster's spec. `rotate` says which tokens or keys to replace: rotateWorkerToken, rotateManagerToken, rotateManagerUnlockKey.
 */
export async function updateSwarm(
  client: ApiClient,
  change: (swarm: SwarmJson) => SwarmJson['Spec'],
  rotate: Readonly<Record<string, boolean>> = {},
): Promise<{ readonly before: SwarmJson['Spec']; readonly after: SwarmJson['Spec'] }> {
  const swarm = await client.json<SwarmJson>('GET', '/swarm')
  const after = change(swarm)
  await client.text('POST', '/swarm/update', {
    query: {
      version: String(swarm.Version?.Index ?? 0),
      rotateWorkerToken: false,
      rotateManagerToken: false,
      rotateManagerUnlockKey: false,
      ...rotate,
    },
    body: after,
  })
  return { before: swarm.Spec, after }
}
