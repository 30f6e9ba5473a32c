import type { JobJson } from '../../api/cron/json.ts'

/** Why a job's schedule is paused; empty if it is not. */
export function pauseText({ PausedBy, CopyOf }: Pick<JobJson, 'PausedBy' | 'CopyOf'>): string {
  if (CopyOf !== undefined) return `paused: copy of ${CopyOf}`
  return PausedBy === undefined ? '' : `paused by ${PausedBy}`
}
