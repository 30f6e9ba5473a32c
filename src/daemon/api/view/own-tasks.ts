// Serves the only engine requests that a restricted caller may send: logs, stats and exec for the caller's own tasks, on any node. Each
// request is rebuilt from decoded values, so that no header, parameter or byte of the caller's request reaches the engine.

import type { IncomingMessage, ServerResponse } from 'node:http'
import type { Task } from '../../../api/objects.ts'
import { type Decoder, decodeBody, flag, list, object, text, texts, uint32 } from '../../../api/validation/decode.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { RecentMap } from '../../../lib/collections/recent-map.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { CodedError } from '../../../lib/errors.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import { seesEnvironment } from '../../../manager/rbac/hidden-values.ts'
import { forbidden } from '../../../manager/rbac/rights-of.ts'
import type { StoreView } from '../../../manager/store/types.ts'
import { versionPrefix } from '../../engine/api-version.ts'
import type { Engine } from '../../engine/engine.ts'
import { asObject, asText } from '../../engine/engine-json.ts'
import { passRaw } from '../engine/pass-raw.ts'
import { relay } from '../engine/pass-through.ts'
import type { AuthorizedRequest } from '../http/authorized-request.ts'
import { MAX_BODY_BYTES, readBody, sendJson, sendText } from '../http/call.ts'
import { callerHeader } from '../http/passed-headers.ts'
import { type Header, headerOf, type RawRequest, readRawBody } from '../http/raw-request.ts'
import { requireManager } from '../node-state.ts'
import type { ClusterEngines } from './cluster-engines.ts'
import { EXECS_KEPT, findTask } from './cluster-view.ts'
import { projectReference } from './project-names.ts'
import { containerPath, enterTask, noSuchContainer, UPGRADE } from './task-access.ts'
import { containerIdOf, inspectTaskContainer, listTaskContainers } from './task-containers.ts'

interface ExecStart {
  readonly Detach?: boolean
  readonly Tty?: boolean
  readonly ConsoleSize?: readonly number[]
}

interface ExecConfig extends Omit<ExecStart, 'Detach'> {
  readonly Cmd?: readonly string[]
  readonly Env?: readonly string[]
  readonly User?: string
  readonly WorkingDir?: string
  readonly AttachStdin?: boolean
  readonly AttachStdout?: boolean
  readonly AttachStderr?: boolean
  readonly DetachKeys?: string
  readonly Privileged?: boolean
}

const terminal = { Tty: flag, ConsoleSize: list(uint32, 0) }
const startDecoder: Decoder<ExecStart> = object<ExecStart>({ Detach: flag, ...terminal })
const execDecoder: Decoder<ExecConfig> = object<ExecConfig>({
  Cmd: texts,
  Env: texts,
  User: text,
  WorkingDir: text,
  AttachStdin: flag,
  AttachStdout: flag,
  AttachStderr: flag,
  DetachKeys: text,
  Privileged: flag,
  ...terminal,
})

const LOG_PARAMETERS = ['stdout', 'stderr', 'follow', 'since', 'until', 'timestamps', 'tail']

export class OwnTasks {
  readonly #engines: ClusterEngines
  readonly #clock: Clock
  /**
   * The task and the creator of each exec, by exec id. Only its creator may use an exec, because an exec of another user, such as an admin,
   * may have more privileges.
   */
  readonly #execs = new RecentMap<string, { readonly taskId: string; readonly creator: string }>(EXECS_KEPT)

  constructor(engines: ClusterEngines, clock: Clock) {
    this.#engines = engines
    this.#clock = clock
  }

