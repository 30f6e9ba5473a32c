// Keeps Docker Compose from starting a project on this engine, and undoes that. The guard lies in the engine alone, so it holds while swarmd
// is stopped, through reboots, and after the node has left its cluster.
//
// - Compose's containers are connected to a network that does not exist, so they cannot start.
// - A *stand-in* takes the name of each of the project's networks, so new containers cannot start either. It is a config-only network: no
//   container can join it, no prune removes it, and it has no subnet. Its label has what is needed to create Compose's network again.

import type Docker from 'dockerode'
import type { EngineGuard } from '../../api/projects/compose-guard.ts'
import { GUARD_LABEL } from '../../api/stacks/project-files.ts'
import { COMPOSE_PROJECT_LABEL, STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { KEPT_LABEL } from '../../api/volumes/labels.ts'
import { tryJson } from '../../lib/encoding/try-json.ts'
import { CodedError } from '../../lib/errors.ts'
import { NETWORK_ID_KEY } from '../../overlay/records/driver-options.ts'
import { TASK_ID_LABEL } from './container-body.ts'
import { isEngineError, unlessGone } from './docker-over.ts'
import { type InspectedContainer, reconnect } from './reconnect.ts'
import { lostNetworks } from './stranded.ts'

/** The engine names it when it refuses a start. */
const MISSING_NETWORK = 'swarmd-guards-this-project-until-swarmctl-down'
const FORMER_LABEL = `${GUARD_LABEL}.former-network`
/** A stand-in has this after its name while another network still has that name. */
const WAITING = '.swarmd-guard'

type Network = Docker.NetworkInspectInfo & { readonly EnableIPv4?: boolean }
type Container = Docker.ContainerInfo

interface Found {
  /** Compose's containers of the project */
  readonly own: readonly Container[]
  readonly others: readonly Container[]
  readonly networks: readonly Network[]
  readonly standIns: readonly Network[]
}

/** @param names the networks that Compose would create for the project's files */
export async function readGuard(docker: Docker, project: string, names: readonly string[]): Promise<EngineGuard> {
  const found = await find(docker, project)
  const { Volumes } = await docker.listVolumes({ filters: { label: [`${COMPOSE_PROJECT_LABEL}=${project}`] } })
  const mounted = found.own.flatMap(({ Mounts }) => (Mounts ?? []).map(({ Name, Source }) => Name || Source))
  const Mounts = [...new Set(mounted)].filter(Boolean).sort()
  const hasNetwork = found.networks.some((one) => isOf(project, one))
  return {
    HasProject: hasNetwork || found.own.length + found.standIns.length > 0,
    IsSet: found.standIns.length > 0 || found.own.some(isBlocked),
    IsWhole:
      !hasNetwork &&
      found.own.every(isBlocked) &&
      names.every((name) => isShared(project, name, found) || found.standIns.some(({ Name }) => Name === name)),
    Mounts,
    Volumes: (Volumes ?? []).flatMap(({ Name, Labels }) => (Mounts.includes(Name) || KEPT_LABEL in Labels ? [] : Name)),
    Shared: names.filter((name) => isShared(project, name, found)),
  }
}

/** Completes the guard. @throws {CodedError} CONFLICT if Compose runs the project; the engine's errors */
export async function setGuard(docker: Docker, project: string, names: readonly string[]): Promise<void> {
  const found = await find(docker, project)
  if (found.own.some(isRunning))
    throw new CodedError('CONFLICT', 'Docker Compose still runs the project: first run `docker compose stop` there')
  // A container in the network of another cannot start without that one, and the engine crashes on the request.
  for (const { Id } of found.own.filter(
    (one) => !isBlocked(one) && !one.HostConfig.NetworkMode.startsWith('container:'),
  ))
    await docker.getNetwork(MISSING_NETWORK).connect({ Container: Id, EndpointConfig: {} })
  const present = found.networks.flatMap((one) => (isOf(project, one) ? one.Name : []))
  for (const name of new Set([...present, ...names])) {
    const network = found.networks.find(({ Name }) => Name === name)
    if (isShared(project, name, found) || network?.Labels?.[GUARD_LABEL] === project) continue
    const former = network && isOf(project, network) ? network : undefined
    // The settings are stored before their network goes, so that an interruption loses nothing.
    const Labels = { [GUARD_LABEL]: project, ...(former && { [FORMER_LABEL]: JSON.stringify(settingsOf(former)) }) }
    await createStandIn(docker, `${name}${WAITING}`, Labels)
    if (former) await docker.getNetwork(former.Id).remove().catch(unlessGone)
  }
  await nameStandIns(docker)
}

/** Gives each waiting stand-in its name, if that is free now. A network of the cluster keeps the name while tasks use it here. */
export async function nameStandIns(docker: Docker): Promise<void> {
  const standIns = await docker.listNetworks({ filters: { label: [GUARD_LABEL] } })
  for (const { Id, Name, Labels = {} } of standIns.filter((one) => one.Name.endsWith(WAITING))) {
    const named = await createStandIn(docker, Name.slice(0, -WAITING.length), Labels)
    if (!named) continue
    try {
      await docker.getNetwork(Id).remove()
    } catch (error) {
      unlessGone(error)
      // The guard has been lifted meanwhile.
      await named.remove().catch(unlessGone)
    }
  }
}

/** @throws {CodedError} CONFLICT if a task of the project still runs here; the engine's errors */
export async function liftGuard(docker: Docker, project: string): Promise<void> {
  const { own, others, standIns } = await find(docker, project)
  if (others.some((one) => isRunning(one) && TASK_ID_LABEL in one.Labels && one.Labels[STACK_LABEL] === project))
    throw new CodedError('CONFLICT', 'tasks of the project still run')
  for (const { Id, Labels } of standIns) {
    await docker.getNetwork(Id).remove().catch(unlessGone)
    const former = tryJson(Labels?.[FORMER_LABEL] ?? '') as Docker.NetworkCreateOptions | undefined
    if (former) await createAgain(docker, former)
  }
  const networks = await docker.listNetworks()
  const present = new Map(networks.map(({ Id, Name }) => [Id, Name]))
  for (const listed of own.filter((one) => !isRunning(one))) {
    const container = (await docker.getContainer(listed.Id).inspect()) as InspectedContainer
    for (const name of lostNetworks(container.NetworkSettings?.Networks ?? {}, present))
      if (networks.some((one) => one.Name === name && isOf(project, one)))
        await reconnect(docker, container, name, name)
    if (isBlocked(listed)) await docker.getNetwork(MISSING_NETWORK).disconnect({ Container: listed.Id, Force: true })
  }
}

async function find(docker: Docker, project: string): Promise<Found> {
  const [listed, networks] = await Promise.all([docker.listContainers({ all: true }), docker.listNetworks()])
  const containers = listed.map((one) => ({ ...one, Labels: one.Labels ?? {} }))
  // Other containers inherit labels from an image that Compose has built, or that was committed from its container.
  const isOwn = ({ Labels }: Container): boolean =>
    Labels[COMPOSE_PROJECT_LABEL] === project &&
    'com.docker.compose.config-hash' in Labels &&
    !(TASK_ID_LABEL in Labels)
  return {
    own: containers.filter(isOwn),
    others: containers.filter((one) => !isOwn(one)),
    networks,
    standIns: networks.filter(({ Labels }) => Labels?.[GUARD_LABEL] === project),
  }
}

function isOf(project: string, { Labels, Scope }: Network): boolean {
  return Labels?.[COMPOSE_PROJECT_LABEL] === project && Scope === 'local'
}

/** A stopped container counts too, because it could not start again. */
function isShared(project: string, name: string, { others, networks }: Found): boolean {
  const network = networks.find(({ Name }) => Name === name)
  if (!network || network.Labels?.[GUARD_LABEL] === project || network.Labels?.[NETWORK_ID_KEY]) return false
  const uses = ({ NetworkSettings }: Container): boolean =>
    Object.entries(NetworkSettings?.Networks ?? {}).some(
      ([key, { NetworkID }]) => key === name || key === network.Id || NetworkID === network.Id,
    )
  return !isOf(project, network) || others.some(uses)
}

function isRunning({ State }: Container): boolean {
  return ['running', 'paused', 'restarting'].includes(State)
}

function isBlocked({ NetworkSettings }: Container): boolean {
  return MISSING_NETWORK in (NetworkSettings?.Networks ?? {})
}

function settingsOf(network: Network): object {
  const { Name, Driver, IPAM, EnableIPv4, EnableIPv6, Internal, Attachable, Options, Labels } = network
  return { Name, Driver, IPAM, EnableIPv4, EnableIPv6, Internal, Attachable, Options, Labels }
}

/** @returns undefined if the name is taken */
function createStandIn(
  docker: Docker,
  Name: string,
  Labels: Record<string, string>,
): Promise<Docker.Network | undefined> {
  const body = { Name, ConfigOnly: true, CheckDuplicate: true, Labels }
  return docker.createNetwork(body).catch(unlessTaken)
}

/** With its former subnet, which the host's firewall may name, unless another network has taken that. */
async function createAgain(docker: Docker, former: Docker.NetworkCreateOptions): Promise<void> {
  const create = (body: Docker.NetworkCreateOptions): Promise<unknown> =>
    docker.createNetwork({ ...body, CheckDuplicate: true }).catch(unlessTaken)
  await create(former).catch((error: unknown) => {
    if (!isEngineError(error)) throw error
    return create({ ...former, IPAM: { Driver: 'default', ...former.IPAM, Config: [] } })
  })
}

function unlessTaken(error: unknown): undefined {
  if (!isEngineError(error, 409)) throw error
}
