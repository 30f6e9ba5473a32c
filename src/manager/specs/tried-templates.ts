// Expands the templates of a service's spec once for an example task. If that fails, it would fail for every task of
// the service. So the API refuses the service, before an update stops a running task.

import { LIMITS } from '../../api/limits.ts'
import { expandContainerSpec, expandText, type TemplateContext } from '../../api/services/task-template.ts'
import type { ContainerSpec, ServiceSpec } from '../../api/spec.ts'
import { hostnameProblem } from '../../api/validation/names.ts'
import { invalidArgument } from '../../api/validation/refusal.ts'
import { errorMessage } from '../../lib/errors.ts'
import { TemplateBudget } from '../../lib/go-text/template/template-budget.ts'

const AN_ID = '0'.repeat(25)

/** An example of the service's first task, with invented values for what the spec does not set. */
function exampleTask(
  { Name: name = '', Labels: labels = {} }: ServiceSpec,
  nodeHostname: string,
  budget: TemplateBudget,
): TemplateContext {
  return {
    service: { id: AN_ID, name, labels },
    node: { id: AN_ID, hostname: nodeHostname, platform: { Architecture: 'architecture', OS: 'os' } },
    task: { id: AN_ID, name: `${name}.1.${AN_ID}`, slot: '1' },
    budget,
  }
}

export interface Trial {
  /**
   * The spec before an update. Templates that the update leaves unchanged may exceed the size limit, because they may be older than that
   * limit.
   */
  readonly before?: ServiceSpec | undefined
  /** A limit on the size of expanded templates, shared by several services. Once it is used up, further templates are not checked. */
  readonly budget?: TemplateBudget
}

/**
 * @returns the container's spec with expanded templates, for the other checks
 * @throws {CodedError} INVALID_ARGUMENT if a template fails, with the error text of Go's templates, or if the host name would be too long
 *   for every task
 */
export function expandedForExampleTask(spec: ServiceSpec, trial: Trial = {}): ContainerSpec {
  const { budget = new TemplateBudget(LIMITS.serviceTemplateCharacters), before } = trial
  const container = spec.TaskTemplate?.ContainerSpec ?? {}
  if (budget.isSpent) return container
  let expanded: ContainerSpec
  try {
    expanded = expandContainerSpec(container, exampleTask(spec, 'nodeHostname', budget))
  } catch (error) {
    if (budget.isSpent && (trial.budget || (before && hasSameTemplates(spec, before)))) return container
    throw invalidArgument(errorMessage(error))
  }
  const problem = hostnameProblem(shortestHostname(spec, budget))
  if (problem !== undefined) throw invalidArgument(`ContainerSpec: ${problem}`)
  return expanded
}

function hasSameTemplates(spec: ServiceSpec, before: ServiceSpec): boolean {
  const templatesOf = ({ TaskTemplate }: ServiceSpec): readonly string[] => {
    const { Env = [], Mounts = [], Hostname = '' } = TaskTemplate?.ContainerSpec ?? {}
    return [...Env, ...Mounts.map((mount) => JSON.stringify(mount)), Hostname].filter((text) => text.includes('{{'))
  }
  const known = new Set(templatesOf(before))
  return templatesOf(spec).every((text) => known.delete(text))
}

/**
 * The shortest host name that a container of the service can get: if its template contains the node's name, that name
 * counts as empty. Returns '' if the template fails for an empty name.
 */
function shortestHostname(spec: ServiceSpec, budget: TemplateBudget): string {
  try {
    return expandText(spec.TaskTemplate?.ContainerSpec?.Hostname ?? '', exampleTask(spec, '', budget))
  } catch {
    return ''
  }
}
