// Tells what `cluster upgrade --finish` changes for folders, routes and encryption, while the user can still set labels or roll back.

import type { FolderJson } from '../../../../api/backups/json.ts'
import { LEVELS, OLDEST_LEVEL } from '../../../../api/feature-levels.ts'
import type { RouteJson } from '../../../../api/http/route-json.ts'
import { talkInPublic, WIREGUARD_PORTS_TEXT } from '../../../../api/networks/cluster-encryption.ts'
import { BACKUPS } from '../../../../api/settings/backups.ts'
import { CLUSTER } from '../../../../api/settings/cluster.ts'
import { PROXY } from '../../../../api/settings/proxy.ts'
import { BINDS_LABEL } from '../../../../api/volumes/labels.ts'
import type { WaitingFolderJson } from '../../../../api/volumes/waiting-folder.ts'
import { groupBy } from '../../../../lib/collections/group-by.ts'
import { printable } from '../../../../lib/text/escape-units.ts'
import { PROGRAM } from '../../../line/program.ts'
import { folderLines } from '../../backup/folder-lines.ts'
import type { ClusterState } from './cluster-state.ts'
import type { ManagerAccess } from './manager-access.ts'

/** Empty if nothing changes. A list that the managers do not give is named as missing, so that it does not pass for an empty one. */
export async function comingDefaults(
  managers: Pick<ManagerAccess, 'featureLevel' | 'get'>,
  state: Pick<ClusterState, 'swarm' | 'nodes'>,
): Promise<readonly string[]> {
  const level = await managers.featureLevel()
  if (typeof level === 'number' && (level < OLDEST_LEVEL || level >= LEVELS.folderData)) return []
  const waiting = await managers.get<WaitingFolderJson[]>('/swarmd/waiting-folders')
  const stored = await managers.get<FolderJson[]>('/swarmd/backups/folders')
  const routes = await managers.get<RouteJson[]>('/swarmd/routes')
  return [
    ...(typeof waiting === 'string'
      ? [`Could not list the services that will wait for a folder: ${waiting}`]
      : waitingLines(waiting)),
    ...(typeof stored === 'string'
      ? [`Could not list the folders that backups will gain: ${stored}`]
      : gainedLines(stored.filter(({ ByDefault }) => ByDefault))),
    ...(typeof routes === 'string' ? [`Could not list the limits that will act: ${routes}`] : limitLines(routes)),
    ...encryptionLines(state),
  ].map(printable)
}

function waitingLines(folders: readonly WaitingFolderJson[]): readonly string[] {
  if (folders.length === 0) return []
  const lines = [...groupBy(folders, ({ Service }) => Service)].map(
    ([service, own]) =>
      `  ${service}: ${own
        .map(({ Node, Name }) => `${Node}/${Name}`)
        .sort()
        .join(', ')}`,
  )
  return [
    'With the new features, these services wait for their folder when its node is down or drained:',
    ...lines.sort(),
    `To let one start elsewhere without its data, ${labelAdvice(`${BINDS_LABEL}=anywhere`)}`,
  ]
}

function gainedLines(folders: readonly FolderJson[]): readonly string[] {
  if (folders.length === 0) return []
  return [
    'With the new features, backups include these folders:',
    ...folderLines(folders),
    `To leave out those of a service, ${labelAdvice(`${BACKUPS.binds.label}=false`)}`,
  ]
}

function limitLines(routes: readonly RouteJson[]): readonly string[] {
  const lines = routes.flatMap(({ Service, URL, ComingLimits }) =>
    ComingLimits ? [`  ${Service}: ${URL} ${ComingLimits.join(' ')}`] : [],
  )
  if (lines.length === 0) return []
  return [
    "With the new features, these limits in Traefik's labels begin to act, and requests over them get 429:",
    ...lines.sort(),
    `To do without one, remove its middleware from the router. Behind a CDN or load balancer, set ${PROXY.trustedProxies.label} first, or all its visitors count as one client.`,
  ]
}

function encryptionLines({ swarm, nodes }: Pick<ClusterState, 'swarm' | 'nodes'>): readonly string[] {
  const { label } = CLUSTER.encryption
  if (swarm.Spec.Labels?.[label] || !talkInPublic(nodes.flatMap(({ Status }) => Status?.Addr || []))) return []
  return [
    `With the new features, the cluster begins to encrypt if its nodes talk over their public addresses. That needs WireGuard and ${WIREGUARD_PORTS_TEXT} on every node, and lowers the overlays' MTU by 80.`,
    `To stay in clear, run "${PROGRAM} swarm update --label-add ${label}=off".`,
  ]
}

function labelAdvice(label: string): string {
  return `run "${PROGRAM} service update --label-add ${label} SERVICE". In a Compose file, put that label into deploy.labels.`
}
