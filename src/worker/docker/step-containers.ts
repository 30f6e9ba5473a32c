// The containers of `pre_start` steps. Each has a fixed name, so the next swarmd finds the one that an earlier swarmd has started.

import { posix } from 'node:path'
import type { ContainerInspectInfo, HostConfig } from 'dockerode'
import { errorMessage } from '../../lib/errors.ts'
import { preparationLost, taskFailed } from '../executor.ts'
import { type ContainerBody, NODE_ID_LABEL, TASK_ID_LABEL } from './container-body.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import type { EngineClient } from './engine-client.ts'
import type { HookRun } from './hook-exec.ts'
import { type PlannedStep, STEP_NODE_LABEL } from './hook-plan.ts'
import { isPruned } from './is-pruned.ts'
import { neverStarted } from './observed.ts'

export interface StepContainer {
  readonly containerId: string
  readonly taskId: string
}

/** How many characters of a container's id the engine uses as the default host name. */
export const HOSTNAME_LENGTH = 12
const LOG_LINES = 20

/** Remembers whether a step may have started, because its container may be removed before anybody has read its exit code. */
interface StepMemory {
  readonly hasBegun: boolean
  readonly keep: (hasBegun: boolean) => Promise<void>
}

/** Starts the step, unless it has been started, and waits for its end. @returns the exit code */
export async function runStep(run: HookRun, step: PlannedStep, { hasBegun, keep }: StepMemory): Promise<number> {
  const { engine, signal } = run
  const container = engine.docker(signal).getContainer(step.name)
  const found = await container.inspect().catch(unlessGone)
  if (!found && hasBegun) throw taskFailed('its container was removed, and it may have run already')
  if (!found || neverStarted(found.State)) {
    await keep(false)
    if (found) await removeStep(engine, step.name)
    await start(run, step, keep)
  }
  return (await container.wait()).StatusCode
}

/** Creates and starts the step's container. It cannot be aborted: an aborted creation could complete after the container's removal. */
async function start({ engine, containerId }: HookRun, step: PlannedStep, keep: StepMemory['keep']): Promise<void> {
  const { number, name, body, laterEndpoints } = step
  // The step's container has the task's addresses and hosts file, so it needs the task's host name too.
  const named = body.NetworkingConfig ? { Hostname: containerId.slice(0, HOSTNAME_LENGTH), ...body } : body
  const docker = engine.docker()
  // Until it is created, the step needs the task's container, whose volumes it shares.
  let needed = containerId
  try {
    const { Mounts } = await docker.getContainer(containerId).inspect()
    await docker.createContainer({ ...named, HostConfig: sharingVolumes(body, Mounts), name })
    needed = name
    for (const [network, EndpointConfig] of laterEndpoints)
      await docker.getNetwork(encodeURIComponent(network)).connect({ Container: name, EndpointConfig })
    await keep(true)
    await docker.getContainer(name).start()
  } catch (error) {
    if (!isEngineError(error)) throw error
    await keep(false)
    if (!isEngineError(error, 404) && !(await isPruned(engine, needed))) throw error
    throw preparationLost(`pre_start step ${number} could not run: ${errorMessage(error)}`, error)
  }
}

/** Adds the anonymous volumes of the task's container by name. `VolumesFrom` would fail on Engine 20.10 if that container has a tmpfs mount. */
function sharingVolumes(body: ContainerBody, mounted: ContainerInspectInfo['Mounts']): ContainerBody {
  const host = body.HostConfig as HostConfig
  const own = host.Mounts ?? []
  const shared = mounted.flatMap(({ Type, Name, Destination, RW }) =>
    Type === 'volume' && Name && !own.some(({ Target }) => posix.resolve('/', Target) === Destination)
      ? [{ Type, Source: Name, Target: Destination, ReadOnly: !RW, VolumeOptions: { NoCopy: true } }]
      : [],
  )
  return { ...host, Mounts: [...own, ...shared] }
}

/** Reads the end of the step's log into `output`. Errors are ignored, because some log drivers cannot be read. */
export async function readStepOutput({ engine, output }: HookRun, { name }: PlannedStep): Promise<void> {
  await engine
    .logs(name, { stdout: true, stderr: true, tail: LOG_LINES })
    .then((frames) => output.read(frames))
    .catch(() => {})
}

/** Removes the step's container, and kills it if it still runs. Volumes that the task's container also uses are kept. */
export async function removeStep(engine: EngineClient, nameOrId: string): Promise<void> {
  await engine.docker().getContainer(nameOrId).remove({ v: true, force: true }).catch(unlessGone)
}

export async function listSteps(
  engine: EngineClient,
  nodeId: string,
  signal: AbortSignal,
): Promise<readonly StepContainer[]> {
  const filters = { label: [`${STEP_NODE_LABEL}=${nodeId}`] }
  const listed = await engine.docker(signal).listContainers({ all: true, filters })
  // Also require an empty NODE_ID_LABEL. An image could put STEP_NODE_LABEL on a task's own container, but it cannot clear that container's
  // NODE_ID_LABEL.
  return listed
    .filter(({ Labels }) => Labels[NODE_ID_LABEL] === '')
    .map(({ Id, Labels }) => ({ containerId: Id, taskId: Labels[TASK_ID_LABEL] ?? '' }))
}
