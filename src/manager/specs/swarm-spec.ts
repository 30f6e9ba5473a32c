// Checks the cluster's spec, with Swarm's error texts.

import { clusterSettingProblem } from '../../api/label-checks.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { resumesTasks } from '../../api/settings/cluster-settings.ts'
import type { SwarmSpec } from '../../api/spec.ts'
import { MINIMUM_CERTIFICATE_EXPIRY_NS } from '../../api/validation/defaults.ts'
import { invalidArgument, refusal } from '../../api/validation/refusal.ts'
import { validateLabelSize } from '../../api/validation/sizes.ts'
import { backupTimingProblem } from '../cron/backup-timing.ts'

/** @param spec the cluster's settings, with defaults for absent values */
export function validateSwarmSpec(spec: SwarmSpec, stored?: SwarmSpec): void {
  if (spec.Name !== 'default') throw refusal('swarm spec must be named "default"')
  if ((spec.CAConfig?.NodeCertExpiry ?? 0) < MINIMUM_CERTIFICATE_EXPIRY_NS) {
    throw invalidArgument('minimum certificate expiry time is: 1h0m0s')
  }
  if ((spec.Dispatcher?.HeartbeatPeriod ?? 0) < 0) {
    throw invalidArgument('heartbeat time period cannot be a negative duration')
  }
  validateLabelSize(spec.Labels, stored?.Labels)
  const setting =
    clusterSettingProblem(spec.Labels, stored && (stored.Labels ?? {})) ?? backupTimingProblem(spec.Labels)
  if (setting !== undefined) throw invalidArgument(setting)
  if (resumesTasks(spec) && spec.EncryptionConfig?.AutoLockManagers)
    throw invalidArgument(
      `autolock and the label ${CLUSTER.resume.label}=true exclude each other: with the label, each node keeps its tasks' secrets on its disk, and reads them without an unlock key`,
    )
}
