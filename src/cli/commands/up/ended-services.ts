// Warns about services that have exited with 0 and stay down. The cluster treats them as one-shot work, which may be wrong. Pure.

import { newestFirst } from '../../../api/convergence/slot-state.ts'
import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { dependenciesOf } from '../../../api/stacks/depends-on.ts'
import { PROGRAM } from '../../line/program.ts'

export function endedWarnings(
  services: readonly ServiceJson[],
  tasks: readonly TaskJson[],
  except: readonly string[],
): readonly string[] {
  const needs = services.flatMap(({ Spec }) => dependenciesOf(Spec.Labels))
  return services
    .filter(({ ID, Spec: { Name, Mode, TaskTemplate } }) => {
      const isAwaited = needs.some(({ service, condition }) => service === Name && condition === 'completed')
      const [last] = tasks.filter(({ ServiceID }) => ServiceID === ID).sort(newestFirst)
      const mayServe = Boolean(Mode?.Replicated?.Replicas) && TaskTemplate?.RestartPolicy?.Condition === 'on-failure'
      return mayServe && !isAwaited && !except.includes(Name ?? '') && last?.Status.State === 'complete'
    })
    .map(
      ({ Spec: { Name } }) =>
        `service ${Name} has exited with 0, and stays down. If it is a server, give it "restart: always". To run it once more: ${PROGRAM} service update --force ${Name}`,
    )
}
