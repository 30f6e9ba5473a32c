// Removes from a visible object what a restricted caller must not read. It changes a copy, so the caches in render.ts, which are keyed by
// object, never give one role the JSON of another.

import type { StandsFor } from '../../api/hooks/step-job.ts'
import type {
  Certificate,
  Cluster,
  Config,
  Network,
  Node,
  ObjectKind,
  ObjectsByKind,
  Secret,
  Service,
  StoreObject,
  Task,
  Volume,
} from '../../api/objects.ts'
import { withoutOutput } from '../../api/observe/task-cause.ts'
import { may, type Rights, sees } from '../../api/rbac/rights.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { CLUSTER_SCHEDULES } from '../../api/settings/schedules.ts'
import type { Annotations } from '../../api/spec.ts'
import { BINDS_LABEL, VOLUMES_LABEL, WAIT_LABEL } from '../../api/volumes/labels.ts'
import { assert } from '../../lib/errors.ts'
import {
  seesEnvironment,
  shownDriver,
  shownLabels,
  shownServiceLabels,
  shownSpec,
  shownTaskSpec,
} from './hidden-values.ts'
import { redactedAcmeText, withoutValues } from './shown-texts.ts'

/**
 * How each kind is redacted. The results are cached, so a function may depend only on the rights by which `copiesFor` selects the cache.
 */
const REDACTIONS: { readonly [K in ObjectKind]: (object: ObjectsByKind[K], rights: Rights) => ObjectsByKind[K] } = {
  cluster,
  node,
  service,
  task,
  network,
  secret,
  config,
  certificate,
  volume,
  user: unreadable,
  stack: (stored) => stored,
  audit: unreadable,
  channel: unreadable,
  repository: unreadable,
  release: ({ asker: _asker, ...shown }) => shown,
  revision: (stored, rights) => ({ ...stored, spec: shownSpec(stored.spec, rights), registryAuth: '' }),
}

type Copies = WeakMap<StoreObject, StoreObject>
const COPIES: Readonly<Record<'environment' | 'logs' | 'neither', Copies>> = {
  environment: new WeakMap(),
  logs: new WeakMap(),
  neither: new WeakMap(),
}

export function redacted<T extends StoreObject>(object: T, rights: Rights): T {
  const copies = copiesFor(rights)
  const redact = REDACTIONS[object.kind] as (object: StoreObject, rights: Rights) => StoreObject
  const copy = copies.get(object) ?? redact(object, rights)
  copies.set(object, copy)
  return copy as T
}

/** The cache of redacted copies for these rights. Three caches are enough, because whoever sees the environment may also read logs. */
function copiesFor(rights: Rights): Copies {
  if (seesEnvironment(rights)) return COPIES.environment
  return may(rights, 'logs') ? COPIES.logs : COPIES.neither
}

/** The settings that affect how a stack is deployed. The others are hidden: they name users, backups, ACME accounts and programs. */
const SHOWN_SETTINGS: ReadonlySet<string> = new Set([
  CLUSTER.taskSocket.label,
  CLUSTER.hostAccess.label,
  VOLUMES_LABEL,
  BINDS_LABEL,
  WAIT_LABEL,
  CLUSTER.rebalance.label,
  CLUSTER.rebalanceAfter.label,
  CLUSTER.rebalanceAtOnce.label,
  CLUSTER_SCHEDULES.zone.label,
  CLUSTER_SCHEDULES.swarmCronjob.label,
])

function cluster(stored: Cluster): Cluster {
  const { Labels = {}, CAConfig: { NodeCertExpiry } = {}, TaskDefaults: { LogDriver } = {} } = stored.spec
  const { certPem, digest, rotation } = stored.rootCa
  return {
    ...stored,
    spec: {
      ...stored.spec,
      Labels: Object.fromEntries(Object.entries(Labels).filter(([name]) => SHOWN_SETTINGS.has(name))),
      CAConfig: NodeCertExpiry === undefined ? {} : { NodeCertExpiry },
      TaskDefaults: LogDriver ? { LogDriver: shownDriver(LogDriver) } : {},
    },
    rootCa: {
      certPem,
      digest,
      keyPem: '',
      joinTokens: { worker: '', manager: '' },
      rotation: rotation && { ...rotation, keyPem: '' },
    },
    unlockKey: '',
  }
}

