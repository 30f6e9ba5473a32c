import { SECRET_VARIABLES_LABEL } from '../../../api/secret-variables.ts'
import { HIDDEN } from '../../../manager/people/hidden-values.ts'
import { asList, asObject, asText, type JsonObject } from './engine-json.ts'

/** Hides the variables that hold secrets, from admins too. @returns the same object if the container has none */
export function withoutSecretValues(container: JsonObject): JsonObject {
  const config = asObject(container.Config)
  const listed = asText(asObject(config.Labels)[SECRET_VARIABLES_LABEL])
  if (listed === '') return container
  const names = new Set(listed.split(','))
  const Env = asList(config.Env).map((entry) => {
    const [name = ''] = asText(entry).split('=', 1)
    return names.has(name) ? `${name}=${HIDDEN}` : entry
  })
  return { ...container, Config: { ...config, Env } }
}
