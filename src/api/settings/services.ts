// The settings of a service, except its routes, its container options and its volumes.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { durationMs } from '../../lib/go-text/units.ts'
import { MAX_HOST_LENGTH, parseExternalHost } from '../external/host.ts'
import { LEVELS } from '../feature-levels.ts'
import { PRE_START_LABEL, parsePreStart, preStartSteps } from '../hooks/pre-start.ts'
import {
  COMMAND_HOOKS,
  type CommandHook,
  type CommandPhase,
  commandHooks,
  parseCommandHooks,
} from '../hooks/task-hooks.ts'
import { LIMITS } from '../limits.ts'
import { exposedKeys } from '../networks/exposed-keys.ts'
import {
  MAX_ADDRESSES,
  PUBLISH_LABEL_PREFIX,
  publishProblem,
  TARGET_LABEL_PREFIX,
} from '../networks/publish-addresses.ts'
import { EVERY_NODE, isPublishOn, PUBLISH_ON_LABEL } from '../networks/publish-on.ts'
import { parseStaticAddresses, STATIC_ADDRESS_LABELS, staticAddressLabel } from '../networks/static-addresses.ts'
import { ROLES } from '../rbac/rights.ts'
import { SOCKET_ROLE_LABEL, SOCKET_STACKS_LABEL, stackList } from '../rbac/socket-role.ts'
import { stacksProblem } from '../rbac/user-json.ts'
import {
  DEPENDS_ON_LABEL,
  MAX_DEPENDENCIES,
  OPTIONAL_DEPENDENCIES_LABEL,
  parseDependencies,
  parseOptionalNames,
} from '../stacks/depends-on.ts'
import { MAX_FORMER_HOSTNAMES, parseFormerHostnames } from '../stacks/former-hostnames.ts'
import { MAX_WRITE_CHOICES, parseWriteChoices, WRITTEN_FILES_LABEL } from '../stacks/write-choices.ts'
import { flag, formatOf, numberFrom, oneOf } from './formats.ts'
import { type Format, rowMaker, type Setting } from './setting.ts'

const MAX_DRAIN_MS = 3_600_000
/** every port of TCP and UDP */
const MAX_EXPOSED = 2 * 65_535

interface LocalPort {
  readonly published: number
  /** the port's protocol; undefined: all protocols */
  readonly protocol: string | undefined
}

const row = rowMaker(['service'])

const LONG_DURATION: Format<number> = {
  accepted: 'a duration',
  examples: ['0s', '90s', '5m'],
  parse: (text) => durationOf(text, '90s, 5m or 1m30s'),
}

const NODE_ADDRESSES: Format<string> = {
  accepted: `at most ${MAX_ADDRESSES} addresses, subnets or interfaces of nodes, separated by commas`,
  examples: ['127.0.0.1'],
  parse(text, label) {
    const problem = publishProblem(label, text)
    if (problem !== undefined) throw new ValueError(problem)
    return text
  },
}

