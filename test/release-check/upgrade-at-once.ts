// The second way of docs/guides/upgrade.md for a cluster before 0.9.0: swarmd is stopped on all nodes at once.

import type { LabHost } from '../../lab/lab-host.ts'
import type { SwarmdOptions } from '../../lab/state.ts'
import type { NodeJson } from '../../src/api/responses/docker-json.ts'
import type { Cluster } from '../e2e/support/cluster.ts'
import { builtVersion } from '../support/built-version.ts'

const WAIT_MS = 180_000

/** Returns when every node has reported this build's version. @param whileStopped runs while no swarmd does */
export async function upgradeAtOnce(
  cluster: Cluster,
  current: SwarmdOptions,
  whileStopped?: () => Promise<unknown>,
): Promise<void> {
  const { hosts } = cluster.lab
  const states = await Promise.all(hosts.map((host) => cluster.swarmState(host)))
  const managers = hosts.filter((_, at) => states[at]?.ControlAvailable)
  const workers = hosts.filter((host) => !managers.includes(host))
  const first = managers[0] as LabHost
  await cluster.swarmctl(first, 'swarm', 'update', '--dispatcher-heartbeat', '2m')
  for (const group of [managers, workers]) await Promise.all(group.map((host) => host.stopSwarmd()))
  await whileStopped?.()
  for (const group of [workers, managers]) await Promise.all(group.map((host) => host.startSwarmd(current)))
  const isUpgraded = ({ Status, Description }: NodeJson): boolean =>
    Status?.State === 'ready' && Description?.SwarmdVersion === builtVersion().version
  const areBack = async (): Promise<boolean> =>
    (await cluster.api<NodeJson[]>(first, 'GET', '/nodes')).every(isUpgraded)
  await cluster.waitFor('all nodes have this version', areBack, WAIT_MS)
}
