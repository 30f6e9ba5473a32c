// `pre_start` of the Compose Specification: containers that run to their end before a service starts. A label holds the steps as JSON,
// with the keys of a Compose file.

import { ValueError } from '../../lib/go-text/strconv.ts'
import { LIMITS } from '../limits.ts'
import type { Labels } from '../spec.ts'
import { isImageReference } from '../validation/image-reference.ts'
import { HookFields, hookObjects } from './hook-fields.ts'

export const PRE_START_LABEL = 'io.swarmctl.pre-start'
export const DEFAULT_STEP_TIMEOUT = '10m'
const LONGEST_STEP_TIMEOUT = '24h'

export interface PreStartStep {
  /** the step's place in the label, from 1 */
  readonly number: number
  /** the step's command; undefined: the default command of the image */
  readonly command: readonly string[] | undefined
  /** the step's own image; undefined: the service's image */
  readonly image: string | undefined
  readonly user: string | undefined
  readonly isPrivileged: boolean
  readonly workingDir: string | undefined
  /** the step's variables, each as NAME=VALUE; they override the service's variables */
  readonly environment: readonly string[]
  /** true: the worker runs the step in each new task. false: the leader runs it once per release. */
  readonly isPerReplica: boolean
  readonly timeoutMs: number
}

/** A step as the label holds it. */
export interface PreStartJson {
  readonly command?: readonly string[]
  readonly image?: string
  readonly user?: string
  readonly privileged?: boolean
  readonly working_dir?: string
  readonly environment?: Labels
  readonly per_replica?: boolean
  readonly 'x-timeout'?: string
}

const KEYS = ['command', 'image', 'user', 'privileged', 'working_dir', 'environment', 'per_replica', 'x-timeout']

/** @throws {ValueError} whose message never quotes the value of a variable */
export function parsePreStart(text: string): readonly PreStartStep[] {
  return hookObjects(text, LIMITS.hookSteps).map((object, index) => {
    const fields = new HookFields(object, index + 1, KEYS)
    const image = fields.text('image')
    if (image !== undefined && !isImageReference(image)) throw fields.invalid('image', 'the name of an image')
    const timeoutMs = fields.timeoutMs(DEFAULT_STEP_TIMEOUT, LONGEST_STEP_TIMEOUT)
    return {
      number: index + 1,
      command: fields.command(),
      image,
      user: fields.text('user'),
      isPrivileged: fields.flag('privileged'),
      workingDir: fields.workingDir(),
      environment: fields.environment(),
      isPerReplica: fields.flag('per_replica'),
      timeoutMs,
    }
  })
}

/** The steps in a service's labels; empty if the label is absent or invalid. */
export function preStartSteps(labels: Labels | undefined): readonly PreStartStep[] {
  const text = labels?.[PRE_START_LABEL]
  try {
    return text === undefined ? [] : parsePreStart(text)
  } catch (error) {
    if (error instanceof ValueError) return []
    throw error
  }
}

/** The steps that run once for a release. */
export function releaseSteps(labels: Labels | undefined): readonly PreStartStep[] {
  return preStartSteps(labels).filter(({ isPerReplica }) => !isPerReplica)
}
