// Decides how much longer a container that has never been healthy may fail its health check.

import { firstStartMs } from '../../api/services/service-labels.ts'
import { parseTime } from '../../lib/time/clock.ts'
import type { TaskEntry } from './task-entry.ts'

/** 0 unless the container is unhealthy, and only its first start keeps it running. */
export function firstStartLeftMs({ task, status, container, unhealthy, ports }: TaskEntry, wallMs: number): number {
  if (typeof container !== 'object' || container.state !== 'running' || container.health !== 'unhealthy') return 0
  if (unhealthy || (status.state !== 'starting' && status.restartPhase !== 'starting')) return 0
  if (status.state === 'starting' && ports?.hasFailedWhileListening) return 0
  const limitMs = firstStartMs(task?.serviceLabels)
  return Math.min(limitMs, limitMs - (wallMs - parseTime(container.startedAt ?? status.timestamp)))
}
