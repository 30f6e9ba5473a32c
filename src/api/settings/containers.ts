// Container options that Swarm's service spec has no field for. Each is a label of the service, whose value becomes fields in the body of
// the engine's POST /containers/create.

import {
  blkio,
  bytes,
  deviceRequests,
  devices,
  type EngineFields,
  integer,
  isPlainTmpfs,
  isUnconfined,
  LIST,
  PAIRS,
  pairs,
  SIZE,
  securityOptions,
  texts,
} from './container-values.ts'
import { formatOf } from './formats.ts'
import { rowMaker, type Setting } from './setting.ts'

export const CONTAINER_LABEL_PREFIX = 'io.swarmctl.container.'

const row = rowMaker(['service'])

const isHost = (value: string): boolean => value === 'host'

function host(name: string, value: unknown): EngineFields | undefined {
  return value === undefined ? undefined : { host: { [name]: value } }
}

const FLAG = 'true or false'

function flag(value: string): boolean | undefined {
  return value === 'true' ? true : value === 'false' ? false : undefined
}

/** Returns a parser that accepts texts in the format `form`, and stores them in this field of `HostConfig`. */
function word(field: string, form: RegExp): (value: string) => EngineFields | undefined {
  return (value) => host(field, form.test(value) ? value : undefined)
}

const MAC = /^(?:[0-9a-f]{2}:){5}[0-9a-f]{2}$/i
/** The CPU weight of a container that does not set `cpu-shares`. */
const USUAL_CPU_SHARES = 1024
const HOST = { name: 'host', has: (_: unknown, text: string): boolean => isHost(text) }
const TRUE = { name: 'true', has: (_: unknown, text: string): boolean => text === 'true' }
const PERIOD = 'a number of microseconds'

