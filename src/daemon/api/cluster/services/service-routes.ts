// The routes below /services and /tasks.

import { keptDigestWarning, withDeployedDigest } from '../../../../api/images/deployed-digest.ts'
import type { Service } from '../../../../api/objects.ts'
import { graceMsOf } from '../../../../api/projects/stop-timeout.ts'
import type { ServiceSpec } from '../../../../api/spec.ts'
import { STACK_LABEL } from '../../../../api/stacks/stack-plan.ts'
import { serviceSpecDecoder } from '../../../../api/validation/service-decoder.ts'
import { CodedError } from '../../../../lib/errors.ts'
import { parseFilters } from '../../../../manager/control/filters.ts'
import {
  createService,
  listServices,
  removeService,
  SERVICE_FILTERS,
  serviceStatus,
  updateService,
} from '../../../../manager/control/services/services.ts'
import { listTasks, TASK_FILTERS } from '../../../../manager/control/services/tasks.ts'
import { lastingWait } from '../../../../manager/diagnosis/start-wait.ts'
import { withField } from '../../../../manager/render/encoding.ts'
import {
  encodeLegacyService,
  encodeService,
  encodeServiceWithDefaults,
  encodeTask,
} from '../../../../manager/render/render.ts'
import { find, findOptional } from '../../../../manager/store/lookup.ts'
import { unlessRefused } from '../../../../worker/docker/docker-over.ts'
import type { StateAccess, StreamAccess } from '../../cluster-access.ts'
import { failedLookUp } from '../../engine/failed-look-ups.ts'
import {
  booleanParameter,
  type Call,
  decodeJson,
  encodeEach,
  parameter,
  sendEmpty,
  sendJson,
  sendJsonText,
  sendList,
  versionParameter,
} from '../../http/call.ts'
import { leaderRoute, managerRoute, type Route } from '../../http/router.ts'
import type { ManagerState } from '../../node-state.ts'
import { controlOf, type ServerContext } from '../../server-context.ts'
import { ClusterEngines, readyNodes } from '../../view/cluster-engines.ts'
import { deleteLogsRoute } from '../logs/delete-logs-route.ts'
import { serviceSource, taskSource } from '../logs/log-source.ts'
import { streamLogs } from '../logs/logs-route.ts'
import { mixedImageWarnings } from './mixed-images.ts'
import { specForVersion } from './spec-versions.ts'

type Server = ServerContext<StateAccess & StreamAccess>

function registryAuth(call: Call): string {
  const header = call.request.headers['x-registry-auth']
  return typeof header === 'string' ? header : ''
}

/** Warns a user of the docker CLI about a scheduled job: docker knows no schedules, so it would wait for tasks that start only later. */
function waitWarnings({ request }: Call, { view }: ManagerState, service: string): readonly string[] {
  const isDocker = request.headers['user-agent']?.startsWith('Docker-Client/')
  const job = isDocker ? findOptional(view, 'service', service) : undefined
  if (!job?.schedule || job.spec.Labels?.[STACK_LABEL] !== undefined) return []
  return [`${job.spec.Name} runs on its schedule, not now: without --detach, docker may wait until you press Ctrl-C`]
}

/** The spec of an update. If the client could not look up the image's digest, the service keeps its current digest. */
function postedSpec(call: Call, { view }: ManagerState): { readonly spec: ServiceSpec; readonly warning?: string } {
  const spec = specForVersion(decodeJson(call, serviceSpecDecoder), call.version)
  const failure = failedLookUp(call)
  if (!failure || failure.image !== spec.TaskTemplate?.ContainerSpec?.Image) return { spec }
  const kept = withDeployedDigest(spec, findOptional(view, 'service', call.id)?.spec)
  return kept ? { spec: kept, warning: keptDigestWarning(kept, failure.cause) } : { spec }
}

async function list(server: Server, call: Call, state: ManagerState): Promise<void> {
  const filters = parseFilters(parameter(call, 'filters'), SERVICE_FILTERS)
  const status = call.version >= 41 && booleanParameter(call, 'status')
  const services = listServices(state.view, filters)
  const encode = call.version < 25 ? encodeLegacyService : encodeService
  const withStatus = (service: Service): string =>
    withField(encode(service), 'ServiceStatus', JSON.stringify(serviceStatus(state.view, service)))
  await sendList(call, server.clock, encodeEach(services, status ? withStatus : encode))
}

/**
 * Explains why a network was not found: if this machine's engine has it, the error is Docker's text that services cannot use local
 * networks.
 */
