// Decides how `cluster remove` takes a node out. The steps follow from the node's state, so a second run continues the first. Pure.

import type { NodeJson } from '../../../../api/responses/docker-json.ts'
import { SSH_LABEL } from '../../../../api/settings/written.ts'
import type { VolumeJson } from '../../../../api/volumes/json.ts'
import { type BlockerJson, blockersText } from '../../../../api/volumes/retirement.ts'
import { someOf } from '../../../../lib/text/some-of.ts'
import { CliError } from '../../../line/cli-error.ts'
import { parseLogin } from '../hosts/login.ts'
import { nodeName, nodeReference } from '../hosts/node-logins.ts'
import { isReachable } from '../node-state.ts'

const NAMED_VOLUMES = 10

type Volume = Pick<VolumeJson, 'ID' | 'Name' | 'NodeID' | 'State' | 'Copies'>

export interface Removal {
  readonly node: NodeJson
  readonly nodes: readonly NodeJson[]
  /** the volumes that a drain would leave on the node */
  readonly obstacles: readonly BlockerJson[]
  /** the cluster's volumes */
  readonly volumes?: readonly Volume[] | undefined
  /** why no ssh login leads to the node; undefined if one does */
  readonly sshFailure: string | undefined
  readonly isForced: boolean
}

/** `delete` leaves it to the managers to refuse while data needs the node; `force-delete` does not. */
export type RemovalStep = 'drain' | 'demote' | 'leave' | 'delete' | 'force-delete'

export type RemovalPlan =
  | { readonly kind: 'refusal'; readonly message: string }
  | { readonly kind: 'steps'; readonly steps: readonly RemovalStep[]; readonly warnings: readonly string[] }

export function planRemoval({ node, nodes, obstacles, volumes = [], sshFailure, isForced }: Removal): RemovalPlan {
  const name = nodeName(node)
  const isDown = node.Status?.State === 'down'
  const isManager = node.Spec.Role === 'manager' || node.ManagerStatus !== undefined
  const message = isManager ? majorityRefusal(node, nodes) : undefined
  if (message !== undefined) return { kind: 'refusal', message }
  if (sshFailure !== undefined && !isDown && !isForced) {
    return {
      kind: 'refusal',
      message: `${sshFailure}\nThe node is not down. With --force, it is drained and removed without being told to leave.`,
    }
  }
  const givesUpData = isDown && isForced
  // A drain would only stop the tasks of these volumes.
  if (obstacles.length > 0 && !givesUpData) {
    const force = isDown ? '\nWith --force, the node is removed without this data.' : ''
    return {
      kind: 'refusal',
      message: `node ${name} has data that would stay behind:\n${blockersText(obstacles)}${force}`,
    }
  }
  const losses = obstacles.map(
    ({ Subject, Loss = 'its data is lost' }) =>
      `${Subject}: without ${name}, ${Loss}. Its tasks wait until you choose a copy, a backup or an empty volume: "swarmctl status" shows how`,
  )
  const staying = otherManagers(node, nodes).length
  return {
    kind: 'steps',
    steps: [
      ...(givesUpData ? [] : (['drain'] as const)),
      ...(isManager ? (['demote'] as const) : []),
      ...(sshFailure === undefined ? (['leave'] as const) : []),
      givesUpData || (sshFailure !== undefined && !isDown) ? 'force-delete' : 'delete',
    ],
    warnings: [
      ...losses,
      ...stayingVolumesWarning(node, nodeReference(node, nodes), volumes, obstacles),
      ...(isManager && staying % 2 === 0
        ? [
            `${staying} managers remain without ${name}, and they survive no more failures than ${staying - 1}: promote or demote a node`,
          ]
        : []),
    ],
  }
}

/**
 * Warns about volumes that no service uses, because a drain does not move them. A node that is down reports no use, so there a volume
 * counts as unused unless it has a copy or already blocks the removal.
 */
function stayingVolumesWarning(
  node: NodeJson,
  reference: string,
  volumes: readonly Volume[],
  obstacles: readonly BlockerJson[],
): readonly string[] {
  const stays = ({ ID, State, Copies }: Volume): boolean =>
    State === 'unused' || (State === 'unreachable' && Copies.length === 0 && !obstacles.some((one) => one.ID === ID))
  const names = volumes.filter((volume) => volume.NodeID === node.ID && stays(volume)).map(({ Name }) => Name)
  if (names.length === 0) return []
  const name = nodeName(node)
  const move = node.Status?.State === 'down' ? '' : `, or first run "swarmctl volume move ${reference}/VOLUME NODE"`
  return [
    `these volumes stay on ${name}: ${someOf(names, NAMED_VOLUMES)}. A service that mounts one of them again waits for that machine: keep the disk${move}`,
  ]
}

/** The managers that stay. One that is being promoted has no vote yet, and one that is being demoted will lose it. */
export function otherManagers(node: NodeJson, nodes: readonly NodeJson[]): readonly NodeJson[] {
  return nodes.filter(({ ID, Spec, ManagerStatus }) => ID !== node.ID && Spec.Role === 'manager' && ManagerStatus)
}

export function isLiveManager(node: NodeJson): boolean {
  return isReachable(node) && node.Status?.State !== 'down'
}

function majorityRefusal(node: NodeJson, nodes: readonly NodeJson[]): string | undefined {
  const others = otherManagers(node, nodes)
  const name = nodeName(node)
  if (others.length === 0) {
    return nodes.length > 1
      ? `${name} is the last manager: first run "swarmctl node promote NODE" for another node`
      : `${name} is the last node: run "swarmctl cluster add --role manager HOST" first. To end the cluster with its services and secrets, run "swarmctl swarm leave --force" there`
  }
  const away = others.filter((other) => !isLiveManager(other))
  if (2 * (others.length - away.length) > others.length) return undefined
  return `without ${name}, the managers would have no majority, because these do not answer: ${away.map(nodeName).join(', ')}. Bring them back, or remove them first`
}

/** Finds a node by its id, its name or its login. @throws {CliError} unless exactly one fits */
export function findNode(nodes: readonly NodeJson[], text: string): NodeJson {
  const tests: readonly ((node: NodeJson) => boolean)[] = [
    ({ ID }) => ID === text,
    (node) => nodeName(node) === text,
    ({ Spec }) => Spec.Labels?.[SSH_LABEL] === text || parseLogin(Spec.Labels?.[SSH_LABEL] ?? '')?.host === text,
  ]
  const found = tests.map((test) => nodes.filter(test)).find(({ length }) => length > 0) ?? []
  if (found.length === 1) return found[0]!
  throw new CliError(
    found.length === 0
      ? `the cluster has no node ${JSON.stringify(text)}; "swarmctl node ls" lists its nodes`
      : `${text} fits ${found.length} nodes; name one by its id: ${found.map(({ ID, Status }) => `${ID} (${Status?.State})`).join(', ')}`,
  )
}
