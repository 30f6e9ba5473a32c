// Reads a project's Compose containers and volumes from the nodes, and from this machine's engine, which need not be a node.

import { validKey } from '../../../api/projects/compose-key.ts'
import type { NodeJson } from '../../../api/responses/docker-json.ts'
import type { Labels } from '../../../api/spec.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { shellText } from '../../../lib/text/shell-text.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import type { Context } from '../../command.ts'
import { scopedName } from '../../compose/names.ts'
import { type ApiClient, ignoreDaemonError } from '../../docker/client.ts'
import { CLUSTER_VIEW, MISSING_HEADER, NODE_LABEL } from '../../docker/cluster-view.ts'
import { anyOf } from '../../line/flags.ts'
import { type EngineVolume, engineVolumes, type ListedVolume, lookalikeNodes } from './engine-volumes.ts'
import { localEngine } from './local-engine.ts'

export interface ComposeContainer {
  readonly id: string
  readonly name: string
  /** the host name of its node; empty on this machine's engine, if that is not a node */
  readonly node: string
  /** the name of its service in the cluster */
  readonly service: string
  readonly hostname: string
  readonly isRunning: boolean
  readonly endedMs: number
  /** its health check, if that fails, or did when the container was stopped */
  readonly failingCheck?: readonly string[] | undefined
  /** the names of its networks */
  readonly networks: readonly string[]
  /** its published ports, by the container's port: `80/tcp`. `HostPort` is a number, a range, or empty if the engine chooses. */
  readonly bindings: Readonly<Record<string, readonly { readonly HostPort?: string }[] | null>>
  /** With `restart: always`, an engine that starts also starts a stopped container. */
  readonly startsWithEngine: boolean
  /** as the Compose file had it */
  readonly image: string
  readonly imageId: string
  readonly mounts: readonly { readonly Name?: string; readonly Source: string; readonly Destination: string }[]
}

export interface Installation {
  /** in the order of the replicas, those of nodes first */
  readonly containers: readonly ComposeContainer[]
  readonly volumes: readonly EngineVolume[]
  /** false if a node has not listed its volumes */
  readonly isComplete: boolean
  readonly local?: ApiClient | undefined
}

interface Listed {
  readonly Id: string
  readonly Labels?: Labels | null
}

interface Inspected {
  readonly Name: string
  readonly Image: string
  readonly State: {
    readonly Running: boolean
    readonly FinishedAt: string
    readonly Health?: { readonly FailingStreak: number } | null
  }
  readonly Config: {
    readonly Image: string
    readonly Hostname?: string
    readonly Healthcheck?: { readonly Test?: readonly string[]; readonly Retries?: number } | null
  }
  readonly NetworkSettings?: { readonly Networks?: object | null } | null
  readonly HostConfig: {
    readonly RestartPolicy?: { readonly Name?: string }
    readonly PortBindings?: ComposeContainer['bindings'] | null
  }
  readonly Mounts: ComposeContainer['mounts'] | null
}

const LABEL = 'com.docker.compose'
const NAMED_NODES = 3
const DEFAULT_RETRIES = 3
export const UNREAD_INSTALLATION: Installation = { containers: [], volumes: [], isComplete: false }

/** @param isStarting whether a service is about to be created. Otherwise only running containers on the nodes matter. */
export async function readInstallation(context: Context, stack: string, isStarting: boolean): Promise<Installation> {
  const client = await context.client()
  const onNodes = await containersOf(client, stack, isStarting, [])
  if (!isStarting) return { ...UNREAD_INSTALLATION, containers: onNodes }
  const [nodes, local] = await Promise.all([client.json<readonly NodeJson[]>('GET', '/nodes'), localEngine(context)])
  const ownVolumes = async (): Promise<readonly ListedVolume[]> =>
    volumesIn(await local?.text('GET', '/volumes').catch(ignoreDaemonError))
  const ownBefore = await ownVolumes()
  const answer = await client.answer('GET', '/volumes', { headers: CLUSTER_VIEW }).catch(ignoreDaemonError)
  const listings = { ownBefore, ofNodes: volumesIn(answer?.body), own: await ownVolumes() }
  const others = local ? await otherMachines(client, local, lookalikeNodes(listings)) : []
  const areReady = nodes.length > 0 && nodes.every(({ Status }) => Status?.State === 'ready')
  return {
    containers: [...onNodes, ...(local ? await containersOf(local, stack, true, onNodes) : [])],
    volumes: engineVolumes(listings, others),
    isComplete: answer !== undefined && !answer.headers[MISSING_HEADER] && areReady,
    local,
  }
}

