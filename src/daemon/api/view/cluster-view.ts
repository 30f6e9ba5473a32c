// The cluster-wide view: a client sees the containers, images, volumes and events of all nodes, and swarmd sends a request about one object
// to the node that has it. This manager stores nothing about these objects, except on which node each exec was created.
//
// A client asks for this view with the header `X-Swarmd-View: cluster` (the docker CLI sends it if config.json has it under HttpHeaders),
// or by connecting to cluster.sock beside swarmd's own socket. All other clients see only this machine's containers, as with Docker.

import type { IncomingMessage, ServerResponse } from 'node:http'
import { type Task, taskName } from '../../../api/objects.ts'
import { standsForText } from '../../../api/services/external-host.ts'
import type { Labels } from '../../../api/spec.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { RecentMap } from '../../../lib/collections/recent-map.ts'
import { tryJson } from '../../../lib/encoding/try-json.ts'
import { CodedError, errorCode } from '../../../lib/errors.ts'
import type { Clock } from '../../../lib/time/clock.ts'
import type { StoreView } from '../../../manager/store/types.ts'
import { isDown, isLive, newest, slotsOf } from '../../../manager/tasks/slots.ts'
import { PEER_MINOR, versionPrefix } from '../../engine/api-version.ts'
import type { Engine, EngineAnswer } from '../../engine/engine.ts'
import { asObject, asText } from '../../engine/engine-json.ts'
import { passRaw } from '../engine/pass-raw.ts'
import { passThrough } from '../engine/pass-through.ts'
import type { EventHub } from '../event-hub.ts'
import type { AuthorizedRequest } from '../http/authorized-request.ts'
import { readBody, sendAnswer } from '../http/call.ts'
import { eventFormat } from '../http/event-format.ts'
import { callerHeader } from '../http/passed-headers.ts'
import { type RawRequest, readRawBody } from '../http/raw-request.ts'
import { type ManagerState, requireManager } from '../node-state.ts'
import { type ClusterEngines, hostnameOrId, isNamed, type NodeAnswer, readyNodes } from './cluster-engines.ts'
import { streamClusterEvents } from './cluster-events.ts'
import { listingPath, sendListing } from './cluster-listings.ts'
import { projectReference } from './project-names.ts'

export const EXECS_KEPT = 4096

const ACTIONS =
  'json|top|logs|changes|export|stats|resize|start|stop|restart|kill|update|rename|pause|unpause|attach|attach/ws|wait|archive|exec'
const ONE_CONTAINER = new RegExp(`^/containers/(?!(?:create|prune|json)$)(.+?)(?:/(${ACTIONS}))?$`)
/** For these, the name of a project's container means its task. For all others, such as `rm`, it still means Compose's container. */
const BY_PROJECT_NAME = ['exec', 'archive', 'logs', 'top', 'json']
const ONE_IMAGE =
  /^\/images\/(?!(?:create|get|json|load|prune|search)$)(.+?)(?:\/(json|history|get|tag|push|attestations))?$/
const ONE_VOLUME = /^\/volumes\/(?!(?:create|prune)$)(.+)$/
/** Requests that are refused in the cluster-wide view, because their path does not say which machine is meant: `prune` and `commit`. */
const OF_ONE_MACHINE = /^\/(?:(?:containers|images|volumes|build)\/prune|commit)$/
/** Path that exports several images as one archive; all of them must be on one machine. */
const SAVED = '/images/get'
const ONE_EXEC = /^\/exec\/([^/]+)\/(?:start|resize|json)$/

interface Place {
  readonly engine: Engine
  readonly nodeId: string
  /** the object's name or id on its node */
  readonly reference: string
}

export interface ClusterViewOptions {
  readonly engines: ClusterEngines
  /** this machine's Docker Engine */
  readonly ownEngine: Engine
  readonly events: EventHub
  readonly clock: Clock
  /** the socket that shows only this machine's objects; error texts tell users to connect to it */
  readonly ownSocket: () => string
}

export class ClusterView {
  readonly #options: ClusterViewOptions
  readonly #engines: ClusterEngines
  /** Node id of each exec, by the id of the exec. */
  readonly #execs = new RecentMap<string, string>(EXECS_KEPT)

  constructor(options: ClusterViewOptions) {
    this.#options = options
    this.#engines = options.engines
  }

