import { SECRET_VARIABLES_LABEL } from '../../../api/secret-variables.ts'
import { SecretMask } from '../../../lib/text/secret-mask.ts'
import { HIDDEN } from '../../../manager/rbac/hidden-values.ts'
import { asList, asObject, asText, type JsonObject } from '../../engine/engine-json.ts'

/**
 * Hides the variables that hold secrets in an inspected container, and their values in the output of health checks, from admins too.
 * @returns the same object if the container has no such variables
 */
export function withoutSecretValues(container: JsonObject): JsonObject {
  const config = asObject(container.Config)
  const listed = asText(asObject(config.Labels)[SECRET_VARIABLES_LABEL])
  if (listed === '') return container
  const names = new Set(listed.split(','))
  const values: string[] = []
  const Env = asList(config.Env).map((entry) => {
    const [name = ''] = asText(entry).split('=', 1)
    if (!names.has(name)) return entry
    values.push(asText(entry).slice(name.length + 1))
    return `${name}=${HIDDEN}`
  })
  const shown = { ...container, Config: { ...config, Env } }
  const state = asObject(container.State)
  const health = asObject(state.Health)
  if (asList(health.Log).length === 0) return shown
  const mask = new SecretMask(values)
  const Log = asList(health.Log)
    .map(asObject)
    .map((check) => ({ ...check, Output: mask.apply(asText(check.Output)) }))
  return { ...shown, State: { ...state, Health: { ...health, Log } } }
}