  /** Answers a restricted caller's request about a container or an exec, in the API version `minor`. */
  async serve(
    authorized: AuthorizedRequest,
    request: IncomingMessage,
    response: ServerResponse,
    minor: number,
  ): Promise<void> {
    const body = (await readBody(request)).toString('utf8')
    const { method, target, name } = authorized
    const { view } = requireManager(authorized.state())
    const pass = ({ engine, path }: Place, end: string, parameters: readonly string[], json?: object) => {
      const query = new URLSearchParams([...target.query].filter(([key]) => parameters.includes(key)))
      const url = `${versionPrefix(minor)}${path}/${end}?${query.toString()}`
      const bytes = Buffer.from(json ? JSON.stringify(json) : '')
      return relay(
        engine,
        { method, url, headers: Object.fromEntries(headersOf(authorized, bytes)), body: bytes },
        response,
      )
    }
    switch (name.path) {
      case '/containers/json':
        return sendJson({ response }, 200, listTaskContainers(view, target.query, this.#clock.wallMs()))
      case '/containers/{id}/json':
        return sendJson({ response }, 200, inspectTaskContainer(view, taskNamed(view, authorized)))
      case '/containers/{id}/logs':
        // `details` is passed on only for callers who may see environment variables, because the log option `env` puts them there.
        return pass(this.#container(authorized, view), 'logs', [
          ...LOG_PARAMETERS,
          ...(seesEnvironment(authorized.rights) ? ['details'] : []),
        ])
      case '/containers/{id}/stats':
        return pass(this.#container(authorized, view), 'stats', ['stream', 'one-shot'])
      case '/containers/{id}/exec':
        return this.#createExec(authorized, this.#container(authorized, view), decodeBody(execDecoder, body), {
          response,
          minor,
        })
      case '/exec/{id}/start':
        return pass(this.#exec(authorized, view), 'start', [], decodeBody(startDecoder, body))
      case '/exec/{id}/resize':
        return pass(this.#exec(authorized, view), 'resize', ['h', 'w'])
      case '/exec/{id}/json':
        return pass(this.#exec(authorized, view), 'json', [])
      case '/images/{id}/json':
        // The answer is "not found" instead of "forbidden", because `docker inspect NAME` also asks for an image, and a refusal would stop
        // it.
        throw new CodedError('NO_SUCH_OBJECT', `No such image: ${authorized.id}`)
      default:
        throw forbidden('engine', `only admins may send ${method} ${name.path} to an engine`)
    }
  }

  /** Starts an exec that takes over its connection, and returns the status of the engine's response. */
  async serveRaw(authorized: AuthorizedRequest, request: RawRequest, minor: number): Promise<number> {
    if (authorized.name.path !== '/exec/{id}/start') {
      throw forbidden('engine', 'only admins may take over a connection, except to start an exec')
    }
    const given = await readRawBody(request)
    if (!given) throw refusal(`the body needs a Content-Length of at most ${MAX_BODY_BYTES}`)
    const body = Buffer.from(JSON.stringify(decodeBody(startDecoder, given.toString('utf8'))))
    const { engine, path } = this.#exec(authorized, requireManager(authorized.state()).view)
    const headers = [...headersOf(authorized, body), ...(headerOf(request, 'upgrade') === undefined ? [] : UPGRADE)]
    const url = `${versionPrefix(minor)}${path}/start`
    return await passRaw(engine, { method: 'POST', url, headers, client: request.client }, body)
  }

  #container(authorized: AuthorizedRequest, view: StoreView): Place {
    const task = taskNamed(view, authorized)
    return this.#place(authorized, task, containerPath(task))
  }

  #exec(authorized: AuthorizedRequest, view: StoreView): Place {
    const exec = this.#execs.get(authorized.id)
    const task = exec?.creator === creatorOf(authorized) ? view.get('task', exec.taskId) : undefined
    if (!task) throw new CodedError('NO_SUCH_OBJECT', `No such exec instance: ${authorized.id}`)
    return this.#place(authorized, task, `/exec/${encodeURIComponent(authorized.id)}`)
  }

  #place(authorized: AuthorizedRequest, task: Task, path: string): Place {
    return { engine: this.#engines.of(enterTask(authorized, task)), path, taskId: task.id }
  }

  async #createExec(
    authorized: AuthorizedRequest,
    { engine, path, taskId }: Place,
    config: ExecConfig,
    { response, minor }: { readonly response: ServerResponse; readonly minor: number },
  ): Promise<void> {
    authorized.trail.runs(config)
    if (config.Privileged) {
      throw forbidden('privileged-exec', 'only admins may run a privileged command, because it would reach the host')
    }
    await authorized.trail.commit()
    const url = await engine.versionedPath(minor, `${path}/exec`)
    const { status, body } = await engine.post(url, config, callerHeader(authorized.caller))
    if (status === 201) this.#execs.set(asText(asObject(tryJson(body)).Id), { taskId, creator: creatorOf(authorized) })
    sendText({ response }, status, 'application/json', body)
  }
}

/** Where to send requests about a container or an exec: the engine of the node that runs the task, and the API path there. */
interface Place {
  readonly engine: Engine
  readonly path: string
  readonly taskId: string
}

function headersOf({ caller }: AuthorizedRequest, body: Buffer): readonly Header[] {
  const content = { 'content-type': 'application/json', 'content-length': String(body.length) }
  return Object.entries({ host: 'docker', ...content, ...callerHeader(caller) })
}

function creatorOf({ caller }: AuthorizedRequest): string {
  return JSON.stringify([caller.identity, caller.as])
}

/**
 * No engine is asked who else has the name of a project's container, because the caller may not know of other containers.
 * @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS
 */
function taskNamed(view: StoreView, { id: reference, name: { path } }: AuthorizedRequest): Task {
  const name = reference.replace(/^\//, '')
  const takesProjectNames = path !== '/containers/{id}/stats'
  const task = findTask(view, name) ?? findTask(view, (takesProjectNames && projectReference(view, name)) || '')
  if (!task || containerIdOf(task) === '') throw noSuchContainer(reference)
  return task
}
