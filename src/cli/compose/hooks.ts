// The keys `pre_start`, `post_start` and `pre_stop`: their types, their model, and the labels that they become.

import { DEFAULT_STEP_TIMEOUT, PRE_START_LABEL, type PreStartJson, parsePreStart } from '../../api/hooks/pre-start.ts'
import { COMMAND_HOOKS, type CommandPhase, type HookPhase, parseCommandHooks } from '../../api/hooks/task-hooks.ts'
import type { Labels } from '../../api/spec.ts'
import { ValueError } from '../../lib/go-text/strconv.ts'
import { compareText } from '../../lib/text/compare-text.ts'
import * as read from './fields.ts'
import type { LoadOptions } from './load-objects.ts'
import type { HookModel, ServiceModel } from './model.ts'
import { ComposeError, type MapNode } from './node.ts'
import { applied, bool, command, extensible, list, map, pairs, type Row, refused, text } from './shape.ts'

const privileged = applied(bool, 'refused unless the cluster allows it (io.swarmctl.host-access)')

/** The keys of a service that do not describe its container. Compose allows all others in a step of `pre_start`. */
const NOT_OF_STEPS: ReadonlySet<string> = new Set([
  'attach',
  'build',
  'container_name',
  'depends_on',
  'deploy',
  'develop',
  'expose',
  'healthcheck',
  'ports',
  'post_start',
  'pre_stop',
  'profiles',
  'restart',
  'scale',
  'stdin_open',
  'tty',
])

const ofService = refused(
  'a step has the mounts, networks, secrets and limits of its service. For settings of its own, make it a service, and await that with `depends_on` and `condition: service_completed_successfully`',
)

export const preStartKey = (serviceKeys: readonly string[]): Row =>
  applied(
    list(
      map(
        {
          ...Object.fromEntries(serviceKeys.filter((key) => !NOT_OF_STEPS.has(key)).map((key) => [key, ofService])),
          command,
          image: text,
          user: text,
          privileged,
          working_dir: text,
          environment: pairs,
          per_replica: bool,
          'x-timeout': applied(text, `the step fails after this time; ${DEFAULT_STEP_TIMEOUT} by default`),
        },
        extensible,
      ),
    ),
    'by a label of the service: steps that run once for a release, or in each new task ([hooks](hooks.md))',
  )

export function commandHookKey(phase: CommandPhase): Row {
  const timeout = applied(text, `the command fails after this time; ${COMMAND_HOOKS[phase].defaultTimeout} by default`)
  const keys = { command, user: text, privileged, working_dir: text, environment: pairs, 'x-timeout': timeout }
  return applied(
    list(map(keys, { ...extensible, required: ['command'] })),
    'by a label of the service: commands in each task’s container ([hooks](hooks.md))',
  )
}

export function loadHooks(
  service: MapNode,
  phase: HookPhase,
  { lookup, size }: LoadOptions,
): readonly HookModel[] | undefined {
  return read.itemsIn(service, phase)?.map((step) => {
    // As in the service's environment, a variable without a value gets its value from swarmctl's environment.
    const variables = [...(read.environment(step, 'environment') ?? [])].map(
      ([name, value]) => [name, value ?? size.counting(lookup)(name) ?? null] as const,
    )
    return read.compact<HookModel>({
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
export function hookLabels(service: ServiceModel): Labels {
  return { ...labelOf(service, 'pre_start'), ...labelOf(service, 'post_start'), ...labelOf(service, 'pre_stop') }
}

function labelOf({ image, keyAt, at, ...service }: ServiceModel, phase: HookPhase): Labels {
  const steps = service[phase] ?? []
  if (steps.length === 0) return {}
  const value = JSON.stringify(steps.map((step) => stepJson(step, image)))
  try {
    if (phase === 'pre_start') parsePreStart(value)
    else parseCommandHooks(phase, value)
  } catch (error) {
    if (!(error instanceof ValueError)) throw error
    throw new ComposeError(keyAt.get(phase) ?? at, `${phase}: ${error.message}`)
  }
  return { [phase === 'pre_start' ? PRE_START_LABEL : COMMAND_HOOKS[phase].label]: value }
}

/** Converts a step to the JSON in the service's label. Equal steps must give equal JSON, because a changed label causes a new release. */
function stepJson(step: HookModel, serviceImage: string | undefined): PreStartJson {
  const variables = [...(step.environment ?? [])]
    .flatMap(([name, value]) => (value === null ? [] : [[name, value] as const]))
    .sort(([a], [b]) => compareText(a, b))
  return read.compact<PreStartJson>({
    command: step.command?.length ? step.command : undefined,
    // `docker compose config` writes the service's image into each step. That image is left out, so that the step uses the service's image
    // with its pinned digest.
    image: (step.image !== serviceImage && step.image) || undefined,
    user: step.user || undefined,
    privileged: step.privileged || undefined,
    working_dir: step.working_dir || undefined,
    environment: variables.length > 0 ? Object.fromEntries(variables) : undefined,
    per_replica: step.per_replica || undefined,
    'x-timeout': step['x-timeout'] || undefined,
  })
}