export const CONTAINER_OPTIONS: readonly Setting<EngineFields>[] = [
  row({
    label: 'io.swarmctl.container.annotations',
    help: 'annotations of the container, for its runtime',
    format: formatOf(PAIRS, [], (value) => host('Annotations', pairs(value))),
    // Some container runtimes give a container devices and other host access if it has one of these annotations.
    needsHostAccess: (value) =>
      Object.keys(pairs(value) ?? {}).some((name) => /^(?:cdi\.k8s\.io\/|run\.oci\.)/.test(name)),
    // Runtimes treat annotations as options: runc, for example, passes some to systemd.
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.blkio',
    help: 'weights and rates of block devices',
    format: formatOf('a JSON object with the keys of blkio_config', [], blkio),
    // The option names the node's devices, and a higher weight takes bandwidth from other containers.
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.cgroup',
    help: 'the cgroup namespace: the container’s own or the host’s',
    format: formatOf('private or host', ['private', 'host'], word('CgroupnsMode', /^(?:private|host)$/)),
    needsHostAccess: isHost,
    role: 'deployer',
    adminValues: HOST,
  }),
  row({
    label: 'io.swarmctl.container.cgroup-parent',
    help: 'the parent of the container’s cgroup',
    format: formatOf('a path or a slice', [], word('CgroupParent', /^\S+$/)),
    needsHostAccess: true,
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.cpu-count',
    help: 'processors (Windows)',
    format: formatOf('a number', [], (value) => host('CpuCount', integer(value, 0, 4096))),
    role: 'deployer',
  }),
  row({
    label: 'io.swarmctl.container.cpu-percent',
    help: 'a part of all processors (Windows)',
    format: formatOf('0 to 100', [], (value) => host('CpuPercent', integer(value, 0, 100))),
    role: 'deployer',
  }),
  row({
    label: 'io.swarmctl.container.cpu-period',
    help: 'the period of cpu-quota',
    format: formatOf(PERIOD, [], (value) => host('CpuPeriod', integer(value, 0, 1_000_000))),
    role: 'deployer',
  }),
  row({
    label: 'io.swarmctl.container.cpu-quota',
    help: 'processor time in each period',
    format: formatOf(PERIOD, [], (value) => host('CpuQuota', integer(value, -1, 1e12))),
    role: 'deployer',
  }),
  row({
    label: 'io.swarmctl.container.cpu-rt-period',
    help: 'the period of cpu-rt-runtime',
    format: formatOf(PERIOD, [], (value) => host('CpuRealtimePeriod', integer(value, 0, 1e12))),
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.cpu-rt-runtime',
    help: 'time of the realtime scheduler in each period',
    format: formatOf(PERIOD, [], (value) => host('CpuRealtimeRuntime', integer(value, 0, 1e12))),
    // A realtime process can starve the node.
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.cpu-shares',
    help: 'weight relative to other containers on the node',
    format: formatOf('0, or 2 to 262144', [], (value) => host('CpuShares', integer(value, 0, 262_144))),
    role: 'deployer',
    adminValues: { name: `more than ${USUAL_CPU_SHARES}`, has: (_, text) => Number(text) > USUAL_CPU_SHARES },
  }),
  row({
    label: 'io.swarmctl.container.cpuset',
    help: 'the processors that the container may use',
    format: formatOf('numbers and ranges, as 0-2,5', [], word('CpusetCpus', /^\d+(?:-\d+)?(?:,\d+(?:-\d+)?)*$/)),
    role: 'deployer',
  }),
  row({
    label: 'io.swarmctl.container.device-cgroup-rules',
    help: 'rules of the cgroup for devices',
    format: formatOf(`rules such as "c 13:* rwm", ${LIST}`, [], (value) => {
      const rules = texts(value)
      return host(
        'DeviceCgroupRules',
        rules?.every((rule) => /^[acb] (?:\d+|\*):(?:\d+|\*) [rwm]{1,3}$/.test(rule)) ? rules : undefined,
      )
    }),
    needsHostAccess: true,
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.device-requests',
    help: 'devices from a driver, such as GPUs',
    format: formatOf('a JSON list of the engine’s DeviceRequest objects', [], (value) =>
      host('DeviceRequests', deviceRequests(value)),
    ),
    // The driver `cdi` can give a container any device or folder of the host. Other drivers provide only their own devices.
    needsHostAccess: (value) => (deviceRequests(value) ?? []).some(({ Driver }) => Driver === 'cdi'),
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.devices',
    help: 'devices of the node',
    format: formatOf(`/dev/NAME[:/PATH/IN/CONTAINER][:rwm] or CDI names, ${LIST}`, [], devices),
    needsHostAccess: true,
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.domainname',
    help: 'the domain of the container’s host name',
    format: formatOf('a domain', [], (value) =>
      /^[a-zA-Z0-9]([a-zA-Z0-9.-]*[a-zA-Z0-9])?$/.test(value) ? { config: { Domainname: value } } : undefined,
    ),
    role: 'deployer',
  }),
  row({
    label: 'io.swarmctl.container.ipc',
    help: 'the IPC namespace',
    format: formatOf(
      'private, shareable, none or host',
      ['private', 'shareable', 'none', 'host'],
      word('IpcMode', /^(?:private|shareable|none|host)$/),
    ),
    needsHostAccess: isHost,
    role: 'deployer',
    adminValues: HOST,
  }),
  row({
    label: 'io.swarmctl.container.mac-address',
    help: 'the MAC address on the node’s bridge',
    format: formatOf('an address such as 02:42:ac:11:65:43', [], (value) =>
      MAC.test(value) ? { config: { MacAddress: value } } : undefined,
    ),
    // Only an admin may set this, because the value could be the MAC address of another container on the bridge.
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.mem-swappiness',
    help: 'how readily the kernel swaps its memory',
    format: formatOf('0 to 100', [], (value) => host('MemorySwappiness', integer(value, 0, 100))),
    role: 'deployer',
  }),
  row({
    label: 'io.swarmctl.container.memswap-limit',
    help: 'limit for memory and swap together',
    format: formatOf(`${SIZE}, or -1 for no limit`, [], (value) =>
      host('MemorySwap', value === '-1' ? -1 : bytes(value)),
    ),
    role: 'deployer',
  }),
  row({
    label: 'io.swarmctl.container.oom-kill-disable',
    help: 'the kernel never kills the container because of its memory',
    format: formatOf(FLAG, ['true', 'false'], (value) => host('OomKillDisable', flag(value))),
    needsHostAccess: (value) => value === 'true',
    role: 'deployer',
    adminValues: TRUE,
  }),
  row({
    label: 'io.swarmctl.container.pid',
    help: 'the PID namespace',
    format: formatOf('host', ['host'], word('PidMode', /^host$/)),
    needsHostAccess: true,
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.privileged',
    help: 'full access to the node',
    format: formatOf(FLAG, ['true', 'false'], (value) => host('Privileged', flag(value))),
    needsHostAccess: (value) => value === 'true',
    role: 'deployer',
    adminValues: TRUE,
  }),
  row({
    label: 'io.swarmctl.container.runtime',
    help: 'the OCI runtime, which the node’s engine must know',
    format: formatOf('a name', [], word('Runtime', /^[a-zA-Z0-9][a-zA-Z0-9._-]*$/)),
    // Another runtime may expose devices, or provide weaker isolation.
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.security-opt',
    help: 'options of the kernel’s security modules',
    format: formatOf(
      `no-new-privileges, apparmor=…, seccomp=…, label=…, systempaths=…, ${LIST}`,
      ['no-new-privileges'],
      securityOptions,
    ),
    needsHostAccess: (value) => (texts(value) ?? []).some(isUnconfined),
    role: 'deployer',
    adminValues: {
      name: 'all but no-new-privileges',
      has: (_, text) => !texts(text)?.every((option) => /^no-new-privileges(?:[:=]true)?$/.test(option)),
    },
  }),
  row({
    label: 'io.swarmctl.container.shm-size',
    help: 'the size of /dev/shm',
    format: formatOf(SIZE, ['64m', '1g'], (value) => host('ShmSize', bytes(value) || undefined)),
    role: 'deployer',
  }),
  row({
    label: 'io.swarmctl.container.storage-opt',
    help: 'options of the storage driver',
    format: formatOf(PAIRS, [], (value) => host('StorageOpt', pairs(value))),
    // The option can override the engine's limit for the size of a container.
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.tmpfs',
    help: 'tmpfs mounts with options of the kernel',
    format: formatOf(`PATH=OPTIONS: ${PAIRS}`, [], (value) => {
      const mounts = pairs(value)
      return host('Tmpfs', mounts && Object.keys(mounts).every((path) => path.startsWith('/')) ? mounts : undefined)
    }),
    role: 'deployer',
    adminValues: {
      name: 'options beyond size, owner, mode, ro and exec',
      has: (_, text) => !Object.values(pairs(text) ?? {}).every(isPlainTmpfs),
    },
  }),
  row({
    label: 'io.swarmctl.container.userns',
    help: 'the user namespace, if the engine remaps users',
    format: formatOf('host', ['host'], word('UsernsMode', /^host$/)),
    needsHostAccess: true,
    role: 'admin',
  }),
  row({
    label: 'io.swarmctl.container.uts',
    help: 'the UTS namespace',
    format: formatOf('host', ['host'], word('UTSMode', /^host$/)),
    needsHostAccess: true,
    role: 'admin',
  }),
]
