// Creates store objects for tests, with defaults for everything that does not matter.

import { REPOSITORY_ID } from '../../src/api/backups/records.ts'
import type {
  Cluster,
  Config,
  Meta,
  Network,
  Node,
  Release,
  Repository,
  Secret,
  Service,
  Task,
  TaskStatus,
} from '../../src/api/objects.ts'
import type { TaskState } from '../../src/api/spec.ts'
import { OWN_FEATURE_LEVEL } from '../../src/manager/store/own-level.ts'

export const UNSTORED: Meta = { version: 0, createdAt: '', updatedAt: '' }

export function statusOf(state: TaskState, over: Partial<TaskStatus> = {}): TaskStatus {
  const timestamp = '2026-01-01T00:00:00.000000000Z'
  return { state, timestamp, message: '', error: '', container: undefined, ports: [], ...over }
}

export function aCluster(over: Partial<Cluster> = {}): Cluster {
  return {
    kind: 'cluster',
    id: 'cluster0000000000000000001',
    meta: UNSTORED,
    spec: { Name: 'default' },
    rootCa: { certPem: '', keyPem: '', digest: '', joinTokens: { worker: '', manager: '' } },
    defaultAddressPools: ['10.0.0.0/8'],
    subnetSize: 24,
    dataPathPort: 4789,
    featureLevel: OWN_FEATURE_LEVEL,
    unlockKey: '',
    volumesStay: true,
    ...over,
  }
}

export function aRepository(over: Partial<Repository> = {}): Repository {
  const access = { address: '/srv/backups', password: 'p', environment: {}, id: 'r' }
  const keys = { recipient: '', sealedIdentity: '' }
  return {
    kind: 'repository',
    id: REPOSITORY_ID,
    meta: UNSTORED,
    access,
    keys,
    servedUntilMs: 0,
    succeededAt: '',
    ...over,
  }
}

export function aNode(id: string, over: Partial<Node> = {}): Node {
  return {
    kind: 'node',
    id,
    meta: UNSTORED,
    spec: { Role: 'worker', Availability: 'active' },
    role: 'worker',
    description: { Hostname: id, Platform: { OS: 'linux', Architecture: 'x86_64' } },
    status: { state: 'ready', message: '', address: '127.0.0.1' },
    manager: undefined,
    number: 0,
    dataPathAddress: '',
    downSince: '',
    ...over,
  }
}

export function aService(id: string, over: Partial<Service> = {}): Service {
  return {
    kind: 'service',
    id,
    meta: UNSTORED,
    spec: { Name: id, TaskTemplate: { ContainerSpec: { Image: 'busybox' } }, Mode: { Replicated: { Replicas: 1 } } },
    specVersion: 0,
    previousSpec: undefined,
    previousSpecVersion: undefined,
    endpoint: undefined,
    updateStatus: undefined,
    jobStatus: undefined,
    updateProgress: undefined,
    registryAuth: '',
    previousRegistryAuth: '',
    ...over,
  }
}

export function aTask(id: string, serviceId: string, over: Partial<Task> = {}): Task {
  return {
    kind: 'task',
    id,
    meta: UNSTORED,
    spec: { ContainerSpec: { Image: 'busybox' } },
    specVersion: 1,
    serviceId,
    serviceName: serviceId,
    serviceLabels: {},
    slot: 1,
    nodeId: '',
    desiredState: 'running',
    status: statusOf('new'),
    statusVersion: 0,
    endpoint: undefined,
    attachments: [],
    genericResources: [],
    jobIteration: undefined,
    startAfter: '',
    ...over,
  }
}

export function aRelease(stack: string, number: number, fields: Partial<Release> = {}): Release {
  return {
    kind: 'release',
    id: `${stack}${number}`,
    meta: UNSTORED,
    stack,
    number,
    cause: 'deploy',
    user: 'ci',
    message: '',
    revisionIds: [],
    steps: [],
    state: 'live',
    reason: '',
    endedAt: UNSTORED.updatedAt,
    baseIndex: 0,
    rollsBackOnFailure: false,
    isDetached: false,
    timeoutMs: 0,
    ...fields,
  }
}

export function aSecret(id: string, over: Partial<Secret> = {}): Secret {
  return { kind: 'secret', id, meta: UNSTORED, spec: { Name: id, Data: 'c2VjcmV0' }, ...over }
}

export function aConfig(id: string, over: Partial<Config> = {}): Config {
  return { kind: 'config', id, meta: UNSTORED, spec: { Name: id, Data: 'Y29uZmln' }, ...over }
}

export function aNetwork(id: string, over: Partial<Network> = {}): Network {
  return { kind: 'network', id, meta: UNSTORED, spec: { Name: id }, allocated: undefined, ...over }
}

/** What marks the job of a service's first `pre_start` step. */
export function aStepJob(service: string, releaseId: string): NonNullable<Service['preStartOf']> {
  const standsFor = { serviceId: service, serviceName: service, serviceLabels: {}, slot: 1 }
  return { service, releaseId, number: 1, timeoutMs: 60_000, standsFor }
}
