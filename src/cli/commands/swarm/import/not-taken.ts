// Lists the settings of an import file that the new cluster cannot take over, or that will differ there. Each setting
// has one line.

import { cronjobOf } from '../../../../api/cron/swarm-cronjob.ts'
import type { NodeJson } from '../../../../api/responses/docker-json.ts'
import { CLUSTER_SCHEDULES } from '../../../../api/settings/schedules.ts'
import type { ServiceSpec } from '../../../../api/spec.ts'
import { constraintsOf } from './places.ts'
import type { SwarmFile, SwarmSettings } from './swarm-file.ts'
import { isPlugin } from './wanted.ts'

export interface Target {
  readonly swarm: SwarmSettings
  readonly nodes: readonly NodeJson[]
  /** Names of existing services. */
  readonly services: ReadonlySet<string>
}

export function notTaken(file: SwarmFile, { swarm, nodes, services }: Target): readonly string[] {
  const specs = [...file.services]
  const names = (found: (spec: ServiceSpec) => boolean) =>
    specs
      .filter(([, spec]) => found(spec))
      .map(([name]) => name)
      .toSorted()
  const list = (what: string, found: readonly string[], why: string) =>
    found.length === 0 ? [] : [`${what} ${found.join(', ')}: ${why}`]
  const hosts = new Map(nodes.map((node) => [node.Description?.Hostname ?? '', node]))
  const away = [...file.nodes.keys()].filter((host) => !hosts.has(host))
  const managers = [...file.nodes]
    .filter(([host, { Role }]) => Role !== 'manager' && hosts.get(host)?.Spec.Role === 'manager')
    .map(([host]) => host)
  const jobs = names(({ Mode }) => Boolean(Mode?.ReplicatedJob ?? Mode?.GlobalJob)).filter(
    (name) => !services.has(name),
  )
  return [
    ...list('nodes', away, 'not in this cluster. Apply the file again when they are, for their labels and roles'),
    ...list('nodes', managers, 'managers here, workers in the file: "node demote" when there are others'),
    ...list('plugins', names(isPlugin), 'install them on each node ("docker plugin install")'),
    ...list('jobs', jobs, 'run again here. Take them out of the file if they must not'),
    ...list(
      'services',
      names((spec) => cronjobOf(spec)?.ends === true),
      `swarm-cronjob starts them. With "swarm update --label-add ${CLUSTER_SCHEDULES.swarmCronjob.label}=on" the cluster does, and you can remove it`,
    ),
    ...list('services', names(hasClusterVolume), 'their cluster volumes (CSI) are not made'),
    ...list(
      'services',
      names(namesNodeId),
      'a constraint names a node by its id, and nodes get new ones: use node.hostname',
    ),
    ...poolNotes(file.swarm, swarm),
    ...(file.swarm.Spec?.EncryptionConfig?.AutoLockManagers && !swarm.Spec?.EncryptionConfig?.AutoLockManagers
      ? ['autolock: "swarm update --autolock" turns it on, and shows the new key']
      : []),
    ...(file.swarm.Spec?.CAConfig?.ExternalCAs?.length
      ? ['external CAs: "swarm ca --rotate --external-ca" names them']
      : []),
    ...(specs.length > 0
      ? [
          'addresses: services and containers get new ones on their networks; names stay. The ingress network keeps the subnet that this cluster has chosen',
        ]
      : []),
  ]
}

const namesNodeId = (spec: ServiceSpec) => constraintsOf(spec).some((text) => /^\s*node\.id\b/i.test(text))

const hasClusterVolume = ({ TaskTemplate }: ServiceSpec) =>
  (TaskTemplate?.ContainerSpec?.Mounts ?? []).some(({ Type }) => Type === 'cluster')

/** Compares the address pools and the data path port, which only `swarm init` can set. */
function poolNotes(there: SwarmSettings, here: SwarmSettings): readonly string[] {
  const pools = ({ DefaultAddrPool }: SwarmSettings) => [...(DefaultAddrPool ?? ['10.0.0.0/8'])].toSorted().join()
  const differences = [
    pools(there) === pools(here) ? '' : `--default-addr-pool ${pools(there)}`,
    (there.SubnetSize || 24) === (here.SubnetSize || 24) ? '' : `--default-addr-pool-mask-length ${there.SubnetSize}`,
    (there.DataPathPort || 4789) === (here.DataPathPort || 4789) ? '' : `--data-path-port ${there.DataPathPort}`,
  ].filter((flag) => flag !== '')
  return differences.length === 0 ? [] : [`settings that only "swarm init" takes: ${differences.join(' ')}`]
}
