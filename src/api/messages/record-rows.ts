// A compact encoding for the two kinds of data plane records that a node receives in large numbers: the values in a fixed order, without
// field names. Names would take half of the bytes and most of the decoding time. Optional fields, and fields that later versions add, keep
// their names in the last column.

import type { DataPlaneRecord, OverlayEndpoint, Peer } from '../networks/data-plane.ts'

const END_POINT = 0
const PEER = 1

export type RecordRow = ReturnType<typeof endpointRow> | ReturnType<typeof peerRow>

/** Encodes the record of an end point or a peer as a row. Records of other kinds are returned unchanged. */
export function shortened(record: DataPlaneRecord): DataPlaneRecord | RecordRow {
  if (record.kind === 'end-point') return endpointRow(record.endpoint)
  return record.kind === 'peer' ? peerRow(record.peer) : record
}

/** Decodes a row into its record. An item that is no row is returned unchanged. */
export function expanded<T extends { readonly kind: string }>(item: T | RecordRow): T | DataPlaneRecord {
  if (!isRow(item)) return item
  if (item[0] === PEER) {
    const [, nodeId, hostname, number, address, port, mtu, encryptionKeys, encryptionProblem, rest] = item
    const peer = { nodeId, hostname, number, address, port, mtu, encryptionKeys, encryptionProblem }
    return { kind: 'peer', peer: Object.assign(peer, rest) }
  }
  const [
    ,
    taskId,
    networkId,
    nodeNumber,
    addresses,
    serviceId,
    serviceName,
    slot,
    name,
    hostname,
    aliases,
    serving,
    encrypted,
    rest,
  ] = item
  const endpoint = {
    taskId,
    networkId,
    nodeNumber,
    addresses,
    serviceId,
    serviceName,
    slot,
    name,
    hostname,
    aliases,
    serving,
    encrypted,
  }
  return { kind: 'end-point', endpoint: Object.assign(endpoint, rest) }
}

function isRow(item: unknown): item is RecordRow {
  return Array.isArray(item)
}

function endpointRow(endpoint: OverlayEndpoint) {
  const {
    taskId,
    networkId,
    nodeNumber,
    addresses,
    serviceId,
    serviceName,
    slot,
    name,
    hostname,
    aliases,
    serving,
    encrypted,
    ...rest
  } = endpoint
  return [
    END_POINT,
    taskId,
    networkId,
    nodeNumber,
    addresses,
    serviceId,
    serviceName,
    slot,
    name,
    hostname,
    aliases,
    serving,
    encrypted,
    rest,
  ] as const
}

function peerRow({ nodeId, hostname, number, address, port, mtu, encryptionKeys, encryptionProblem, ...rest }: Peer) {
  return [PEER, nodeId, hostname, number, address, port, mtu, encryptionKeys, encryptionProblem, rest] as const
}