function node(stored: Node): Node {
  const {
    BackupProblem: _target,
    ClearKeys: _places,
    BindSources: _paths,
    BindContents: _digests,
    LargeFolders: _folders,
    FolderDevices: _devices,
    StoppedFolders: _records,
    FolderCopies: _copies,
    MissingDisks: _missing,
    BareMountPoints: _points,
    RemovedVolumes: _names,
    ComposeWriters: _writers,
    Proxy: _everyonesRoutes,
    FailingRoutes: _everyones,
    ...description
  } = stored.description
  const { Engine } = description
  return {
    ...stored,
    spec: withShownLabels(stored.spec),
    description: { ...description, ...(Engine && { Engine: withShownLabels(Engine) }) },
  }
}

function service(stored: Service, rights: Rights): Service {
  const { spec, previousSpec, problem, rebalance, updateStatus, preStartOf, oneOff, schedule } = stored
  const run = schedule?.runTemplate
  const shown = (text: string): string => withoutValues(text, spec, rights)
  return {
    ...stored,
    spec: shownSpec(spec, rights),
    previousSpec: previousSpec && shownSpec(previousSpec, rights),
    ...(stored.liveSpecs && {
      liveSpecs: stored.liveSpecs.map((live) => ({ ...live, spec: shownSpec(live.spec, rights) })),
    }),
    registryAuth: '',
    previousRegistryAuth: '',
    ...(run && {
      schedule: { ...schedule, runTemplate: { ...run, spec: shownSpec(run.spec, rights), registryAuth: '' } },
    }),
    ...(preStartOf && { preStartOf: { ...preStartOf, standsFor: shownReplica(preStartOf.standsFor) } }),
    ...(oneOff && { oneOff: { ...oneOff, standsFor: shownReplica(oneOff.standsFor) } }),
    ...(updateStatus?.Message && { updateStatus: { ...updateStatus, Message: shown(updateStatus.Message) } }),
    ...(problem && { problem: { ...problem, message: shown(problem.message) } }),
    ...(rebalance && { rebalance: { ...rebalance, message: shown(rebalance.message) } }),
  }
}

function task(stored: Task, rights: Rights): Task {
  const { spec, serviceLabels, status, origin, logDriver, standsFor } = stored
  const shown = (text: string): string => withoutValues(text, { Labels: serviceLabels, TaskTemplate: spec }, rights)
  return {
    ...stored,
    spec: shownTaskSpec(spec, rights),
    serviceLabels: shownServiceLabels(serviceLabels, rights),
    ...(standsFor && { standsFor: shownReplica(standsFor) }),
    status: {
      ...status,
      error: shown(status.error),
      ...(status.restarts && { restarts: { ...status.restarts, reason: shown(status.restarts.reason) } }),
      ...(status.cause && !may(rights, 'logs') && { cause: withoutOutput(status.cause) }),
    },
    ...(origin?.detail && { origin: { ...origin, detail: shown(origin.detail) } }),
    ...(logDriver && { logDriver: shownDriver(logDriver) }),
  }
}

function shownReplica(replica: StandsFor): StandsFor {
  return { ...replica, serviceLabels: shownLabels(replica.serviceLabels) }
}

function network(stored: Network): Network {
  const { DriverConfiguration: driver, IPAMOptions: ipam } = stored.spec
  return {
    ...stored,
    spec: {
      ...withShownLabels(stored.spec),
      ...(driver && { DriverConfiguration: shownDriver(driver) }),
      ...(ipam?.Driver && { IPAMOptions: { ...ipam, Driver: shownDriver(ipam.Driver) } }),
    },
  }
}

function secret(stored: Secret): Secret {
  const { Data: _value, ...spec } = withShownLabels(stored.spec)
  return { ...stored, spec: { ...spec, ...(spec.Driver && { Driver: shownDriver(spec.Driver) }) } }
}

function config(stored: Config, rights: Rights): Config {
  const spec = withShownLabels(stored.spec)
  const { Data: _content, ...bare } = spec
  return { ...stored, spec: seesEnvironment(rights) ? spec : bare }
}

function certificate(stored: Certificate): Certificate {
  const { failure } = stored
  return {
    ...stored,
    keyPem: '',
    issuer: redactedAcmeText(stored.issuer),
    order: undefined,
    failure: failure && { ...failure, message: redactedAcmeText(failure.message), settings: '' },
  }
}

function volume(stored: Volume, rights: Rights): Volume {
  const { spec, problem } = stored
  const message = withoutValues(problem?.message ?? '', {}, rights)
  const hidden = stored.owner !== undefined && !sees(rights, stored.owner) && { owner: undefined }
  return { ...stored, ...hidden, spec: withShownLabels(spec), problem: problem && { ...problem, message } }
}

function withShownLabels<T extends Annotations>(spec: T): T {
  return spec.Labels ? { ...spec, Labels: shownLabels(spec.Labels) } : spec
}

function unreadable({ kind }: StoreObject): never {
  assert(false, `no restricted caller sees an object of the kind ${kind}`)
}
