// One line of a run's log for each committed change.

import type { StoreEvent } from '../../../src/manager/store/types.ts'

export function describeEvent({ kind, objectKind, id, old, new: next }: StoreEvent): string {
  if (next?.kind === 'task') {
    const before = old?.kind === 'task' ? `${old.status.state}/${old.desiredState}` : 'none'
    const { serviceName, slot, nodeId, status, desiredState, volumeNotice = '' } = next
    return `task ${id} ${serviceName}.${slot} on ${nodeId || '-'}: ${before} → ${status.state}/${desiredState} ${status.error}${volumeNotice}`
  }
  if (next?.kind === 'node') {
    const { status, role, spec, description, manager } = next
    return `node ${id} ${description.Hostname}: ${status.state} ${role}/${spec.Role} ${spec.Availability} ${manager?.raftId ?? ''}`
  }
  if (next?.kind === 'volume') {
    const { spec, nodeId, presence, move, copies, leftBehind, problem } = next
    const moving = move ? `${move.cause} to ${move.toNodeId}: ${move.phase}` : ''
    return `volume ${spec.Name} on ${nodeId}: ${presence}, ${copies.length} copies, ${leftBehind.length} left ${moving} ${problem?.message ?? ''}`
  }
  if (next?.kind === 'service')
    return `service ${next.spec.Name} v${next.specVersion} ${next.updateStatus?.State ?? ''} ${next.updateStatus?.Message ?? ''}`
  if (next?.kind === 'release') {
    const steps = next.steps.map(
      ({ service, action, state, reason }) => `${service} ${action} ${state}${reason ? ` (${reason})` : ''}`,
    )
    return `release ${next.number} ${next.cause} ${next.state} ${next.reason}: ${steps.join(', ')}`
  }
  return `${kind} ${objectKind} ${id}`
}