async function explainNetwork(server: Server, call: Call, error: unknown): Promise<never> {
  const isMissing = error instanceof CodedError && error.code === 'NO_SUCH_OBJECT' && error.details.kind === 'network'
  if (isMissing && call.rights.role === 'admin') {
    const name = String(error.details.input)
    if (await server.engine.docker().getNetwork(encodeURIComponent(name)).inspect().catch(unlessRefused)) {
      throw new CodedError(
        'FORBIDDEN',
        `The network ${name} cannot be used with services. Only networks scoped to the swarm can be used, such as those created with the overlay driver.`,
      )
    }
  }
  throw error
}

export function serviceRoutes(server: Server): readonly Route[] {
  const engines = new ClusterEngines(server.cluster, server.clock)
  return [
    managerRoute('GET', '/services', { action: 'read', object: 'service' }, (call, state) => list(server, call, state)),
    leaderRoute('POST', '/services/create', { action: 'deploy', object: 'service' }, async (call, state) => {
      const spec = specForVersion(decodeJson(call, serviceSpecDecoder), call.version)
      const { id, warnings } = await createService(controlOf(server, state, call), spec, registryAuth(call)).catch(
        (error: unknown) => explainNetwork(server, call, error),
      )
      const Warnings = [...warnings, ...waitWarnings(call, state, id)]
      sendJson(call, 201, { ID: id, ...(Warnings.length > 0 ? { Warnings } : {}) })
    }),
    managerRoute('GET', '/services/{id}', { action: 'read', object: 'service' }, async (call, state) => {
      const defaults = booleanParameter(call, 'insertDefaults')
      const service = find(state.view, 'service', call.id)
      const encode = call.version < 25 ? encodeLegacyService : defaults ? encodeServiceWithDefaults : encodeService
      sendJsonText(call, 200, encode(service))
    }),
    leaderRoute('POST', '/services/{id}/update', { action: 'operate', object: 'service' }, async (call, state) => {
      const { spec, warning } = postedSpec(call, state)
      const before = findOptional(state.view, 'service', call.id)?.spec
      const warnings = await updateService(controlOf(server, state, call), {
        service: call.id,
        version: versionParameter(call, 'service'),
        spec,
        registryAuth: registryAuth(call),
        registryAuthFrom: parameter(call, 'registryAuthFrom'),
        rollback: parameter(call, 'rollback'),
        stopGraceMs: graceMsOf(parameter(call, 't')),
      }).catch((error: unknown) => explainNetwork(server, call, error))
      const isForced = (spec.TaskTemplate?.ForceUpdate ?? 0) > (before?.TaskTemplate?.ForceUpdate ?? 0)
      const nodes = isForced && call.rights.role === 'admin' ? readyNodes(state.view) : []
      const mixed = await mixedImageWarnings(spec, nodes, (...question) => engines.ask(...question))
      const all = [...warnings, ...mixed, ...(warning ? [warning] : []), ...waitWarnings(call, state, call.id)]
      sendJson(call, 200, { Warnings: all.length > 0 ? all : null })
    }),
    leaderRoute('DELETE', '/services/{id}', { action: 'deploy', object: 'service' }, async (call, state) => {
      await removeService(controlOf(server, state, call), call.id)
      sendEmpty(call, 200)
    }),
    leaderRoute('GET', '/services/{id}/logs', { action: 'logs', object: 'service' }, (call, state) =>
      streamLogs(call, server, state, serviceSource(call, state.view)),
    ),
    deleteLogsRoute(server),
    managerRoute('GET', '/tasks', { action: 'read', object: 'task' }, async (call, state) => {
      const tasks = listTasks(state.view, parseFilters(parameter(call, 'filters'), TASK_FILTERS))
      const nowMs = server.clock.wallMs()
      const encoded = encodeEach(tasks, (task) => encodeTask(state.view, task, lastingWait(state.view, task, nowMs)))
      await sendList(call, server.clock, encoded)
    }),
    managerRoute('GET', '/tasks/{id}', { action: 'read', object: 'task' }, async (call, { view }) => {
      const task = find(view, 'task', call.id)
      sendJsonText(call, 200, encodeTask(view, task, lastingWait(view, task, server.clock.wallMs())))
    }),
    leaderRoute('GET', '/tasks/{id}/logs', { action: 'logs', object: 'task' }, (call, state) =>
      streamLogs(call, server, state, taskSource(call, state.view)),
    ),
  ]
}
