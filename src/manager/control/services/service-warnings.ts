// Warnings about valid service specs that may not do what the user expects.

import { addressesOfPort, isLoopback6, portName } from '../../../api/networks/publish-addresses.ts'
import type { Node } from '../../../api/objects.ts'
import { powerfulLabel } from '../../../api/services/container-labels.ts'
import { CONTAINER_LABEL_PREFIX } from '../../../api/settings/containers.ts'
import { serviceLabelWarnings } from '../../../api/settings/warnings.ts'
import type { HealthConfig, ServiceSpec } from '../../../api/spec.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { compareText } from '../../../lib/text/compare-text.ts'
import { compareVersions } from '../../../lib/text/compare-versions.ts'
import { someOf } from '../../../lib/text/some-of.ts'
import { stepVolumeWarnings } from '../../specs/pre-start-warnings.ts'
import type { StoreView } from '../../store/types.ts'
import { nodeSuitsService } from '../../tasks/constraint.ts'
import { updateSettings } from '../../tasks/service-settings.ts'

/** Docker's interval between health checks if neither the spec nor the image sets one. */
const DEFAULT_INTERVAL_NS = 30e9
const DEFAULT_RETRIES = 3

/** Warnings for the client to show. For an update, warnings that already applied to the previous spec (`before`) are left out. */
export function serviceWarnings(spec: ServiceSpec, before?: ServiceSpec): readonly string[] {
  const said = new Set(before ? allWarnings(before) : [])
  return [
    ...serviceLabelWarnings(spec, before),
    ...allWarnings(spec).filter((warning) => !said.has(warning)),
    ...lostOptionsWarning(spec, before),
  ]
}

/**
 * Warns if an update drops container options. `swarmctl stack deploy` stores Compose keys such as `shm_size` in labels, and `docker stack
 * deploy` removes these labels because it does not send them. Managers cannot simply keep the labels: the request looks the same if the
 * user has deliberately deleted a key such as `privileged` from the file.
 */
function lostOptionsWarning(spec: ServiceSpec, before: ServiceSpec | undefined): readonly string[] {
  const { Name, Labels = {} } = spec
  const lost = Object.keys(before?.Labels ?? {}).filter(
    (label) => label.startsWith(CONTAINER_LABEL_PREFIX) && Labels[label] === undefined,
  )
  if (Labels[STACK_LABEL] === undefined) {
    // Outside a stack, warn only about labels that give access to the host. Clients such as Terraform may drop them unknowingly.
    const powers = lost.filter((label) => powerfulLabel({ [label]: before?.Labels?.[label] ?? '' }))
    return powers.length === 0 ? [] : [`service ${Name} loses ${powers.join(', ')}, so its tasks are replaced`]
  }
  if (lost.length === 0) return []
  return [
    `service ${Name} loses ${lost.join(', ')}, so its tasks are replaced. To keep such a setting with "docker stack deploy", write the label below deploy.labels`,
  ]
}

function allWarnings(spec: ServiceSpec): readonly string[] {
  const detectionMs = unhealthyAfterMs(spec.TaskTemplate?.ContainerSpec?.Healthcheck)
  const always = [...loopbackWarnings(spec), ...stepVolumeWarnings(spec)]
  if (detectionMs === undefined) return always
  return [...always, ...monitorWarning('update', spec, detectionMs), ...monitorWarning('rollback', spec, detectionMs)]
}

function loopbackWarnings({ Labels, EndpointSpec }: ServiceSpec): readonly string[] {
  const ports = (EndpointSpec?.Ports ?? []).filter((port) => addressesOfPort(Labels, port).some(isLoopback6))
  return ports.map(
    (port) =>
      `${portName(port)} is refused at ::1, which the kernel cannot forward to a container; it is open on its other addresses`,
  )
}

/**
 * How long a container can be unhealthy before its health check reports it; undefined if the spec has no health check. A health check that
 * only the image defines is not known here.
 */
function unhealthyAfterMs(check: HealthConfig | undefined): number | undefined {
  const { Test = [], Interval, Retries, StartPeriod = 0 } = check ?? {}
  if (!check || Test[0] === 'NONE' || (Test.length === 0 && !Interval && !Retries && !StartPeriod)) return undefined
  return (StartPeriod + (Interval || DEFAULT_INTERVAL_NS) * (Retries || DEFAULT_RETRIES)) / 1e6
}

/**
 * Warns if the monitor period ends before the health check can find a task unhealthy. A spec without update settings gets no warning,
 * because Docker's default monitor of 5 s is shorter than nearly every health check.
 */
function monitorWarning(what: 'update' | 'rollback', spec: ServiceSpec, detectionMs: number): readonly string[] {
  const config = what === 'update' ? spec.UpdateConfig : spec.RollbackConfig
  if (!config) return []
  const { monitorMs, failureAction } = updateSettings(config)
  if (failureAction === 'continue' || monitorMs >= detectionMs) return []
  const setting = spec.Labels?.[STACK_LABEL] ? `for ${spec.Name}, deploy.${what}_config.monitor:` : `--${what}-monitor`
  return [
    `the ${what} monitor (${monitorMs / 1e3}s) is shorter than the time that the health check needs to find a task unhealthy ` +
      `(${detectionMs / 1e3}s: start period + interval × retries): one that turns unhealthy after the monitor may come too late ` +
      `to stop the ${what}; ${setting} ${detectionMs / 1e3}s would see it`,
  ]
}

const START_INTERVAL_SINCE = '25'
const MAX_NAMES = 3

export function engineWarnings(view: StoreView, spec: ServiceSpec): readonly string[] {
  const { Name, TaskTemplate: task } = spec
  const { StartInterval, Test } = task?.ContainerSpec?.Healthcheck ?? {}
  if (!StartInterval || Test?.[0] === 'NONE') return []
  const names = view
    .list('node')
    .filter((node) => isOlderThan(node, START_INTERVAL_SINCE) && nodeSuitsService(node, spec))
    .map(({ id, description }) => description.Hostname || id)
    .sort(compareText)
  if (names.length === 0) return []
  return [
    `start_interval (--health-start-interval) of ${Name} needs Docker Engine ${START_INTERVAL_SINCE}, so it has no effect on ${someOf(names, MAX_NAMES)}: the first health check there comes after a whole interval`,
  ]
}

/** Whether the node's Docker Engine is older than this version. A version without a number, such as "dev", is not. */
function isOlderThan({ description }: Node, version: string): boolean {
  return compareVersions(description.Engine?.EngineVersion ?? '', version) < 0
}
