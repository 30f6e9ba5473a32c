// Finds the jobs and temporary services that work for one service of a project. Pure.

import { isStandInName, oneOffName, stepJobName } from '../../../api/hooks/step-job.ts'
import { isRunService, isRunServiceOf } from '../../../api/projects/run-service.ts'
import type { ServiceJson } from '../../../api/responses/docker-json.ts'

/** @param service its full name; it need not be deployed */
export function helperServices(service: string, all: readonly ServiceJson[]): readonly ServiceJson[] {
  return [...oneOffJobs(service, all), ...temporaryServices(service, all), ...stepJobs(service, all)]
}

/** `compose run` starts its command from the service itself, or from a temporary one. */
export function oneOffJobs(service: string, all: readonly ServiceJson[]): readonly ServiceJson[] {
  const origins = [service, ...temporaryServices(service, all).map(({ Spec }) => Spec.Name ?? '')]
  return all.filter(({ ID, Spec }) => origins.some((name) => Spec.Name === oneOffName(name, ID)))
}

/** The jobs of the service's `pre_start` steps. */
export function stepJobs(service: string, all: readonly ServiceJson[]): readonly ServiceJson[] {
  return all.filter(({ ID, Spec: { Name = '' } }) => {
    return isStandInName(Name) && Name === stepJobName(service, Number(Name.split('-').at(-2)), ID)
  })
}

function temporaryServices(service: string, all: readonly ServiceJson[]): readonly ServiceJson[] {
  return all.filter(({ Spec }) => isRunService(Spec) && isRunServiceOf(Spec.Name ?? '', service))
}
