// The behaviour of containers in the simulated cluster: the image's name decides it; its registry and its tag only
// make images differ. `unpushed` is missing until a user has pushed it.

import type { TaskSpec } from '../../src/api/spec.ts'
import type { SeededRandom } from '../../src/lib/random.ts'
import type { Behaviour } from './simulated-engine.ts'

export const PROGRAMS = ['good', 'slow', 'stubborn', 'missing', 'unpushed', 'broken', 'sick', 'crashy', 'once'] as const
export type Program = (typeof PROGRAMS)[number]

function programOf(spec: TaskSpec | undefined): Program {
  const name = (spec?.ContainerSpec?.Image ?? '').replace(/^.*\/|:.*/g, '')
  return PROGRAMS.find((program) => program === name) ?? 'good'
}

/** the images that users have pushed after their first use */
export type Registry = Set<string>

/** Whether the image runs until it is stopped. `sick` does so only without a health check. */
export function isSound(spec: TaskSpec | undefined): boolean {
  const program = programOf(spec)
  return ['good', 'slow', 'stubborn'].includes(program) || (program === 'sick' && !spec?.ContainerSpec?.Healthcheck)
}

/** Whether the image's failures happen before RUNNING. */
export function failsEarly(spec: TaskSpec | undefined): boolean {
  return !isSound(spec) && !['crashy', 'once'].includes(programOf(spec))
}

/** Identifies a version of a service's tasks in these tests. */
export function versionOf(spec: TaskSpec | undefined): string {
  return `${spec?.ContainerSpec?.Image} ${spec?.ForceUpdate ?? 0}`
}

export function behaviourOf(spec: TaskSpec, random: SeededRandom, registry: Registry): Behaviour {
  const program = programOf(spec)
  const isMissing = program === 'unpushed' && !registry.has(spec.ContainerSpec?.Image ?? '')
  const between = (low: number, high: number) => low + random.float() * (high - low)
  const slow = program === 'slow' ? 4 : 1
  const checked = spec.ContainerSpec?.Healthcheck !== undefined
  return {
    pullMs: between(5, 400) * slow,
    createMs: between(5, 60),
    startMs: between(20, 300) * slow,
    imageMissing: program === 'missing' || isMissing,
    ...(program === 'broken' && { startError: 'exec: "nothing": executable file not found in $PATH' }),
    ...(program === 'crashy' && { exit: { afterMs: between(200, 9_000), code: 1 } }),
    ...(program === 'once' && { exit: { afterMs: between(200, 4_000), code: 0 } }),
    ...(program === 'stubborn' && { stop: { afterMs: between(500, 6_000), code: 143 } }),
    ...(checked && {
      health: [{ afterMs: between(200, 1_500), verdict: program === 'sick' ? 'unhealthy' : 'healthy' }],
    }),
  }
}
