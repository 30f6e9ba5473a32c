// Finds the steps that a kill has ended while a database was stopped for them. Their work on its data may be half done. Pure.

import type { ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'
import { lastTasks } from './past-tasks.ts'

export interface CutStep {
  readonly step: ServiceJson
  /** the names of the services that had stopped for it */
  readonly servers: readonly string[]
}

/** A step that has been started again is left out, because the managers let its servers wait for it. */
export function cutSteps(all: readonly ServiceJson[], tasks: readonly TaskJson[]): readonly CutStep[] {
  return lastTasks(tasks).flatMap(({ ServiceID, ServerStep, Status }) => {
    const step = all.find(({ ID, StoppedAt }) => ID === ServiceID && StoppedAt)
    return step && ServerStep?.IsCut && Status.State !== 'complete' ? { step, servers: ServerStep.Stops } : []
  })
}

/** @throws {CliError} if one of the services that the caller is about to start or restart has stopped for such a step */
export function refuseHalfDoneData(cut: readonly CutStep[], starting: readonly ServiceJson[]): void {
  for (const { step, servers } of cut) {
    const server = starting.find(({ Spec, StoppedAt }) => StoppedAt && servers.includes(Spec.Name ?? ''))
    if (!server) continue
    throw new CliError(
      `the step ${step.Spec.Name} was killed, so its work on the data of ${server.Spec.Name} may be half done. Nothing was started.\nTo run the step again and then start the services, run: ${PROGRAM} compose up -d`,
    )
  }
}
