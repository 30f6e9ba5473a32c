// The table of keys in a Compose file. The keys of a service are in service-keys.ts.

import type { ComposeModel } from './model.ts'
import { serviceShape } from './service-keys.ts'
import {
  applied,
  bool,
  choice,
  dict,
  driverOptions,
  extensible,
  ignored,
  list,
  type MapShape,
  map,
  NAME,
  nullable,
  pairs,
  refused,
  text,
  textOrList,
} from './shape.ts'

const SETTINGS_KEY = 'x-swarmctl'

/** Reads a setting of the whole stack from `x-swarmctl`. That key is a Compose extension, so that Docker's tools still accept the file. */
export function releaseSetting({ extensions }: ComposeModel, name: 'keep_scale' | 'rollback_on_failure'): boolean {
  const settings = extensions?.get(SETTINGS_KEY)
  return settings instanceof Map && settings.get(name) === true
}

/** What a mounted path of a project counts as: files that travel with a release, the project's data, or a path of the nodes. */
export type MountKind = 'files' | 'data' | 'node'
/** `data` and `folder` both mean data: in a volume, or in the folder that Compose had. */
const MOUNT_KINDS = ['files', 'data', 'folder', 'node'] as const
export type ChosenKind = (typeof MOUNT_KINDS)[number]

/** Reads `x-swarmctl.mounts`: the kinds that the user has chosen, by path. */
export function chosenMountKinds(model: ComposeModel): ReadonlyMap<string, ChosenKind> {
  return settingByPath(model, 'mounts')
}

/** Reads `x-swarmctl.volumes`: the volumes that the user has chosen, by path and without the stack's name. */
export function chosenVolumes(model: ComposeModel): ReadonlyMap<string, string> {
  return settingByPath(model, 'volumes')
}

function settingByPath<T>({ extensions }: ComposeModel, name: 'mounts' | 'volumes'): ReadonlyMap<string, T> {
  const settings = extensions?.get(SETTINGS_KEY)
  const values: unknown = settings instanceof Map ? settings.get(name) : undefined
  return values instanceof Map ? values : new Map()
}

const external = choice(bool, map({ name: text }, extensible))

const network = map(
  {
    name: text,
    driver: text,
    driver_opts: driverOptions,
    ipam: map(
      {
        driver: text,
        config: list(
          map({ subnet: text, gateway: text, ip_range: text, aux_addresses: dict(text, /^.+$/, true) }, extensible),
        ),
        options: dict(text, /^.+$/, true),
      },
      extensible,
    ),
    external,
    internal: bool,
    attachable: bool,
    labels: pairs,
    enable_ipv4: bool,
    enable_ipv6: bool,
  },
  nullable,
)

const open = { isOpen: true } as const
const topology = list(map({ segments: pairs }, open))

const clusterSpec = map(
  {
    group: text,
    access_mode: map(
      {
        scope: text,
        sharing: text,
        block_volume: map({}, open),
        mount_volume: map({ fs_type: text, mount_flags: list(text) }, open),
      },
      open,
    ),
    accessibility_requirements: map({ requisite: topology, preferred: topology }, open),
    capacity_range: map({ required_bytes: text, limit_bytes: text }, open),
    availability: text,
  },
  open,
)

const topVolume = map(
  {
    name: text,
    driver: text,
    driver_opts: driverOptions,
    external,
    labels: pairs,
    'x-cluster-spec': ignored(clusterSpec, 'cluster volumes are made by `docker volume create`, not by a stack'),
  },
  nullable,
)

const secret = map(
  {
    name: text,
    file: text,
    external,
    labels: pairs,
    driver: text,
    driver_opts: driverOptions,
    template_driver: text,
    environment: applied(text, 'the value of a variable'),
  },
  extensible,
)

const config = map(
  {
    name: text,
    file: text,
    external,
    labels: pairs,
    template_driver: text,
    environment: applied(text, 'the value of a variable'),
    content: applied(text, 'the text itself'),
  },
  extensible,
)

/** The shape of a whole file. */
export const fileShape: MapShape = map(
  {
    version: applied(text, 'any; it changes nothing'),
    name: ignored(text, 'the name of the stack is on the command line'),
    include: applied(
      list(choice(text, map({ path: textOrList, env_file: textOrList, project_directory: text }))),
      'files on this machine',
    ),
    services: dict(serviceShape, NAME, true),
    networks: dict(network, NAME),
    volumes: dict(topVolume, NAME, true),
    secrets: dict(secret, NAME, true),
    configs: dict(config, NAME, true),
    [SETTINGS_KEY]: applied(
      map(
        {
          rollback_on_failure: bool,
          keep_scale: bool,
          mounts: applied(
            dict({ kind: 'scalar', types: ['string'], oneOf: MOUNT_KINDS }, /^.+$/),
            'for `up`: [what a mounted path counts as](projects.md#mounts)',
          ),
          volumes: applied(
            dict({ kind: 'scalar', types: ['string'] }, /^.+$/),
            'for `up`: [the volume of a mounted path](projects.md#a-service-keeps-its-data)',
          ),
        },
        nullable,
      ),
      'settings of [releases](../guides/deploy.md)',
    ),
    jobs: refused(
      'move each job to `services`. For a schedule, give it `deploy.mode: replicated-job` and io.swarmctl.schedule in `deploy.labels`; to run it only by hand, give it a profile and use `swarmctl compose run`',
    ),
    models: refused('a cluster runs no models; run a server of models as a service'),
  },
  extensible,
)