export const SERVICE = {
  drain: row({
    label: 'io.swarmctl.drain',
    help: 'how long a stopping task may finish its open connections',
    format: { accepted: 'a duration of at most 1h', examples: ['0s', '2s', '30s'], parse: drainOf },
    byDefault: '2s',
    role: 'deployer',
  }),
  affinity: row({
    label: 'io.swarmctl.affinity',
    help: 'whether all connections from one client address go to the same task',
    format: oneOf('client', 'none'),
    byDefault: 'none',
    role: 'deployer',
  }),
  preferLocal: row({
    label: 'io.swarmctl.prefer-local',
    help: 'the published ports whose connections stay on the node where they enter, if it has a task',
    format: formatOf('true, false or published ports such as 8080,5353/udp', ['true', 'false'], localPortsOf),
    byDefault: 'false',
    role: 'deployer',
  }),
  plannedGap: row({
    label: 'io.swarmctl.planned-gap',
    help: 'what new connections get while the last serving task is replaced on purpose: hold lets them wait up to 10 s',
    format: oneOf('hold', 'refuse'),
    byDefault: 'hold',
    role: 'deployer',
  }),
  progressDeadline: row({
    label: 'io.swarmctl.update.progress-deadline',
    help: 'an update fails if a new task does not run within this time; 0s: no limit',
    format: LONG_DURATION,
    byDefault: '0s',
    role: 'deployer',
  }),
  max5xxIncrease: row({
    label: 'io.swarmctl.update.max-5xx-increase',
    help: 'a release fails if the share of 5xx answers of its new tasks exceeds that of the old ones by more than this',
    format: numberFrom(0, 1, /^\d(\.\d{1,6})?$/, ['0.01', '0.05']),
    unset: 'answers are not judged',
    role: 'deployer',
  }),
  healthCheck: row({
    label: 'io.swarmctl.health-check',
    help: 'what a failing health check does: liveness replaces the task, readiness only takes it out of traffic',
    format: oneOf('liveness', 'readiness'),
    byDefault: 'liveness',
    role: 'deployer',
  }),
  firstStart: row({
    label: 'io.swarmctl.first-start',
    help: 'how long a task that has never been healthy may fail its health check, which runs every few seconds meanwhile; `up` sets 10m, which `--first-start` and an automatic rollback may shorten',
    format: LONG_DURATION,
    byDefault: '0s',
    role: 'deployer',
  }),
  imageVolumes: row({
    label: 'io.swarmctl.image-volumes',
    help: 'whether data in a `VOLUME` of the image outlives the task; keep works in a stack, and `up` sets it',
    format: oneOf('keep', 'drop'),
    unset: 'it does for the directory of a database server, and in a volume that `up` has made',
    role: 'deployer',
  }),
  writtenFiles: row({
    label: WRITTEN_FILES_LABEL,
    help: 'keeps changes to writable mounts of project files, except with drop; send and keep say which side wins a conflict; `up` sets it',
    format: formatOf(
      `a JSON object that gives at most ${MAX_WRITE_CHOICES} paths in the container the value drop, send or keep`,
      [],
      parseWriteChoices,
    ),
    unset: 'changes end with the task, unless some are kept already',
    role: 'deployer',
    level: LEVELS.writtenFiles,
  }),
  database: row({
    label: 'io.swarmctl.database',
    help: 'the data directory of a database: one server runs on it at a time; none: the service is no database',
    format: formatOf('an absolute path in the container, or none', ['none', '/data'], directoryOf),
    unset: 'guessed from the image and the command',
    role: 'deployer',
  }),
  expose: row({
    label: 'io.swarmctl.expose',
    help: 'further ports that new containers list as exposed; routes ignore them; `up` sets it from `expose`',
    format: formatOf('ports or ranges such as 80,5000-5010/udp', [], exposedOf),
    role: 'deployer',
  }),
  external: row({
    label: 'io.swarmctl.external',
    help: 'the host outside the cluster to which the names and routes of a service with 0 replicas lead',
    format: formatOf(
      `the host, as a DNS name of at most ${MAX_HOST_LENGTH} characters or an IP address, without scheme or port`,
      [],
      parseExternalHost,
    ),
    role: 'admin',
  }),
  formerNode: row({
    label: 'io.swarmctl.former-node',
    help: 'the node that gets new tasks whenever they fit there; `up` sets it for a service that relies on its host',
    format: formatOf('a host name', [], (text) => text || undefined),
    unset: 'tasks spread',
    role: 'deployer',
  }),
  keepHostname: row({
    label: 'io.swarmctl.keep-hostname',
    help: 'with false, each new task of a project has its container’s id as its host name, although the service has data',
    format: flag('true', 'false'),
    byDefault: 'true',
    role: 'deployer',
  }),
  formerHostnames: row({
    label: 'io.swarmctl.former-hostnames',
    help: 'the host names of Compose’s containers, in the order of the replicas, and when each container ended; `up` sets it',
    format: formatOf(
      `entries such as 3f2a9c81d07e@2026-05-01T12:00:00Z, separated by commas, ${MAX_FORMER_HOSTNAMES} at most`,
      [],
      parseFormerHostnames,
    ),
    role: 'deployer',
  }),
  restartMaxDelay: row({
    label: 'io.swarmctl.restart.max-delay',
    help: 'the longest delay between restarts of a failing task; 0s: the delay does not grow, as in Docker',
    format: LONG_DURATION,
    // The default is short, because tasks often fail while another service is down, and nothing signals when that service is back.
    byDefault: '15s',
    role: 'deployer',
  }),
  resume: row({
    label: 'io.swarmctl.resume',
    help: 'with false, no node resumes the tasks after a boot without a leader, although the cluster has this label',
    format: flag('true', 'false'),
    byDefault: 'true',
    role: 'deployer',
  }),
  pullPolicy: row({
    label: 'io.swarmctl.pull-policy',
    help: 'when a node asks the registry for the image',
    format: oneOf('always', 'missing', 'never'),
    byDefault: 'always',
    role: 'deployer',
    // Without the registry's check, a task could run a private image that the node has pulled for another stack.
    adminValues: { name: 'missing and never', has: (policy) => policy !== 'always' },
  }),
  dependsOn: row({
    label: DEPENDS_ON_LABEL,
    help: 'the services that the first tasks wait for',
    format: formatOf(
      `NAME:started, NAME:healthy or NAME:completed, separated by commas, ${MAX_DEPENDENCIES} at most`,
      [],
      parseDependencies,
    ),
    role: 'deployer',
  }),
  optionalDependencies: row({
    label: OPTIONAL_DEPENDENCIES_LABEL,
    help: 'those services of `io.swarmctl.depends-on` that are awaited only until they fail',
    format: formatOf(`names of services, separated by commas, ${MAX_DEPENDENCIES} at most`, [], parseOptionalNames),
    role: 'deployer',
    level: LEVELS.optionalDependencies,
  }),
  networkOf: row({
    label: 'io.swarmctl.network-of',
    help: 'the service of the same stack in whose network namespace the tasks run',
    format: formatOf('the full name of a service', [], (text) => /^[a-zA-Z0-9][\w.-]{0,62}$/.exec(text)?.[0]),
    unset: 'their own',
    role: 'deployer',
  }),
  preStart: row({
    label: PRE_START_LABEL,
    help: 'the steps that run before the service starts',
    format: {
      accepted: `a JSON list of at most ${LIMITS.hookSteps} objects with the keys of pre_start`,
      examples: [],
      parse: parsePreStart,
    },
    role: 'deployer',
    adminValues: { name: 'privileged steps', has: (_, text) => hasPrivilegedStep(text) },
    needsHostAccess: hasPrivilegedStep,
    holdsEnvironment: true,
  }),
  postStart: hookRow('post_start', 'the commands that run in each task before it counts as running'),
  preStop: hookRow('pre_stop', 'the commands that run in each task before its stop signal'),
  publishTarget: row({
    label: `${TARGET_LABEL_PREFIX}PORT/PROTOCOL`,
    pattern: /^io\.swarmctl\.publish\.target-/,
    help: 'where a port is published whose number the cluster chooses; PORT is the container’s',
    format: NODE_ADDRESSES,
    unset: 'all addresses',
    role: 'deployer',
  }),
  publish: row({
    label: `${PUBLISH_LABEL_PREFIX}PORT/PROTOCOL`,
    pattern: /^io\.swarmctl\.publish\.(?!target-)/,
    help: 'where the port with this number is published',
    format: NODE_ADDRESSES,
    unset: 'all addresses',
    role: 'deployer',
  }),
  publishOn: row({
    label: PUBLISH_ON_LABEL,
    help: 'the node on which the service’s published ports are open; `up` and rollbacks keep the label',
    format: formatOf(
      `${EVERY_NODE}, a host name, or one of them for each port: 80/tcp=${EVERY_NODE},5432/tcp=n1`,
      [EVERY_NODE],
      (text) => (isPublishOn(text) ? text : undefined),
    ),
    unset: 'every node, but a port that `up` has taken over stays on the node where Compose had it',
    role: 'deployer',
    level: LEVELS.limitedPorts,
  }),
  staticAddress: row({
    label: staticAddressLabel('NETWORK'),
    pattern: STATIC_ADDRESS_LABELS,
    help: 'the service’s virtual addresses on this network',
    format: formatOf(
      'an IPv4 address, an IPv6 address, or one of each with a comma between them',
      [],
      parseStaticAddresses,
    ),
    unset: 'free addresses',
    role: 'deployer',
  }),
  socketRole: row({
    label: SOCKET_ROLE_LABEL,
    help: 'the role of the service’s tasks on the Docker socket that they bind',
    format: oneOf(...ROLES),
    unset: 'admin',
    role: 'admin',
  }),
  socketStacks: row({
    label: SOCKET_STACKS_LABEL,
    help: 'the stacks in which they have that role',
    format: { accepted: 'names of stacks, separated by commas', examples: [], parse: stacksOf },
    unset: 'all stacks',
    role: 'admin',
  }),
}

