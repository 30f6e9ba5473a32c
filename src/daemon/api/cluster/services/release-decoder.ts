// Decodes requests to deploy a stack and to roll it back.

import { LIMITS } from '../../../../api/limits.ts'
import type { DeployRequest, ReleasedPayload, ReleasedService, RollbackRequest } from '../../../../api/releases/json.ts'
import {
  always,
  type Decoder,
  flag,
  list,
  malformed,
  object,
  pointer,
  taskCount,
  text,
  texts,
} from '../../../../api/validation/decode.ts'
import {
  configSpecDecoder,
  networkCreateDecoder,
  secretSpecDecoder,
} from '../../../../api/validation/object-decoders.ts'
import { serviceSpecDecoder } from '../../../../api/validation/service-decoder.ts'
import { checkCount } from '../../../../api/validation/sizes.ts'
import { printable } from '../../../../lib/text/escape-units.ts'

/** Decodes a release's message. Its lines are joined into one, because CI pipelines pass a whole commit message. */
const message: Decoder<string> = (value, path) => {
  const line = text(value, path)?.replace(/\s+/g, ' ').trim() ?? ''
  checkCount('characters in the message', LIMITS.releaseMessageCharacters, Array.from(line).length)
  return printable(line) || undefined
}

/** Decodes a registry login. It is validated strictly, because it becomes an HTTP header in requests to engines. */
const login: Decoder<string> = (value, path) => {
  const header = text(value, path) ?? ''
  checkCount('characters in a registry login', LIMITS.loginCharacters, header.length)
  if (!/^[\w+/=-]*$/.test(header)) throw malformed(path, 'expected base64')
  return header || undefined
}

/** Unlike `text`, this keeps an empty string, which removes the name. */
export const containerName: Decoder<string> = (value, path) => {
  const name = text(value, path) ?? ''
  checkCount('characters in a container_name', LIMITS.containerNameCharacters, name.length)
  return typeof value === 'string' ? name : undefined
}

const service = object<ReleasedService>({
  Spec: always(serviceSpecDecoder, {}),
  RegistryAuth: login,
  Version: taskCount,
  ContainerName: containerName,
})

const services: Decoder<readonly ReleasedService[]> = (value, path) => {
  if (Array.isArray(value)) checkCount('services in a release', LIMITS.releaseServices, value.length)
  return list(service)(value, path)
}

const payloads = (decoder: Decoder<ReleasedPayload['Spec']>): Decoder<readonly ReleasedPayload[]> =>
  list(object<ReleasedPayload>({ Spec: always(decoder, {}), Version: taskCount }))

const cleanUp: Decoder<readonly string[]> = (value, path) => {
  if (Array.isArray(value)) checkCount('objects in a clean-up', LIMITS.cleanedObjects, value.length)
  return texts(value, path)
}

const OPTIONS = { RequestID: text, Message: message, RollbackOnFailure: flag, Detach: flag, TimeoutMs: taskCount }

export const deployDecoder: Decoder<DeployRequest> = object<DeployRequest>({
  ...OPTIONS,
  Services: always(services, []),
  Prune: flag,
  Networks: list(networkCreateDecoder),
  Secrets: payloads(secretSpecDecoder),
  Configs: payloads(configSpecDecoder),
  CleanUp: cleanUp,
  Restore: flag,
  StartEnded: flag,
  Optional: texts,
  StopSeconds: pointer(taskCount, 0),
  FirstStartMs: pointer(taskCount, 0),
})

export const rollbackDecoder: Decoder<RollbackRequest> = object<RollbackRequest>({
  ...OPTIONS,
  Number: pointer(taskCount, 0),
})
