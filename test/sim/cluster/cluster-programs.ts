// The behaviour of containers in the simulated cluster: the image's name decides it; its registry and its tag only
// make images differ. `unpushed` is missing until a user has pushed it.

import type { TaskSpec } from '../../../src/api/spec.ts'
import type { SeededRandom } from '../../../src/lib/random.ts'
import type { Behaviour } from '../machine/simulated-engine.ts'

export const PROGRAMS = ['good', 'slow', 'stubborn', 'missing', 'unpushed', 'broken', 'sick', 'crashy', 'once'] as const
/** `late` listens some seconds after its start. `big` takes seconds to reach an engine that lacks it. */
export const SLOW_TO_SERVE = ['late', 'big'] as const
/** `dying` works for longer than any monitor period. `picky` needs a file that only `PICKY_HOST` has. */
export const FAILING_LATE = ['dying', 'picky'] as const
/**
 * When these programs listen, and from when they pass their health checks. `warming` passes only at the second check after it listens.
 */
const SLOW_TO_PASS: Readonly<Record<string, readonly [listensMs: number, passesMs: number] | undefined>> = {
  ailing: [0, Infinity],
  warming: [40_500, 43_000],
  migrating: [0, 60_000],
  importing: [150_000, 0],
}
/**
 * `needy` ends whenever the service in its variable NEEDS does not serve. `lengthy` is a migration that outlasts the loss of its node.
 * `deaf` listens only on loopback, and `tardy` after five minutes.
 */
const ALL = [
  ...PROGRAMS,
  ...SLOW_TO_SERVE,
  ...FAILING_LATE,
  'needy',
  'lengthy',
  'deaf',
  'tardy',
  'ailing',
  'warming',
  'migrating',
  'importing',
] as const
export type Program = (typeof ALL)[number]

export const PICKY_HOST = 'm1'
export const PICKY_PATH = '/site.conf'
/** The only bind source whose contents are the same on all machines. */
export const COMMON_PATH = '/common.conf'

function programOf(spec: TaskSpec | undefined): Program {
  const name = (spec?.ContainerSpec?.Image ?? '').replace(/^.*\/|:.*/g, '')
  return ALL.find((program) => program === name) ?? 'good'
}

export interface Registry {
  /** the images that users have pushed after their first use */
  readonly pushed: Set<string>
  isDown: boolean
}

/** Where a container is about to run. */
interface Site {
  readonly host: string
  readonly registry: Registry
  /** those that the engine has */
  readonly images: ReadonlySet<string>
}

/** Whether the image runs until it is stopped. `sick` does so only without a health check. */
export function isSound(spec: TaskSpec | undefined): boolean {
  const program = programOf(spec)
  const isAlways = [
    'good',
    'slow',
    'stubborn',
    'tardy',
    'warming',
    'migrating',
    'importing',
    ...SLOW_TO_SERVE,
  ].includes(program)
  return isAlways || (program === 'sick' && !spec?.ContainerSpec?.Healthcheck)
}

/** Whether the image's failures happen before RUNNING, on every node. */
export function failsEarly(spec: TaskSpec | undefined): boolean {
  return !isSound(spec) && ['missing', 'unpushed', 'broken', 'sick'].includes(programOf(spec))
}

/** Whether the image ends by itself with exit code 0. */
export function completes(spec: TaskSpec | undefined): boolean {
  return ['once', 'lengthy'].includes(programOf(spec))
}

/** The name of the service without which the program ends. */
export function neededBy(spec: TaskSpec): string | undefined {
  if (programOf(spec) !== 'needy') return undefined
  return spec.ContainerSpec?.Env?.find((entry) => entry.startsWith('NEEDS='))?.slice('NEEDS='.length)
}

/** Identifies a version of a service's tasks in these tests. */
export function versionOf(spec: TaskSpec | undefined): string {
  return `${spec?.ContainerSpec?.Image} ${spec?.ForceUpdate ?? 0}`
}

export function behaviourOf(spec: TaskSpec, random: SeededRandom, { host, registry, images }: Site): Behaviour {
  const program = programOf(spec)
  const image = spec.ContainerSpec?.Image ?? ''
  const isUnknown = program === 'missing' || (program === 'unpushed' && !registry.pushed.has(image))
  const between = (low: number, high: number) => low + random.float() * (high - low)
  const slow = program === 'slow' ? 4 : 1
  const checked = (spec.ContainerSpec?.Healthcheck?.Test?.[0] ?? 'NONE') !== 'NONE'
  const listensAfterMs = program === 'late' ? between(3_000, 7_000) : program === 'tardy' ? 300_000 : 0
  // A needy program ends before its health check could pass.
  const checkedAfterMs = program === 'needy' ? 1_000 : listensAfterMs
  const [listensMs, passesMs] = SLOW_TO_PASS[program] ?? []
  return {
    pullMs: program === 'big' && !images.has(image) ? between(3_000, 8_000) : between(5, 400) * slow,
    createMs: between(5, 60),
    startMs: between(20, 300) * slow,
    listensAfterMs: listensMs ?? listensAfterMs,
    ...(program === 'deaf' && { ports: [], isOnLoopback: true }),
    imageMissing: (isUnknown || registry.isDown) && !images.has(image),
    ...(program === 'picky' &&
      host !== PICKY_HOST && { createError: `bind source path does not exist: ${PICKY_PATH}` }),
    ...(program === 'broken' && { startError: 'exec: "nothing": executable file not found in $PATH' }),
    ...(program === 'crashy' && { exit: { afterMs: between(200, 9_000), code: 1 } }),
    ...(program === 'dying' && { exit: { afterMs: between(8_000, 13_000), code: 1 } }),
    ...(program === 'once' && { exit: { afterMs: between(200, 4_000), code: 0 } }),
    ...(program === 'lengthy' && { exit: { afterMs: between(25_000, 30_000), code: 0 } }),
    ...(program === 'stubborn' && { stop: { afterMs: between(500, 6_000), code: 143 } }),
    ...(checked && {
      health: [
        { afterMs: checkedAfterMs + between(200, 1_500), verdict: program === 'sick' ? 'unhealthy' : 'healthy' },
      ],
    }),
    ...(checked && passesMs !== undefined && { health: [], checks: { intervalMs: 2_000, retries: 3, passesMs } }),
  }
}
