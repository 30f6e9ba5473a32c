// Turns the engine's JSON of a container into an ObservedContainer.

import type { FailedCheck } from '../../api/observe/task-cause.ts'
import type { PortConfig } from '../../api/spec.ts'
import { checkIntervalMs } from '../../api/tasks/early-health.ts'
import { isAnonymousName } from '../../api/volumes/project-names.ts'
import { durationMs } from '../../lib/go-text/units.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ENDPOINT_PORTS_KEY, portsOf } from '../../overlay/records/driver-options.ts'
import type { FailingStreak, ObservedContainer } from '../executor.ts'
import type { MemoryWatch } from '../usage/memory-watch.ts'
import {
  FIRST_START_MARK,
  NETWORK_COUNT_LABEL,
  OWN_PORTS_MARK,
  PRE_STOP_MARK,
  TASK_ID_LABEL,
} from './container-body.ts'
import type { RoutedNetworks } from './ingress-replies.ts'

export const DEFAULT_HEALTH_RETRIES = 3
/** The engine reports a health check's timeout only in this text. Newer engines append the check's output so far. */
const TIMED_OUT = /^Health check exceeded timeout \(([^)]+)\)(?:: )?/

/** The fields that are read from GET /containers/{id}/json. */
export interface InspectedContainer {
  readonly Id: string
  /** the id of its image */
  readonly Image?: string
  /** in the engine's folder for the container, or for the one whose network it shares */
  readonly HostnamePath?: string
  /** the SELinux labels of its processes and of its files; empty without SELinux */
  readonly ProcessLabel?: string
  readonly MountLabel?: string
  readonly State: {
    readonly Status: string
    readonly Pid: number
    readonly ExitCode: number
    readonly Error: string
    readonly OOMKilled?: boolean
    readonly StartedAt?: string
    readonly FinishedAt?: string
    readonly Health?:
      | {
          readonly Status: string
          readonly FailingStreak?: number
          readonly Log?:
            | readonly { readonly ExitCode: number; readonly Output?: string; readonly Start?: string }[]
            | null
        }
      | null
      | undefined
  }
  readonly Config: {
    readonly Labels: Readonly<Record<string, string>> | null
    readonly Tty: boolean
    readonly Healthcheck?:
      | {
          readonly Test?: readonly string[] | null | undefined
          readonly Interval?: number | undefined
          readonly Timeout?: number | undefined
          readonly StartPeriod?: number | undefined
          readonly Retries?: number | undefined
        }
      | null
      | undefined
    readonly Shell?: readonly string[] | null
    readonly ExposedPorts?: object | null
  }
  readonly HostConfig?: { readonly NetworkMode?: string | undefined; readonly Memory?: number | undefined }
  readonly Mounts?:
    | readonly {
        readonly Source: string
        readonly Destination: string
        readonly Name?: string | undefined
        readonly RW?: boolean
      }[]
    | null
  readonly NetworkSettings: RoutedNetworks & {
    readonly Ports?: Readonly<Record<string, readonly { readonly HostPort: string }[] | null>> | null
  }
}

/** @param memory has more details on OOM kills than the engine */
export function observed(container: InspectedContainer, memory?: Pick<MemoryWatch, 'killIn'>): ObservedContainer {
  const { State: state } = container
  const exposed =
    container.Config.Labels?.[OWN_PORTS_MARK]?.split(',') ?? Object.keys(container.Config.ExposedPorts ?? {})
  const tcp = exposed.filter((key) => /^\d+(\/tcp)?$/.test(key))
  const startPeriodMs = Math.ceil((container.Config.Healthcheck?.StartPeriod ?? 0) / 1e6)
  const failedCheck = failedCheckOf(container)
  const streak = streakOf(container)
  const LimitBytes = container.HostConfig?.Memory ?? 0
  const volumes = (container.Mounts ?? []).flatMap(({ Name, RW }) => (RW && Name) || [])
  const kill = stateOf(state) === 'exited' ? memory?.killIn(container.Id, LimitBytes) : undefined
  return {
    taskId: container.Config.Labels?.[TASK_ID_LABEL] ?? '',
    containerId: container.Id,
    state: stateOf(state),
    ...(state.StartedAt && !neverStarted(state) && { startedAt: state.StartedAt }),
    pid: state.Pid,
    exitCode: state.ExitCode,
    error: state.Error,
    health: healthOf(container),
    ...(failedCheck && { failedCheck }),
    ...(streak && { streak }),
    ...(startPeriodMs > 0 && healthOf(container) === 'starting' && { startPeriodMs }),
    ...(healthOf(container) === 'starting' && { intervalMs: Math.ceil(checkIntervalMs(container.Config.Healthcheck)) }),
    ...((kill ?? state.OOMKilled) && { outOfMemory: kill ?? { LimitBytes } }),
    ...(tcp.length > 0 && { exposedPorts: tcp.map((key) => Number.parseInt(key, 10)) }),
    ...(container.Config.Labels?.[PRE_STOP_MARK] === 'true' && { hasPreStop: true }),
    ...(volumes.length > 0 && { volumes: volumes.some(isAnonymousName) ? 'anonymous' : 'named' }),
    ports: [
      ...bindingsOf(container.NetworkSettings.Ports ?? {}),
      ...portsOf(container.Config.Labels?.[ENDPOINT_PORTS_KEY]).map(
        ({ protocol, published, target }): PortConfig => ({
          Protocol: protocol,
          TargetPort: target,
          PublishedPort: published,
          PublishMode: 'host',
        }),
      ),
    ],
  }
}

