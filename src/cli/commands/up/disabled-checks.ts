// Under Compose, `disable: true` wins over a `test`, as in an override file that turns a check off. A stack file may not have both.

import type { ComposeModel, ServiceModel } from '../../compose/model.ts'

export function withDisabledChecks(model: ComposeModel): ComposeModel {
  const services = [...model.services].map(([key, service]): [string, ServiceModel] => [
    key,
    service.healthcheck?.disable ? { ...service, healthcheck: { disable: true } } : service,
  ])
  return { ...model, services: new Map(services) }
}
