// The key `pre_start`: its type, its model, and the label that it becomes.

import { DEFAULT_STEP_TIMEOUT, PRE_START_LABEL, type PreStartJson, parsePreStart } from '../../api/hooks/pre-start.ts'
import type { Labels } from '../../api/spec.ts'
import { compareText } from '../../lib/compare-text.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import * as read from './fields.ts'
import { bool, command, extensible, pairs, text } from './key-types.ts'
import type { LoadOptions } from './load-objects.ts'
import type { PreStartModel, ServiceModel } from './model.ts'
import { ComposeError, type MapNode } from './node.ts'
import { applied, list, map, type Row } from './shape.ts'

export const preStartKey: Row = applied(
  list(
    map(
      {
        command,
        image: text,
        user: text,
        privileged: applied(bool, 'refused unless the cluster allows it (io.swarmctl.host-access)'),
        working_dir: text,
        environment: pairs,
        per_replica: bool,
        'x-timeout': applied(text, `the step fails after this time; ${DEFAULT_STEP_TIMEOUT} by default`),
      },
      extensible,
    ),
  ),
  'by a label of the service: steps that run once for a release, or in each new task (releases.md)',
)

export function loadPreStart(service: MapNode, { lookup, size }: LoadOptions): readonly PreStartModel[] | undefined {
  return read.itemsIn(service, 'pre_start')?.map((item) => {
    const step = item.kind === 'map' ? item : undefined
    // As in the service's environment, a variable without a value takes that of swarmctl's environment.
    const variables = [...(read.environment(step, 'environment') ?? [])].map(
      ([name, value]) => [name, value ?? size.counting(lookup)(name) ?? null] as const,
    )
    return read.compact<PreStartModel>({
      command: read.command(step, 'command'),
      image: read.text(step, 'image'),
      user: read.text(step, 'user'),
      privileged: read.bool(step, 'privileged'),
      working_dir: read.text(step, 'working_dir'),
      environment: new Map(variables),
      per_replica: read.bool(step, 'per_replica'),
      'x-timeout': read.text(step, 'x-timeout'),
    })
  })
}

/** @throws {ComposeError} */
export function preStartLabel({ pre_start: steps = [], image, keyAt, at }: ServiceModel): Labels {
  if (steps.length === 0) return {}
  const value = JSON.stringify(steps.map((step) => stepJson(step, image)))
  try {
    parsePreStart(value)
  } catch (error) {
    if (!(error instanceof ValueError)) throw error
    throw new ComposeError(keyAt.get('pre_start') ?? at, `pre_start: ${error.message}`)
  }
  return { [PRE_START_LABEL]: value }
}

/** Equal steps give equal texts, because a changed label makes a release. */
function stepJson(step: PreStartModel, serviceImage: string | undefined): PreStartJson {
  const variables = [...(step.environment ?? [])]
    .flatMap(([name, value]) => (value === null ? [] : [[name, value] as const]))
    .sort(([a], [b]) => compareText(a, b))
  return read.compact<PreStartJson>({
    command: step.command?.length ? step.command : undefined,
    // `docker compose config` writes the service's image into each step. Such a step must get the service's digest.
    image: (step.image !== serviceImage && step.image) || undefined,
    user: step.user || undefined,
    privileged: step.privileged || undefined,
    working_dir: step.working_dir || undefined,
    environment: variables.length > 0 ? Object.fromEntries(variables) : undefined,
    per_replica: step.per_replica || undefined,
    'x-timeout': step['x-timeout'] || undefined,
  })
}