/** Those of the `nodes` whose engine has another host name than this machine's. Cloned machines share the engine's id, so that tells less. */
async function otherMachines(
  client: ApiClient,
  local: ApiClient,
  nodes: readonly string[],
): Promise<readonly string[]> {
  type Info = { readonly Name?: string }
  const own = nodes.length === 0 ? undefined : await local.json<Info>('GET', '/info').catch(ignoreDaemonError)
  if (!own) return []
  const others = nodes
    .filter((node) => node !== own.Name)
    .map(async (node): Promise<readonly string[]> => {
      // The cluster may know the node by an earlier name.
      const request = { headers: CLUSTER_VIEW, filters: { label: anyOf([`${NODE_LABEL}=${node}`]) } }
      const info = await client.json<Info>('GET', '/info', request).catch(ignoreDaemonError)
      return info?.Name === own.Name ? [] : [node]
    })
  return (await Promise.all(others)).flat()
}

function volumesIn(body = '{}'): readonly ListedVolume[] {
  return (JSON.parse(body) as { readonly Volumes?: readonly ListedVolume[] | null }).Volumes ?? []
}

async function containersOf(
  client: ApiClient,
  stack: string,
  all: boolean,
  known: readonly ComposeContainer[],
): Promise<readonly ComposeContainer[]> {
  const filters = { label: anyOf([`${LABEL}.project=${stack}`, `${LABEL}.config-hash`]) }
  const headers = CLUSTER_VIEW
  const listed = await client
    .json<readonly Listed[]>('GET', '/containers/json', { headers, filters, query: { all: all ? '1' : undefined } })
    .catch(ignoreDaemonError)
  const numberOf = ({ Labels }: Listed): number => Number(Labels?.[`${LABEL}.container-number`]) || 0
  const found = (listed ?? [])
    // A task inherits all labels from an image that was committed from Compose's container.
    .filter(({ Labels }) => !Labels?.['com.docker.swarm.task.id'])
    .filter(({ Id }) => !known.some(({ id }) => id === Id))
    .toSorted((a, b) => numberOf(a) - numberOf(b))
    .map(async ({ Id: id, Labels }): Promise<readonly ComposeContainer[]> => {
      const one = await client.json<Inspected>('GET', `/containers/${id}/json`, { headers }).catch(ignoreDaemonError)
      if (!one) return []
      const key = Labels?.[`${LABEL}.oneoff`] === 'True' ? undefined : Labels?.[`${LABEL}.service`]
      const container = {
        id,
        name: one.Name.slice(1),
        node: Labels?.[NODE_LABEL] ?? '',
        service: key === undefined ? '' : scopedName(stack, validKey(stack, key)),
        hostname: one.Config.Hostname ?? '',
        isRunning: one.State.Running,
        endedMs: parseTime(one.State.FinishedAt) || 0,
        failingCheck: failingCheck(one),
        networks: Object.keys(one.NetworkSettings?.Networks ?? {}),
        bindings: one.HostConfig.PortBindings ?? {},
        startsWithEngine: one.HostConfig.RestartPolicy?.Name === 'always',
        image: one.Config.Image,
        imageId: one.Image,
        mounts: one.Mounts ?? [],
      }
      return [container]
    })
  return (await Promise.all(found)).flat()
}

/** The engine reports every stopped container as unhealthy, so use the number of failed checks instead. */
function failingCheck({ State, Config: { Healthcheck } }: Inspected): readonly string[] | undefined {
  const fails = (State.Health?.FailingStreak ?? 0) >= (Healthcheck?.Retries || DEFAULT_RETRIES)
  return fails ? (Healthcheck?.Test ?? []) : undefined
}

export function placeText({ node }: { readonly node: string }): string {
  return node === '' ? "this machine's engine" : printable(node)
}

/** Says where Compose runs the project, and what to do; undefined if it runs none of these containers. */
export function runningText(stack: string, containers: readonly ComposeContainer[]): string | undefined {
  const places = [...new Set(containers.filter(({ isRunning }) => isRunning).map(placeText))].sort()
  if (places.length === 0) return undefined
  return `Docker Compose still runs the project ${stack} on ${someOf(places, NAMED_NODES)}, so its data may still change. First run \`docker compose stop\` there`
}

/** Says what to do if Compose runs deployed services a second time; undefined if it does not. */
export function secondRunText(
  containers: readonly ComposeContainer[],
  deployed: readonly string[],
): string | undefined {
  const twins = containers.filter(
    ({ isRunning, service, mounts }) => isRunning && mounts.length > 0 && deployed.includes(service),
  )
  if (twins.length === 0) return undefined
  const places = [...new Set(twins.map(placeText))].sort()
  const kill = printable(shellText(['docker', 'kill', ...twins.map(({ name }) => name)]))
  return `Docker Compose still runs services of this project on ${someOf(places, NAMED_NODES)}, beside the cluster. In a clean stop, one database could overwrite the files of the other. So first run \`${kill}\` there, and then stop the rest of Compose`
}
