// Swarm's API has no fields for some container settings. This file converts them to labels of the service, which the
// nodes apply (api/services/container-labels.ts, api/stacks/depends-on.ts).

import { containerLabel, containerOptionProblem } from '../../api/services/container-labels.ts'
import { SERVICE } from '../../api/settings/services.ts'
import type { Labels, MountSpec } from '../../api/spec.ts'
import { type Dependency, type DependencyCondition, dependencyLabels } from '../../api/stacks/depends-on.ts'
import { errorMessage } from '../../lib/errors.ts'
import { quote } from '../../lib/go-text/fmt.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { parseBytes, parseDuration } from '../../lib/go-text/units.ts'
import { readText } from '../line/text-file.ts'
import { compact, located } from './fields.ts'
import { hookLabels } from './hooks.ts'
import type { DependencyModel, DeviceRequestModel, Dictionary, ServiceModel, Texts } from './model.ts'
import { scopedName } from './names.ts'
import { ComposeError } from './node.ts'

/**
 * @param needed the services that this service's tasks wait for, each with its condition
 * @throws {ComposeError | ValueError}
 */
export function extraLabels(
  stack: string,
  service: ServiceModel,
  needed: readonly (readonly [string, DependencyModel])[],
): Labels {
  const values = compact<Record<string, string>>(containerValues(service) as Record<string, string>)
  const labels: Record<string, string> = { ...hookLabels(service) }
  if (service.joins !== undefined) labels[SERVICE.networkOf.label] = scopedName(stack, service.joins)
  for (const [name, value] of Object.entries(values)) {
    // A value is empty if the file uses a variable that is not set. Such a setting is left out.
    if (value === '') continue
    const key = KEYS[name] ?? name.replaceAll('-', '_')
    const label = containerLabel(name)
    const problem = containerOptionProblem(label, value)
    if (problem) throw new ComposeError(service.keyAt.get(key) ?? service.at, `${key}: ${problem}`)
    labels[label] = value
  }
  const dependencies = needed.map(
    ([name, { condition, required }]): Dependency => ({
      service: scopedName(stack, name),
      condition: CONDITIONS[condition],
      ...(!required && { isOptional: true }),
    }),
  )
  return { ...labels, ...dependencyLabels(dependencies) }
}

/** Maps the name of a label to its key in the Compose file, where the two names differ. */
const KEYS: Readonly<Record<string, string>> = {
  blkio: 'blkio_config',
  'device-requests': 'gpus',
  userns: 'userns_mode',
}

const CONDITIONS: Readonly<Record<DependencyModel['condition'], DependencyCondition>> = {
  service_started: 'started',
  service_healthy: 'healthy',
  service_completed_successfully: 'completed',
}

function containerValues(service: ServiceModel): Readonly<Record<string, string | undefined>> {
  return {
    annotations: pairs(service.annotations),
    blkio: service.blkio_config && JSON.stringify(service.blkio_config),
    cgroup: service.cgroup ?? service.cgroupns_mode,
    'cgroup-parent': service.cgroup_parent,
    'cpu-count': numberText(service.cpu_count),
    'cpu-percent': numberText(service.cpu_percent),
    'cpu-period': microseconds(service, 'cpu_period'),
    'cpu-quota': microseconds(service, 'cpu_quota'),
    'cpu-rt-period': microseconds(service, 'cpu_rt_period'),
    'cpu-rt-runtime': microseconds(service, 'cpu_rt_runtime'),
    'cpu-shares': numberText(service.cpu_shares),
    cpuset: service.cpuset,
    'device-cgroup-rules': list(service.device_cgroup_rules),
    'device-requests': deviceRequests([
      ...(service.gpus ?? []).map((request) => ({ capabilities: ['gpu'], ...request })),
      ...(service.deploy?.resources?.reservations?.devices ?? []),
    ]),
    devices: list(service.devices),
    domainname: service.domainname,
    ipc: namespace(service, 'ipc', ['private', 'shareable', 'none', 'host']),
    'mac-address': service.mac_address,
    'mem-swappiness': numberText(service.mem_swappiness),
    'memswap-limit': swap(service),
    'oom-kill-disable': service.oom_kill_disable ? 'true' : undefined,
    pid: namespace(service, 'pid', ['host']),
    privileged: service.privileged ? 'true' : undefined,
    runtime: service.runtime,
    'security-opt': list(service.security_opt?.map((option) => securityOption(option, service))),
    'shm-size': shmSize(service),
    'storage-opt': pairs(service.storage_opt),
    tmpfs: pairs(kernelTmpfs(service)),
    userns: namespace(service, 'userns_mode', ['host']),
    uts: namespace(service, 'uts', ['host']),
  }
}

const numberText = (value: number | undefined) => (value === undefined ? undefined : String(value))

