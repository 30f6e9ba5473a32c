// Requests to secret drivers, in the format of Docker's plugins with the capability `secretprovider` (POST
// /SecretProvider.GetSecret). Enumerations are numbers, as in swarmkit.

import { type Secret, type Task, taskName } from '../../api/objects.ts'
import type { Driver, Labels, PortConfig } from '../../api/spec.ts'

export interface SecretRequest {
  readonly SecretName: string
  readonly SecretLabels?: Labels
  /** `Driver.Options` of the secret, an addition to Docker's request; absent if there are no options */
  readonly SecretDriverOptions?: Labels
  readonly ServiceHostname?: string
  readonly ServiceID?: string
  readonly ServiceName?: string
  readonly ServiceLabels?: Labels
  readonly TaskID: string
  readonly TaskName: string
  readonly TaskImage?: string
  readonly NodeID: string
  readonly ServiceEndpointSpec?: {
    readonly Mode?: number
    readonly Ports?: readonly Readonly<Record<string, string | number>>[]
  }
}

/** Finds plugins on this manager's machine and sends them requests. */
export interface SecretDrivers {
  /**
   * The secret's value, of any size.
   * @throws {CodedError} with a message for the user; retryable if another attempt may succeed
   */
  get(driver: Driver, request: SecretRequest, signal: AbortSignal): Promise<Uint8Array>
}

export function secretRequest({ spec }: Secret, task: Task): SecretRequest {
  const { Hostname = '', Image = '' } = task.spec.ContainerSpec ?? {}
  const { serviceId, serviceName, serviceLabels } = task.standsFor ?? task
  return {
    SecretName: spec.Name ?? '',
    ...filled('SecretLabels', spec.Labels),
    ...filled('SecretDriverOptions', spec.Driver?.Options),
    ...filled('ServiceHostname', Hostname),
    ...filled('ServiceID', serviceId),
    ...filled('ServiceName', serviceName),
    ...filled('ServiceLabels', serviceLabels),
    TaskID: task.id,
    TaskName: taskName(task),
    ...filled('TaskImage', Image),
    NodeID: task.nodeId,
    ...(task.endpoint && { ServiceEndpointSpec: endpointOf(task.endpoint) }),
  }
}

function endpointOf({ spec, ports }: NonNullable<Task['endpoint']>): NonNullable<SecretRequest['ServiceEndpointSpec']> {
  return {
    ...(spec.Mode === 'dnsrr' && { Mode: 1 }),
    ...(ports.length > 0 && { Ports: ports.map(portOf) }),
  }
}

const PROTOCOLS = ['tcp', 'udp', 'sctp']

/** Empty fields are left out, as in Docker's request. */
function portOf(port: PortConfig): Readonly<Record<string, string | number>> {
  return {
    ...filled('Name', port.Name ?? ''),
    ...filled('Protocol', Math.max(0, PROTOCOLS.indexOf(port.Protocol ?? 'tcp'))),
    ...filled('TargetPort', port.TargetPort ?? 0),
    ...filled('PublishedPort', port.PublishedPort ?? 0),
    ...filled('PublishMode', port.PublishMode === 'host' ? 1 : 0),
  }
}

function filled<K extends string, V extends string | number | Labels>(
  name: K,
  value: V | undefined,
): Partial<Record<K, V>> {
  const isEmpty = typeof value === 'object' ? Object.keys(value).length === 0 : !value
  return isEmpty ? {} : ({ [name]: value } as Record<K, V>)
}
