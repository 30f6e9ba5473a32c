// Finds out which attachments belong to a plain container (`docker run --network`) that still exists, running or not.

import type { Network, Task } from '../../api/objects.ts'
import { TASK_ID_LABEL } from './container-body.ts'
import type { EngineClient } from './engine-client.ts'
import { fallbackPartName } from './part-names.ts'
import { belongsTo } from './stranded.ts'

export interface AttachedContainer {
  readonly id: string
  readonly name: string
  /** Whether the container is stopped. One that was just created, or that waits for its restart, does not count as stopped. */
  readonly isStopped: boolean
}

/** The fields that are read from GET /containers/json. */
interface ConnectedContainer {
  readonly Id: string
  /** `/NAME`, plus `/OTHER/ALIAS` for each other container that refers to this one with `docker run --link` */
  readonly Names: readonly string[] | null
  readonly State: string
  /** when the container was created, in seconds since 1970 */
  readonly Created: number
  readonly NetworkSettings: {
    readonly Networks: Readonly<
      Record<string, { readonly IPAMConfig?: { readonly IPv4Address?: string; readonly IPv6Address?: string } | null }>
    > | null
  } | null
}

/** A container that has not started after this time counts as stopped: its start has failed or was never requested. */
export const START_MS = 10_000

/**
 * @param networkIds ids of the cluster networks, by the name of the engine network that belongs to each
 * @returns the containers that exist, by the ids of their attachments
 */
export async function attachmentsInUse(
  engine: EngineClient,
  networkIds: ReadonlyMap<string, string>,
  attachments: readonly Task[],
  wallMs: number,
): Promise<ReadonlyMap<string, AttachedContainer>> {
  const containers: readonly ConnectedContainer[] = await engine.docker().listContainers({ all: true })
  const byKey = new Map<string, readonly AttachedContainer[]>()
  for (const { Id: id, Names, State, Created, NetworkSettings: settings } of containers) {
    const name = Names?.find((path) => path.lastIndexOf('/') === 0)?.slice(1) ?? ''
    const isStopped = State === 'created' ? wallMs - Created * 1000 > START_MS : State === 'exited' || State === 'dead'
    for (const [network, { IPAMConfig: given }] of Object.entries(settings?.Networks ?? {})) {
      for (const address of [given?.IPv4Address, given?.IPv6Address, `/${name}`]) {
        if (address === undefined) continue
        const key = `${networkIds.get(network)}/${address}`
        byKey.set(key, [...(byKey.get(key) ?? []), { id, name, isStopped }])
      }
    }
  }
  return new Map(
    attachments.flatMap((attachment) =>
      attachmentKeys(attachment).flatMap((key) => {
        // Several containers can match: a stopped one may have got the same address from an earlier network of the same name. So prefer the
        // container for which the attachment was made.
        const found = byKey.get(key) ?? []
        const container = found.find(({ id, name }) => belongsTo(attachment, id, [`/${name}`])) ?? found[0]
        return container ? [[attachment.id, container] as const] : []
      }),
    ),
  )
}

/**
 * Maps each name that the engine may use for a cluster network to that network's id. A container still lists a network under that name
 * after `network prune` has removed the network from the engine.
 */
export function idsByPartName(networks: ReadonlyMap<string, Network>): ReadonlyMap<string, string> {
  return new Map(
    [...networks.values()].flatMap(({ id, spec: { Name = '' } }) => [
      [Name, id],
      [fallbackPartName(Name, id), id],
    ]),
  )
}

/**
 * Whether an event of the engine may concern a plain container. It resolves only when the engine's list of containers reflects the event.
 * Never throws for a failure of the engine.
 */
export async function concernsPlainContainer(engine: EngineClient, line: string): Promise<boolean> {
  const { Action, Actor } = JSON.parse(line) as { Action: string; Actor: { ID: string; Attributes: object | null } }
  if (Action !== 'start' && Action !== 'die') return true
  if (TASK_ID_LABEL in (Actor.Attributes ?? {})) return false
  // The engine sends the event before it updates its container list. An inspect request waits until it has done so.
  await engine
    .docker()
    .getContainer(Actor.ID)
    .inspect()
    .catch(() => {})
  return true
}

/** Keys to find an attachment's container: `NETWORK/ADDRESS`, or `NETWORK//NAME` on a node-local network, which has no addresses. */
export function attachmentKeys({ attachments, spec }: Task): readonly string[] {
  return attachments.flatMap(({ networkId, addresses, isNodeLocal }) =>
    isNodeLocal
      ? [`${networkId}//${spec.NetworkAttachmentSpec?.ContainerID}`]
      : addresses.map((address) => `${networkId}/${address.split('/')[0]}`),
  )
}
