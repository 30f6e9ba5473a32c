// `/swarmd/one-offs`: the requests of `swarmctl run`. The client creates a job, attaches to its container, starts that, and renews the
// job's lease until it has the exit code.

import type { Duplex } from 'node:stream'
import { finished } from 'node:stream/promises'
import type { OneOffOutputJson, OneOffRequest } from '../../../../api/jobs/one-off.ts'
import type { Task } from '../../../../api/objects.ts'
import { flag, list, object, text, texts, uint32 } from '../../../../api/validation/decode.ts'
import { mountDecoder } from '../../../../api/validation/service-decoder.ts'
import { RecentMap } from '../../../../lib/collections/recent-map.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { createOneOff, findOneOff, oneOffJson, renewOneOff } from '../../../../manager/control/services/one-offs.ts'
import { redactedText } from '../../../../manager/rbac/scoped-view.ts'
import type { StoreView } from '../../../../manager/store/types.ts'
import type { Engine } from '../../../engine/engine.ts'
import type { StreamAccess } from '../../cluster-access.ts'
import { attachContainer } from '../../engine/attach-container.ts'
import { decodeJson, flagParameter, parameter, sendAnswer, sendEmpty, sendJson } from '../../http/call.ts'
import { callerHeader } from '../../http/passed-headers.ts'
import { UPGRADED } from '../../http/raw-request.ts'
import { leaderRoute, managerRoute, type Route, rawRoute } from '../../http/router.ts'
import { requireManager } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { ClusterEngines } from '../../view/cluster-engines.ts'
import { EXECS_KEPT } from '../../view/cluster-view.ts'
import { containerPath, enterTask, upgradeAtNode } from '../../view/task-access.ts'
import { containerIdOf } from '../../view/task-containers.ts'

const decoder = object<OneOffRequest>({
  Cmd: texts,
  Entrypoint: texts,
  HasDefaultCmd: flag,
  Env: texts,
  User: text,
  WorkingDir: text,
  HasHostname: flag,
  Mounts: list(mountDecoder),
  NodeID: text,
  Tty: flag,
  ConsoleSize: list(uint32, 0),
  OpenStdin: flag,
})
const recorded = { action: 'exec', object: 'service' } as const
const unrecorded = { ...recorded, recorded: false } as const

export function oneOffRoutes(server: ServerContext<StreamAccess>): readonly Route[] {
  const engines = new ClusterEngines(server.cluster, server.clock)
  /** Whether the whole output has reached the client, by job id. Only the manager that has passed it on can know. */
  const outputs = new RecentMap<string, Promise<boolean>>(EXECS_KEPT)
  return [
    leaderRoute(
      'POST',
      '/swarmd/services/{id}/one-offs/create',
      {
        ...recorded,
        purpose: 'Creates a one-off command of a service, as `swarmctl run` does. Its container waits for `start`.',
        body: 'OneOffRequest',
        answer: '{ ID }',
      },
      async (call, state) => {
        const request = decodeJson(call, decoder)
        call.authorized.trail.runs(request)
        sendJson(call, 201, { ID: await createOneOff(controlOf(server, state, call), call.id, request) })
      },
    ),
    managerRoute(
      'GET',
      '/swarmd/one-offs/{id}',
      { ...unrecorded, purpose: 'Returns the state of a one-off command.', answer: 'OneOffJson' },
      async (call, { view }) => {
        const json = oneOffJson(view, call.id)
        sendJson(call, 200, { ...json, Reason: redactedText(view, json.Reason) })
      },
    ),
    rawRoute(
      'POST',
      '/swarmd/one-offs/{id}/attach',
      { ...recorded, purpose: 'Attaches the caller to the container of a one-off command.', answer: 'a raw stream' },
      async (authorized, request) => {
        const task = taskOf(requireManager(authorized.state()).view, authorized.id)
        const engine = engines.of(enterTask(authorized, task))
        authorized.trail.runs({ Cmd: task.spec.ContainerSpec?.Args })
        if (authorized.rights.role !== 'admin') await authorized.trail.commit()
        const stdin = task.spec.ContainerSpec?.OpenStdin ? '?stdin=1' : ''
        const url = `/swarmd${containerPath(task)}/attach${stdin}`
        outputs.set(authorized.id, endsWithContainer(request.client, engine, task))
        return upgradeAtNode(authorized, request, engine, url)
      },
    ),
    rawRoute(
      'POST',
      '/swarmd/containers/{id}/attach',
      {
        action: 'administer',
        object: 'container',
        purpose: 'Internal: attaches the caller to a container on this node; with `stdin=1` also to its input.',
        answer: 'a raw stream',
      },
      async ({ id, target }, { client }) => {
        await attachContainer(client, {
          engine: server.engine,
          clock: server.clock,
          containerId: id,
          hasInput: flagParameter(target, 'stdin'),
        })
        return UPGRADED
      },
    ),
    managerRoute(
      'GET',
      '/swarmd/one-offs/{id}/output',
      {
        ...unrecorded,
        purpose: 'Says whether this manager has passed on the whole output of a one-off command.',
        answer: 'OneOffOutputJson',
      },
      async (call, { view }) => {
        const IsComplete = (await outputs.get(findOneOff(view, call.id).id)) ?? false
        sendJson(call, 200, { IsComplete } satisfies OneOffOutputJson)
      },
    ),
    managerRoute(
      'POST',
      '/swarmd/one-offs/{id}/resize',
      { ...unrecorded, purpose: 'Sets the terminal of a one-off command to `h` rows and `w` columns.' },
      async (call, { view }) => {
        const task = taskOf(view, call.id)
        const engine = engines.of(enterTask(call.authorized, task))
        const size = new URLSearchParams({ h: parameter(call, 'h'), w: parameter(call, 'w') })
        const url = await engine.versionedUrl(`${containerPath(task)}/resize?${size.toString()}`)
        sendAnswer(call, await engine.get(url, 'POST', call.signal, callerHeader(call.caller)))
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/one-offs/{id}/start',
      { ...unrecorded, purpose: 'Lets the container of a one-off command start, and renews its lease.' },
      async (call, state) => {
        call.authorized.trail.omitChanges()
        await renewOneOff(controlOf(server, state, call), call.id, { mayStart: true })
        sendEmpty(call, 204)
      },
    ),
    leaderRoute(
      'POST',
      '/swarmd/one-offs/{id}/renew',
      { ...unrecorded, purpose: 'Renews the lease of a one-off command.' },
      async (call, state) => {
        call.authorized.trail.omitChanges()
        await renewOneOff(controlOf(server, state, call), call.id)
        sendEmpty(call, 204)
      },
    ),
  ]
}

/** To a client, a broken stream ends like a complete one. A complete one has ended in order, and only after its container. */
async function endsWithContainer(client: Duplex, engine: Engine, task: Task): Promise<boolean> {
  try {
    await finished(client, { readable: false })
    return !(await engine.docker().getContainer(containerIdOf(task)).inspect()).State.Running
  } catch {
    return false
  }
}

function taskOf(view: StoreView, id: string): Task {
  const [task] = view.tasksOfService(findOneOff(view, id).id)
  if (task?.status.container?.ContainerID) return task
  throw new CodedError('CONFLICT', 'the one-off command has no container yet: wait until its state is "created"')
}
