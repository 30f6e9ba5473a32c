// Builds the job that runs one `pre_start` step.

import { createHash } from 'node:crypto'
import type { PreStartStep } from '../../api/hooks/pre-start.ts'
import { stepContainer } from '../../api/hooks/step-container.ts'
import { stepJobName } from '../../api/hooks/step-job.ts'
import { stepLogin } from '../../api/hooks/step-login.ts'
import type { Release, Revision, Service } from '../../api/objects.ts'
import { containerLabel } from '../../api/services/container-labels.ts'
import type { Labels, ServiceSpec } from '../../api/spec.ts'
import { type Dependency, dependencyLabels } from '../../api/stacks/depends-on.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { storedServiceSpec } from '../../api/validation/defaults.ts'
import { plainVolumes } from '../rbac/plain-volumes.ts'
import { creationOf, newService, type Writer } from '../specs/service-changes.ts'
import type { StoreView, Transaction } from '../store/types.ts'
import { unchanged } from '../store/unchanged.ts'
import { replicaOf, STAND_IN_MODE, standInLabels, standInTask } from '../volumes/claims/stand-in.ts'
import { actingRights } from './step-writes.ts'

const ID_DIGITS = 25

export interface StepRun {
  readonly release: Release
  readonly revision: Revision
  readonly step: PreStartStep
  /** The stored service; undefined if the release creates it. */
  readonly current: Service | undefined
  /** The services for which the job's task waits before it starts. */
  readonly dependencies: readonly Dependency[]
}

/** The id of the job for one `pre_start` step. Every leader derives the same id, so the store refuses a second job for that step. */
export function stepJobId(releaseId: string, service: string, number: number): string {
  const hash = createHash('sha256').update(`${releaseId} ${service} ${number}`).digest('hex')
  return BigInt(`0x${hash}`).toString(36).slice(-ID_DIGITS)
}

/** @throws {CodedError} the same errors as a request to create a service */
export function stepJobCreation(view: StoreView, run: StepRun, wallMs: number): Transaction {
  const writer = { wallMs, rights: actingRights(view, run.release, wallMs) }
  return [unchanged(run.release), ...creationOf(view, stepJob(view, writer, run))]
}

/** Without its name. */
export function stepJobSpec(run: StepRun): ServiceSpec {
  const { TaskTemplate: task = {} } = run.revision.spec
  return {
    Labels: jobLabels(run),
    TaskTemplate: standInTask(task, stepContainer(task.ContainerSpec ?? {}, run.step), run.release.stack),
    ...STAND_IN_MODE,
  }
}

function stepJob(view: StoreView, writer: Writer, run: StepRun): Service {
  const { release, revision, step, current } = run
  const { Name: service = '', TaskTemplate: task = {} } = revision.spec
  const id = stepJobId(release.id, service, step.number)
  const name = stepJobName(service, step.number, id)
  const standsFor = replicaOf(view, revision.spec, current, current?.id ?? id)
  const login = stepLogin(step, task.ContainerSpec?.Image ?? '', revision.registryAuth)
  const { plainVolumes: _all, ...job } = newService(writer, id, storedServiceSpec(stepJobSpec(run), name), login)
  return {
    ...job,
    ...plainVolumes(writer.rights, revision.spec, current),
    preStartOf: { service, releaseId: release.id, number: step.number, timeoutMs: step.timeoutMs, standsFor },
  }
}

function jobLabels({ release, revision, step, dependencies }: StepRun): Labels {
  return {
    ...standInLabels(revision.spec),
    ...(step.isPrivileged && { [containerLabel('privileged')]: 'true' }),
    ...dependencyLabels(dependencies),
    [STACK_LABEL]: release.stack,
  }
}