  /** Whether the answer to this request is different in the cluster-wide view. */
  concerns({ method, target: { path }, state }: AuthorizedRequest): boolean {
    // Only managers know the other nodes, so /info on any other machine describes that machine alone.
    if (path === '/info' && state().kind !== 'manager') return false
    return (
      listingPath(method, path) !== undefined ||
      path === '/events' ||
      path === SAVED ||
      OF_ONE_MACHINE.test(path) ||
      [ONE_CONTAINER, ONE_IMAGE, ONE_VOLUME, ONE_EXEC].some((one) => one.test(path))
    )
  }

  /** Answers a request in the cluster-wide view, in the API version `minor`. */
  async serve(
    authorized: AuthorizedRequest,
    request: IncomingMessage,
    response: ServerResponse,
    minor: number,
  ): Promise<void> {
    const { clock, events: hub, ownSocket } = this.#options
    const target = { ...authorized.target, minor }
    const state = requireManager(authorized.state())
    const listing = listingPath(authorized.method, target.path)
    if (listing !== undefined)
      return sendListing(this.#engines, { view: state.view, self: state.nodeId }, listing, target, response)
    if (target.path === '/events') {
      const isManager = () => authorized.state().kind === 'manager'
      return streamClusterEvents({ engines: this.#engines, hub, clock, isManager }, state, target, {
        response,
        format: eventFormat(request, minor),
      })
    }
    if (OF_ONE_MACHINE.test(target.path)) {
      throw new CodedError(
        'UNIMPLEMENTED',
        `${request.method} ${target.path} needs one machine, but this connection shows the whole cluster: use the machine's own socket (docker -H ${ownSocket()} …, without the header X-Swarmd-View)`,
      )
    }
    const { engine, url, place } = await this.#find({ ...authorized, target })
    if (request.method === 'POST' && target.path.endsWith('/exec') && place) {
      const body = tryJson((await readBody(request)).toString('utf8'))
      authorized.trail.runs(body)
      const answer = await engine.post(await engine.versionedUrl(url), body, callerHeader(authorized.caller))
      this.#rememberExec(answer, place.nodeId)
      return sendAnswer({ response }, answer)
    }
    request.url = url
    // This node's API would only pass an archive on, and a second pass through it doubles the work for each byte.
    if (place?.nodeId === state.nodeId && ONE_CONTAINER.exec(target.path)?.[2] === 'archive')
      return await passThrough(this.#options.ownEngine, request, response)
    Object.assign(request.headers, callerHeader(authorized.caller))
    await passThrough(engine, request, response)
  }

  /** Passes a request that takes over its connection to the node of its object. Returns the status of that node's response. */
  async serveRaw(authorized: AuthorizedRequest, request: RawRequest): Promise<number> {
    const { engine, url } = await this.#find(authorized)
    const headers = [...request.headers, ...Object.entries(callerHeader(authorized.caller))]
    return await passRaw(engine, { ...request, url, headers }, await readRawBody(request))
  }

  // ---- finding the node of an object ----

  /**
   * Finds the engine that has the object in this path, and the URL of the request for that engine.
   * @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS
   */
  async #find(
    authorized: AuthorizedRequest,
  ): Promise<{ readonly engine: Engine; readonly url: string; readonly place?: { readonly nodeId: string } }> {
    const { target, method } = authorized
    const state = requireManager(authorized.state())
    const version = versionPrefix(target.minor)
    const exec = ONE_EXEC.exec(target.path)?.[1]
    if (exec !== undefined) {
      const node = state.view.get('node', this.#execs.get(exec) ?? '')
      const engine = node
        ? this.#engines.of(node)
        : (
            await this.#ask(state, {
              what: 'exec instance',
              reference: exec,
              path: `/exec/${encodeURIComponent(exec)}/json`,
            })
          ).engine
      return { engine, url: `${version}${target.path}${target.search}` }
    }
    if (target.path === SAVED) {
      const [first = '', ...names] = target.query.getAll('names')
      const { engine, reference } = await this.#place(state, 'image', first, true)
      const query = new URLSearchParams([reference, ...names].map((name): [string, string] => ['names', name]))
      return { engine, url: `${version}${SAVED}?${query.toString()}` }
    }
    const [kind, match] = objectOf(target.path)
    const [, given = '', action] = match
    const { engine, nodeId, reference } =
      kind === 'container' && BY_PROJECT_NAME.includes(action ?? '')
        ? await this.#runningPlace(state, decoded(given))
        : await this.#place(state, kind, decoded(given), method === 'GET')
    if (kind === 'container' && /^[0-9a-f]{64}$/.test(reference)) authorized.trail.concerns(kind, reference)
    const suffix = action === undefined ? '' : `/${action}`
    const url = `${version}/${kind}s/${encodeURIComponent(reference)}${suffix}${target.search}`
    return { engine, url, place: { nodeId } }
  }

