// Scenarios for `compose restart -t` and for `depends_on` with `required: false`.

import { dependencyLabels } from '../../../src/api/stacks/depends-on.ts'
import { updateService } from '../../../src/manager/control/services/services.ts'
import { ClusterViolation } from '../world/cluster-violation.ts'
import { SECOND_NS, type Stage, TIMEOUT_MS } from './scenario-stage.ts'

const NAME = 'web'

export const COMPOSE_SCENARIOS = {
  async 'restart with a time to stop'(stage: Stage): Promise<void> {
    if (stage.hasNodeWithout('stopTimes')) return
    const tasks = () => stage.view.tasksOfService(stage.service(NAME).id)
    const restart = async (stopGraceMs: number | undefined): Promise<void> => {
      const old = tasks().flatMap(({ id, desiredState }) => (desiredState === 'running' ? id : []))
      const { id: service, meta, spec } = stage.service(NAME)
      const TaskTemplate = { ...spec.TaskTemplate, ForceUpdate: (spec.TaskTemplate?.ForceUpdate ?? 0) + 1 }
      const request = { service, version: meta.version, registryAuth: '', registryAuthFrom: '', rollback: '' }
      await stage.ask({
        text: `restart ${NAME} -t ${stopGraceMs}`,
        scope: { kind: 'service', name: NAME },
        perform: (context) => updateService(context, { ...request, spec: { ...spec, TaskTemplate }, stopGraceMs }),
      })
      await stage.succeeds(NAME)
      const wrong = tasks().find((task) => old.includes(task.id) && task.stopGraceMs !== stopGraceMs)
      if (wrong)
        throw new ClusterViolation('a replaced task gets the time of its command', `${wrong.id}: ${wrong.stopGraceMs}`)
    }
    await stage.establish(
      stage.spec(NAME, 'stubborn', undefined, { ContainerSpec: { StopGracePeriod: 2 * SECOND_NS } }),
    )
    for (const givenMs of [20_000, undefined, 1_000]) await restart(givenMs)
  },

  async 'optional dependency'(stage: Stage): Promise<void> {
    if (stage.hasNodeWithout('stopTimes')) return
    await stage.create(stage.spec('search', 'broken', 1, { ContainerSpec: { Healthcheck: { Test: ['CMD', 'true'] } } }))
    const Labels = dependencyLabels([{ service: 'search', condition: 'healthy', isOptional: true }])
    await stage.create({ ...stage.spec(NAME, 'good'), Labels })
    await stage.expect('depends_on', 'a failed optional dependency blocks nothing', TIMEOUT_MS, () =>
      stage.isWhole(NAME),
    )
  },
}
