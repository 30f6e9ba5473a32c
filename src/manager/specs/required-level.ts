// Refuses a setting while a manager is too old for it. Only new and changed labels are checked, so that a stored label never blocks a
// command.

import { requireLevel } from '../../api/feature-levels.ts'
import { labelsOfService } from '../../api/settings/needs.ts'
import { settingOf } from '../../api/settings/table.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { printable } from '../../lib/text/escape-units.ts'
import type { StoreView } from '../store/types.ts'

/** @throws {CodedError} FAILED_PRECONDITION */
export function requireServiceLabelLevels(view: StoreView, wanted: ServiceSpec, stored?: ServiceSpec): void {
  const cluster = view.cluster()
  if (!cluster) return
  const before = stored ? labelsOfService(stored) : []
  for (const { scope, labels } of labelsOfService(wanted)) {
    for (const [label, text] of Object.entries(labels)) {
      const level = settingOf(scope, label)?.level
      if (level && !before.some((one) => one.scope === scope && one.labels[label] === text))
        requireLevel(cluster, level, `label ${printable(label)}`)
    }
  }
}
