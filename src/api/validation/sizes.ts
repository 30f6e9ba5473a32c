// Size limits for specs. They are checked first, because the cost of all other checks grows with the size. An object that an earlier
// version stored may exceed a limit: it can be updated as long as it does not grow further.

import { encodeTransient } from '../../lib/encoding/codec.ts'
import { LIMITS } from '../limits.ts'
import type { Labels, ServiceSpec } from '../spec.ts'
import { invalidArgument } from './refusal.ts'

/**
 * Checks the size of a service's spec. The limits leave room for updates and restarts, which write more than the creation does.
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function validateServiceSize(spec: ServiceSpec, before?: ServiceSpec): void {
  const check = (what: string, limit: number, count: (one: ServiceSpec) => number): void =>
    checkCount(what, limit, count(spec), before ? count(before) : 0)
  check('labels', LIMITS.labels, ({ Labels }) => labelCount(Labels))
  check('container labels', LIMITS.labels, ({ TaskTemplate }) => labelCount(TaskTemplate?.ContainerSpec?.Labels))
  check('published ports', LIMITS.servicePorts, ({ EndpointSpec }) => EndpointSpec?.Ports?.length ?? 0)
  const sizeBytes = encodeTransient(spec).byteLength
  if (sizeBytes > LIMITS.specBytes) {
    throw invalidArgument(`service spec is too large: ${sizeBytes} bytes, ${LIMITS.specBytes} at most`)
  }
}

/**
 * Checks the number and size of the labels of a node, network, secret, config or the cluster.
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function validateLabelSize(labels: Labels | undefined, before?: Labels): void {
  checkCount('labels', LIMITS.labels, labelCount(labels), labelCount(before))
  checkCount('bytes in labels', LIMITS.labelBytes, labelBytes(labels), labelBytes(before))
}

/** @throws {CodedError} INVALID_ARGUMENT */
export function checkCount(what: string, limit: number, count: number, countBefore = 0): void {
  if (count > Math.max(limit, countBefore)) throw invalidArgument(`too many ${what}: ${count}, ${limit} at most`)
}

const labelCount = (labels: Labels = {}): number => Object.keys(labels).length

function labelBytes(labels: Labels = {}): number {
  return Object.entries(labels).reduce(
    (sum, [name, value]) => sum + Buffer.byteLength(name) + Buffer.byteLength(value),
    0,
  )
}