/** Joins the items with commas, or returns JSON if commas would be ambiguous. */
function list(items: Texts | undefined): string | undefined {
  if (!items?.length) return undefined
  const isPlain = items.every((item) => item === item.trim() && item !== '' && !/^\[|,/.test(item))
  return isPlain ? items.join(',') : JSON.stringify(items)
}

const pairs = (values: Dictionary | undefined): string | undefined =>
  values?.size ? JSON.stringify(Object.fromEntries(values)) : undefined

/** Runs `read`. If it throws, the error gets the position of the key. */
function atKey<T>(service: ServiceModel, key: string, read: () => T): T {
  return located({ at: service.keyAt.get(key) ?? service.at }, read)
}

/** Converts a duration to microseconds. A number without a unit is already in microseconds. */
function microseconds(
  service: ServiceModel,
  key: 'cpu_period' | 'cpu_quota' | 'cpu_rt_period' | 'cpu_rt_runtime',
): string | undefined {
  const text = service[key]
  if (!text || /^-?[0-9]+$/.test(text)) return text
  return String(Math.trunc(atKey(service, key, () => parseDuration(text)) / 1000))
}

/**
 * Returns the mode of a namespace. Refuses to share the namespace of another container, because that container may run
 * on another node.
 */
function namespace(
  service: ServiceModel,
  key: 'ipc' | 'pid' | 'userns_mode' | 'uts',
  known: Texts,
): string | undefined {
  const value = service[key]
  if (value === undefined || value === '') return undefined
  if (known.includes(value)) return value
  const problem = /^(?:service|container):/.test(value)
    ? `${quote(value)} cannot be: tasks of services may run on different nodes`
    : `invalid value ${quote(value)}: must be ${known.join(' or ')}`
  throw new ComposeError(service.keyAt.get(key) ?? service.at, `${key}: ${problem}`)
}

function swap(service: ServiceModel): string | undefined {
  const { memswap_limit: limit } = service
  if (!limit || limit === '0') return undefined
  return limit === '-1' ? limit : String(atKey(service, 'memswap_limit', () => parseBytes(limit)))
}

function shmSize(service: ServiceModel): string | undefined {
  const { shm_size: size } = service
  return size ? String(atKey(service, 'shm_size', () => parseBytes(size))) : undefined
}

/** Replaces the path of a seccomp profile by the profile itself, because the nodes do not have the file. */
function securityOption(option: string, service: ServiceModel): string {
  const [, path] = /^seccomp[:=](.+)$/s.exec(option) ?? []
  if (path === undefined || path === 'unconfined' || path === 'builtin' || path.startsWith('{')) return option
  const at = service.keyAt.get('security_opt') ?? service.at
  let text: string
  try {
    text = readText(path)
  } catch (error) {
    throw new ComposeError(at, `security_opt: opening seccomp profile (${path}) failed: ${errorMessage(error)}`)
  }
  try {
    return `seccomp=${JSON.stringify(JSON.parse(text))}`
  } catch (error) {
    throw new ComposeError(at, `security_opt: seccomp profile (${path}) is no JSON: ${errorMessage(error)}`)
  }
}

function deviceRequests(requests: readonly DeviceRequestModel[]): string | undefined {
  if (requests.length === 0) return undefined
  return JSON.stringify(
    requests.map(({ capabilities, count, device_ids, driver, options, at }) => {
      if (count !== undefined && device_ids) {
        throw new ComposeError(at, 'devices: only one of count and device_ids can be set')
      }
      if (count !== undefined && count !== 'all' && !/^[0-9]+$/.test(count)) {
        throw new ComposeError(at, `devices: invalid count ${quote(count)}: must be a number or all`)
      }
      const wanted = count === 'all' || (count === undefined && !device_ids) ? -1 : count && Number(count)
      return compact({
        Driver: driver,
        Count: wanted,
        DeviceIDs: device_ids,
        Capabilities: [capabilities ?? ['gpu']],
        Options: options && Object.fromEntries(options),
      })
    }),
  )
}

// ---- tmpfs ----

/** Whether Swarm's mounts have a field for this tmpfs option. That is so for `mode`, and for a `size` that is not a percentage. */
const isMountOption = (option: string) => /^(?:size=.*[^%]|mode=[0-7]+)$/.test(option)

function splitTmpfs(text: string): { readonly target: string; readonly options: readonly string[] } {
  const at = text.indexOf(':')
  const target = at < 0 ? text : text.slice(0, at)
  if (!target.startsWith('/')) throw new ValueError(`tmpfs: invalid path ${quote(target)}: must be absolute`)
  return { target, options: at < 0 ? [] : text.slice(at + 1).split(',') }
}

/** The tmpfs mounts that have only options with a field in Swarm's API: size and mode. */
export function tmpfsMounts(service: ServiceModel): readonly MountSpec[] {
  return atKey(service, 'tmpfs', () => mountsOf(service.tmpfs ?? []))
}

function mountsOf(tmpfs: Texts): readonly MountSpec[] {
  return tmpfs
    .map(splitTmpfs)
    .filter(({ options }) => options.every(isMountOption))
    .map(({ target, options }) => {
      const value = (name: string) => options.find((option) => option.startsWith(`${name}=`))?.slice(name.length + 1)
      const [size, mode] = [value('size'), value('mode')]
      const set = compact({
        SizeBytes: size === undefined ? undefined : parseBytes(size),
        Mode: mode === undefined ? undefined : Number.parseInt(mode, 8),
      })
      return { Type: 'tmpfs' as const, Target: target, ...(Object.keys(set).length > 0 ? { TmpfsOptions: set } : {}) }
    })
}

/** The tmpfs mounts that have other options than size and mode. These mounts are stored in a label. */
function kernelTmpfs({ tmpfs = [] }: ServiceModel): Dictionary {
  const others = tmpfs.map(splitTmpfs).filter(({ options }) => !options.every(isMountOption))
  return new Map(others.map(({ target, options }) => [target, options.join(',')]))
}