/** Whether the container was created but not connected to all its networks, because its creator was interrupted. */
export function isIncomplete({ Config, State, NetworkSettings }: InspectedContainer): boolean {
  const wanted = Number(Config.Labels?.[NETWORK_COUNT_LABEL] ?? 0)
  return State.Status === 'created' && Object.keys(NetworkSettings.Networks ?? {}).length < wanted
}

/** While a container is being removed, only its start time shows whether it has run. Its exit code is 0 even if it has not. */
export function neverStarted({
  Status,
  StartedAt = '',
}: Pick<InspectedContainer['State'], 'Status' | 'StartedAt'>): boolean {
  return Status === 'created' || (['removing', 'dead'].includes(Status) && StartedAt.startsWith('0001-'))
}

function stateOf(state: InspectedContainer['State']): ObservedContainer['state'] {
  if (neverStarted(state)) return 'created'
  return ['running', 'paused', 'restarting'].includes(state.Status) ? 'running' : 'exited'
}

function healthOf({ State, Config }: InspectedContainer): ObservedContainer['health'] {
  const { Status: status, FailingStreak = Infinity, Log } = State.Health ?? {}
  // After a pause, the engine reports `unhealthy` until the next check. Ignore that, since copying a volume pauses its containers.
  if (status === 'unhealthy' && FailingStreak < (Config.Healthcheck?.Retries || DEFAULT_HEALTH_RETRIES)) {
    return Log?.some(({ ExitCode }) => ExitCode === 0) ? 'healthy' : 'starting'
  }
  return status === 'starting' || status === 'healthy' || status === 'unhealthy' ? status : 'none'
}

function failedCheckOf({ State }: InspectedContainer): FailedCheck | undefined {
  const { ExitCode = 0, Output = '' } = State.Health?.Log?.at(-1) ?? {}
  if (ExitCode === 0) return undefined
  const [said = '', limit] = (ExitCode < 0 && TIMED_OUT.exec(Output)) || []
  const TimeoutMs = limit === undefined ? undefined : durationMs(limit)
  return TimeoutMs === undefined ? { ExitCode, Output } : { ExitCode, Output: Output.slice(said.length), TimeoutMs }
}

function streakOf({ State, Config }: InspectedContainer): FailingStreak | undefined {
  const { FailingStreak: failures = 0, Log } = State.Health ?? {}
  if (failures === 0 || !Config.Labels?.[FIRST_START_MARK]) return undefined
  const startsMs = (Log ?? []).map(({ Start = '' }) => parseTime(Start))
  return { failures, retries: Config.Healthcheck?.Retries || DEFAULT_HEALTH_RETRIES, startsMs }
}

/** The host-mode ports that the engine has bound. The engine lists a port for IPv4 and again for IPv6; Swarm shows only one port. */
function bindingsOf(ports: NonNullable<InspectedContainer['NetworkSettings']['Ports']>): readonly PortConfig[] {
  return Object.entries(ports).flatMap(([key, bindings]) => {
    const [target = '', protocol = 'tcp'] = key.split('/')
    const published = new Set((bindings ?? []).map(({ HostPort }) => Number(HostPort)).filter((port) => port > 0))
    return [...published].map(
      (port): PortConfig => ({
        Protocol: protocol === 'udp' || protocol === 'sctp' ? protocol : 'tcp',
        TargetPort: Number(target),
        PublishedPort: port,
        PublishMode: 'host',
      }),
    )
  })
}
