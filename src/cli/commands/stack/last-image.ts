import type { VolumeJson } from '../../../api/volumes/json.ts'
import { parseTime } from '../../../lib/time/clock.ts'

/** The image with which the service has last used one of these volumes. */
export function lastImage(volumes: readonly VolumeJson[], service: string): string | undefined {
  return volumes
    .toSorted((a, b) => (parseTime(b.UsedAt) || 0) - (parseTime(a.UsedAt) || 0))
    .flatMap(({ Images }) => Images?.[service] || [])[0]
}
