// The containers of `pre_start` steps. Each has a fixed name, so the next swarmd finds the one that an earlier swarmd has started.

import { NODE_ID_LABEL, TASK_ID_LABEL } from './container-body.ts'
import { type EngineClient, isEngineError } from './engine-client.ts'
import type { HookRun } from './hook-exec.ts'
import { type PlannedStep, STEP_NODE_LABEL } from './hook-plan.ts'
import type { InspectedContainer } from './observed.ts'

export interface StepContainer {
  readonly containerId: string
  readonly taskId: string
}

/** How many characters of a container's id the engine uses as the default host name. */
export const HOSTNAME_LENGTH = 12
const LOG_LINES = 20

/** Starts the step, unless it has been started, and waits for its end. @returns the exit code */
export async function runStep(run: HookRun, step: PlannedStep): Promise<number> {
  const { engine, signal } = run
  const path = `/containers/${step.name}`
  const found = await engine.json<InspectedContainer>({ method: 'GET', path: `${path}/json`, signal }).catch(unlessGone)
  if (!found || found.State.Status === 'created') {
    if (found) await removeStep(engine, step.name)
    await start(run, step)
  }
  return (await engine.json<{ StatusCode: number }>({ method: 'POST', path: `${path}/wait`, signal })).StatusCode
}

/** No signal aborts these requests, because the container could then appear after it was removed. */
async function start({ engine, containerId }: HookRun, { name, body, laterEndpoints }: PlannedStep): Promise<void> {
  // The step has the task's addresses and hosts file, so it needs the task's host name too.
  const named = body.NetworkingConfig ? { Hostname: containerId.slice(0, HOSTNAME_LENGTH), ...body } : body
  await engine.json({ method: 'POST', path: '/containers/create', query: { name }, body: named })
  for (const [network, EndpointConfig] of laterEndpoints) {
    const path = `/networks/${encodeURIComponent(network)}/connect`
    await engine.json({ method: 'POST', path, body: { Container: name, EndpointConfig } })
  }
  await engine.json({ method: 'POST', path: `/containers/${name}/start` })
}

/** Never throws: some log drivers cannot be read. */
export async function readStepOutput({ engine, output }: HookRun, { name }: PlannedStep): Promise<void> {
  const query = { stdout: true, stderr: true, tail: LOG_LINES }
  await engine
    .stream({ method: 'GET', path: `/containers/${name}/logs`, query })
    .then((frames) => output.read(frames))
    .catch(() => {})
}

/** Kills the step if it runs. The engine keeps the volumes that the task's container has too. */
export async function removeStep(engine: EngineClient, nameOrId: string): Promise<void> {
  await engine
    .json({ method: 'DELETE', path: `/containers/${nameOrId}`, query: { v: true, force: true } })
    .catch(unlessGone)
}

export async function listSteps(
  engine: EngineClient,
  nodeId: string,
  signal: AbortSignal,
): Promise<readonly StepContainer[]> {
  const listed = await engine.json<
    readonly { readonly Id: string; readonly Labels: Readonly<Record<string, string>> }[]
  >({
    method: 'GET',
    path: '/containers/json',
    query: { all: true, filters: { label: [`${STEP_NODE_LABEL}=${nodeId}`] } },
    signal,
  })
  // An image can give any container the label of a step, but it cannot take a task's container its node.
  return listed
    .filter(({ Labels }) => Labels[NODE_ID_LABEL] === '')
    .map(({ Id, Labels }) => ({ containerId: Id, taskId: Labels[TASK_ID_LABEL] ?? '' }))
}

function unlessGone(error: unknown): undefined {
  if (!isEngineError(error, 404)) throw error
  return undefined
}
