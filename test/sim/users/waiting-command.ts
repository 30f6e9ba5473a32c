// The command that waits for a service, with the production ServiceWatch on the API's answers.

import { updateWait } from '../../../src/api/convergence/message-facts.ts'
import { ServiceWatch, type Stage } from '../../../src/api/convergence/service-watch.ts'
import type { Service } from '../../../src/api/objects.ts'
import type { NodeJson } from '../../../src/api/responses/docker-json.ts'
import { serviceJson, taskJson } from '../../../src/manager/render/render.ts'
import { isUpToDate } from '../../../src/manager/specs/up-to-date.ts'
import type { StoreView } from '../../../src/manager/store/types.ts'

export class WaitingCommand {
  readonly #watch: ServiceWatch

  /** The command has made `service` of `before`. */
  constructor(service: Service, before: Service | undefined) {
    const rollbackWanted = service.updateStatus?.State === 'rollback_started'
    const spec = before && serviceJson(before).Spec
    this.#watch = new ServiceWatch({ isNew: !before, before: spec, replaced: spec, rollbackWanted })
  }

  look(view: StoreView, service: Service, nowMs: number): Stage {
    const tasks = view.tasksOfService(service.id).filter((task) => isUpToDate(view, task))
    const nodes = view.list('node').map(
      ({ id, spec, description, status }): NodeJson => ({
        ID: id,
        Spec: spec,
        Description: description,
        Status: { State: status.state },
      }),
    )
    return this.#watch.look({ service: serviceJson(service), tasks: tasks.map((task) => taskJson(task)), nodes }, nowMs)
      .stage
  }
}

/** Whether `service inspect` says what the update waits for, or `service ps` why a new task is pending. */
export function namesWait(view: StoreView, service: Service): boolean {
  const listed = view
    .tasksOfService(service.id)
    .filter((task) => isUpToDate(view, task))
    .map((task) => taskJson(task))
  return (
    updateWait(serviceJson(service)) !== undefined ||
    listed.some(({ Status }) => Status.State === 'pending' && Status.Err)
  )
}