function hasPrivilegedStep(text: string): boolean {
  return preStartSteps({ [PRE_START_LABEL]: text }).some(({ isPrivileged }) => isPrivileged)
}

function hookRow(phase: CommandPhase, help: string): Setting<readonly CommandHook[]> {
  const { label } = COMMAND_HOOKS[phase]
  const isPrivileged = (text: string): boolean =>
    commandHooks(phase, { [label]: text }).some((hook) => hook.isPrivileged)
  return row({
    label,
    help,
    format: {
      accepted: `a command for /bin/sh, or a JSON list of at most ${LIMITS.hookSteps} objects with the keys of ${phase}`,
      examples: [],
      parse: (text) => parseCommandHooks(phase, text),
    },
    role: 'deployer',
    adminValues: { name: 'privileged commands', has: (_, text) => isPrivileged(text) },
    needsHostAccess: isPrivileged,
    holdsEnvironment: true,
  })
}

function directoryOf(text: string): string | undefined {
  if (text === 'none') return text
  const names = text.split('/').filter((name) => name !== '' && name !== '.')
  return /^\/\P{Cc}*$/u.test(text) && !names.includes('..') ? `/${names.join('/')}` : undefined
}

function exposedOf(text: string): readonly string[] | undefined {
  const keys = new Set<string>()
  let count = 0
  for (const entry of text.split(',')) {
    const own = exposedKeys(entry.trim())
    count += own?.length ?? Infinity
    if (!own || count > MAX_EXPOSED) return undefined
    for (const key of own) keys.add(key)
  }
  return [...keys]
}

function stacksOf(text: string): readonly string[] {
  const stacks = stackList(text)
  const problem = stacksProblem(stacks)
  if (problem !== undefined) throw new ValueError(problem)
  return stacks
}

function durationOf(text: string, samples: string): number {
  const givenMs = durationMs(text)
  if (givenMs === undefined) throw new ValueError(`invalid duration ${JSON.stringify(text)}: write it like ${samples}`)
  return givenMs
}

function drainOf(text: string): number {
  const drainMs = durationOf(text, '500ms, 2s or 1m30s')
  if (drainMs > MAX_DRAIN_MS) throw new ValueError(`${JSON.stringify(text)} is longer than 1h`)
  return drainMs
}

function localPortsOf(text: string): boolean | readonly LocalPort[] | undefined {
  if (text === 'true' || text === 'false') return text === 'true'
  const ports = text.split(',').map((part): LocalPort | undefined => {
    const match = /^\s*(\d{1,5})(?:\/(tcp|udp|sctp))?\s*$/.exec(part)
    const published = Number(match?.[1] ?? 0)
    return match && published >= 1 && published <= 65_535 ? { published, protocol: match[2] } : undefined
  })
  return ports.every((port) => port !== undefined) ? ports : undefined
}
