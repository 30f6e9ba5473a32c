// Expands the templates in a service's spec for one container. Also provides the functions that only templates in secrets and configs can
// use.

import { expandContainerSpec as expandTemplates, templateContext } from '../../api/services/task-template.ts'
import type { ContainerSpec } from '../../api/spec.ts'
import { hostnameProblem } from '../../api/validation/names.ts'
import { errorMessage } from '../../lib/errors.ts'
import { FunctionError, type FunctionTable, takes, textOf } from '../../lib/go-text/template/functions.ts'
import type { Value } from '../../lib/go-text/template/value.ts'
import { type ResolvedTask, taskFailed } from '../executor.ts'

/** @throws {CodedError} TASK_FAILED with Swarm's text if a template cannot be expanded or a host name is invalid */
export function expandContainerSpec(resolved: ResolvedTask, spec: ContainerSpec): ContainerSpec {
  let expanded: ContainerSpec
  try {
    expanded = expandTemplates(spec, templateContext(resolved.task, resolved.node))
  } catch (error) {
    throw taskFailed(errorMessage(error), error)
  }
  const problem = hostnameProblem(expanded.Hostname)
  if (problem !== undefined) throw taskFailed(problem)
  return expanded
}

/**
 * Functions for templates in secrets and configs. `secret` and `config` return the content of another secret or config, by the name of its
 * target file. `env` returns a variable of the container's environment.
 */
export function payloadFunctions(resolved: ResolvedTask, expanded: ContainerSpec): FunctionTable {
  const payload = (data: string | undefined) => Buffer.from(data ?? '', 'base64').toString()
  const found = (value: string | undefined, what: string, name: Value) => {
    if (value === undefined) throw new FunctionError(`${what} target ${textOf(name)} not found`)
    return value
  }
  return new Map([
    takes('secret', ['string'], ([name]) => {
      const reference = expanded.Secrets?.find(({ File }) => File?.Name === name)
      const secret = resolved.secrets.get(reference?.SecretID ?? '')
      return found(secret && payload(secret.spec.Data), 'secret', name)
    }),
    takes('config', ['string'], ([name]) => {
      const reference = expanded.Configs?.find(({ File }) => File?.Name === name)
      const config = resolved.configs.get(reference?.ConfigID ?? '')
      return found(config && payload(config.spec.Data), 'config', name)
    }),
    takes('env', ['string'], ([name]) => {
      const variable = `${textOf(name)}=`
      return expanded.Env?.find((entry) => entry.startsWith(variable))?.slice(variable.length) ?? ''
    }),
  ])
}