  /** Like `#place`, but the name of a project's container means the running task, unless a running container has that name. */
  async #runningPlace(state: ManagerState, reference: string): Promise<Place> {
    const { view } = state
    const name = reference.replace(/^\//, '')
    if (name.includes('/') || findTask(view, reference)) return await this.#place(state, 'container', reference, true)
    const question = { what: 'container', reference, path: `/containers/${encodeURIComponent(reference)}/json` }
    const answers = await this.#askAll(view, question)
    // An engine also answers for a container whose id begins with the name, such as `db`.
    const namesakes = answers
      .map((answer) => ({ answer, container: asObject(answer.status === 200 ? tryJson(answer.body) : undefined) }))
      .filter(({ container }) => container.Name === `/${name}`)
    const running = namesakes.filter(({ container }) => asObject(container.State).Running === true)
    const labels = namesakes.map(({ container }) => asObject(asObject(container.Config).Labels) as Labels)
    const service = running.length > 0 ? undefined : projectReference(view, name, labels)
    if (service !== undefined) return await this.#place(state, 'container', service, true)
    const meant = running.length > 0 ? running.map(({ answer }) => answer) : answers
    return { ...chosenPlace(meant, state.nodeId, question), reference }
  }

  /**
   * Finds the node of an object that is given as `node/name`, or by a name or id that only one node knows.
   * Several nodes may have an image of the same name. Then this machine's image is used. If this machine has none, the
   * image can only be read, and only if it is the same on all these nodes.
   */
  async #place(state: ManagerState, kind: Kind, reference: string, isRead: boolean): Promise<Place> {
    const { view } = state
    const found = kind === 'container' ? taskContainer(view, reference) : undefined
    const owner = found && view.get('node', found.nodeId)
    if (found && owner) return { engine: this.#engines.of(owner), nodeId: owner.id, reference: found.containerId }
    const [, hostname = '', name = ''] = /^([^/]+)\/(.+)$/.exec(reference) ?? []
    const node = hostname === '' ? undefined : readyNodes(view).find((each) => isNamed(each, hostname))
    const there = node && { engine: this.#engines.of(node), nodeId: node.id, reference: name }
    // For an image, `a/b` may mean image `b` on node `a`, or an image whose name is `a/b`. So all nodes are first asked
    // for the whole name.
    if (there && kind !== 'image') return there
    const question = {
      what: kind,
      reference,
      path: `/${kind}s/${encodeURIComponent(reference)}${kind === 'volume' ? '' : '/json'}`,
    }
    try {
      return { ...(await this.#ask(state, question, kind === 'image' ? { isRead } : undefined)), reference }
    } catch (error) {
      if (there && errorCode(error) === 'NO_SUCH_OBJECT') return there
      throw error
    }
  }

  /**
   * Asks all nodes for an object, and returns the node that has it.
   * @param image set if the object is an image, which several nodes may have (see `#place`)
   */
  async #ask(
    { view, nodeId: self }: ManagerState,
    question: Question,
    image?: { readonly isRead: boolean },
  ): Promise<Pick<Place, 'engine' | 'nodeId'>> {
    return chosenPlace(await this.#askAll(view, question), self, question, image)
  }

  #askAll(view: StoreView, { path }: Question): Promise<readonly NodeAnswer[]> {
    return this.#engines.ask(readyNodes(view), `${versionPrefix(PEER_MINOR)}${path}`)
  }

  /** Remembers on which node an exec was created, because later requests for the exec contain only its id. */
  #rememberExec({ status, body }: EngineAnswer, nodeId: string): void {
    const id = asText(asObject(tryJson(body)).Id)
    if (status === 201 && id !== '') this.#execs.set(id, nodeId)
  }
}

type Kind = 'container' | 'image' | 'volume'

interface Question {
  readonly what: string
  readonly reference: string
  readonly path: string
}

/** @throws {CodedError} NO_SUCH_OBJECT, AMBIGUOUS */
function chosenPlace(
  answers: readonly NodeAnswer[],
  self: string,
  { what, reference }: Question,
  image?: { readonly isRead: boolean },
): Pick<Place, 'engine' | 'nodeId'> {
  const known = answers.filter(({ status }) => status === 200)
  const [first] = known
  const own = known.find(({ node }) => node.id === self)
  const isSame = new Set(known.map(({ body }) => asText(asObject(tryJson(body)).Id))).size === 1
  const one = image ? (own ?? (image.isRead && isSame ? first : undefined)) : undefined
  if (known.length > 1 && !one) {
    const names = known.map(({ node }) => `${hostnameOrId(node)}/${reference}`).join(', ')
    throw new CodedError('AMBIGUOUS', `${what} ${reference} is on more than one node: choose one of ${names}`)
  }
  const chosen = one ?? first
  if (chosen) return { engine: chosen.engine, nodeId: chosen.node.id }
  const silent = answers.filter(({ status }) => status === 0).map(({ node }) => hostnameOrId(node))
  const doubt = silent.length === 0 ? '' : ` (no answer from ${silent.join(', ')})`
  throw new CodedError('NO_SUCH_OBJECT', `No such ${what}: ${reference}${doubt}`)
}

function objectOf(path: string): readonly [Kind, RegExpExecArray] {
  for (const [kind, pattern] of [
    ['container', ONE_CONTAINER],
    ['image', ONE_IMAGE],
    ['volume', ONE_VOLUME],
  ] as const) {
    const match = pattern.exec(path)
    if (match) return [kind, match]
  }
  throw refusal(`no object in ${path}`)
}

function decoded(text: string): string {
  try {
    return decodeURIComponent(text)
  } catch {
    throw refusal(`invalid URL escape in ${JSON.stringify(text)}`)
  }
}

/**
 * Finds a task's container by the container's id or a prefix of it, by the task's id or name (`web.1`), or by the service's name if only
 * one of the service's tasks is running. A task that is still starting counts only if none runs.
 * @returns undefined if no task or service matches
 * @throws {CodedError} AMBIGUOUS if several tasks match; NO_SUCH_OBJECT if the task has no container, or no task of the service is running
 */
export function taskContainer(
  view: StoreView,
  reference: string,
): { readonly nodeId: string; readonly containerId: string } | undefined {
  const task = findTask(view, reference)
  if (!task) return undefined
  const containerId = task.status.container?.ContainerID
  if (containerId === undefined || containerId === '') {
    throw new CodedError('NO_SUCH_OBJECT', `task ${taskName(task)} has no container (${task.status.state})`)
  }
  return { nodeId: task.nodeId, containerId }
}

/** Like `taskContainer`, but returns the task, even if it has no container. */
export function findTask(view: StoreView, reference: string): Task | undefined {
  if (reference === '') return undefined
  const exact = view.get('task', reference)
  if (exact) return exact
  const isHex = /^[0-9a-f]{4,64}$/.test(reference)
  const tasks = view.list('task')
  const byContainer = isHex ? tasks.filter(({ status }) => status.container?.ContainerID?.startsWith(reference)) : []
  if (byContainer.length > 0) return only(byContainer, reference)
  const named = tasks.find((task) => taskName(task) === reference)
  if (named) return named
  const [, serviceName = reference, slot] = /^(.+)\.(\d+)$/.exec(reference) ?? []
  const service =
    view.byName('service', serviceName) ?? view.byName('service', reference) ?? view.get('service', reference)
  if (!service) return undefined
  // Tasks on nodes that are down are left out, because their state stays `running` until the node returns.
  const reachable = view
    .tasksOfService(service.id)
    .filter((task) => (slot === undefined || task.slot === Number(slot)) && !isDown(view.get('node', task.nodeId)))
  const started = ['running', 'starting']
    .map((state) => reachable.filter(({ status }) => status.state === state))
    .find((found) => found.length > 0)
  if (!started) {
    const outside = standsForText(service.spec)
    throw new CodedError('NO_SUCH_OBJECT', `no task of ${reference} is running${outside ? `: ${outside}` : ''}`)
  }
  // One slot can have several running tasks: while an old task stops, and during a start-first update. The newest one is chosen.
  const live = started.some(isLive) ? started.filter(isLive) : started
  const latest = slotsOf(live, live[0]?.slot === 0).flatMap(({ tasks }) => newest(tasks) ?? [])
  return only(latest, reference)
}

function only(tasks: readonly Task[], reference: string): Task {
  const [first, ...others] = tasks
  if (first && others.length === 0) return first
  const names = tasks.slice(0, 8).map((task) => taskName(task))
  const more = tasks.length > names.length ? `, … (${tasks.length})` : ''
  throw new CodedError('AMBIGUOUS', `${reference} matches more than one task: ${names.join(', ')}${more}`)
}
