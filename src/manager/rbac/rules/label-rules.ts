// Rules for swarmd's own labels. The table of settings says which role may set each.

import { powerfulLabel } from '../../../api/services/container-labels.ts'
import { CONTAINER_LABEL_PREFIX } from '../../../api/settings/containers.ts'
import { meantSetting } from '../../../api/settings/meant-setting.ts'
import { roleFor } from '../../../api/settings/needs.ts'
import type { Scope as SettingScope } from '../../../api/settings/setting.ts'
import { settingOf } from '../../../api/settings/table.ts'
import type { Labels } from '../../../api/spec.ts'
import type { Violation } from './violation.ts'

/** Only admins may set an unknown label, because a later version may give it a meaning. */
export function settingViolations(scope: SettingScope, labels: Labels): readonly Violation[] {
  return Object.entries(labels)
    .filter(([label, text]) => roleFor(scope, label, text) === 'admin')
    .map(([label, detail]) => ({
      rule: label.startsWith(CONTAINER_LABEL_PREFIX) || powerfulLabel({ [label]: detail }) ? 'privileges' : 'label',
      does: `has ${labelText(scope, label, detail)} label ${label}`,
      detail,
      advice: spellingAdvice(scope, label),
    }))
}

/** Only a keyword is named. Any other value may be one that an admin has set and that the caller may not read. */
function labelText(scope: SettingScope, label: string, value: string): string {
  const setting = settingOf(scope, label)
  if (!setting) return 'the unknown'
  return setting.adminValues && /^[a-z-]{1,20}$/.test(value) ? `the value ${value} in the` : 'this value in the'
}

function spellingAdvice(scope: SettingScope, label: string): string | undefined {
  const meant = settingOf(scope, label) ? undefined : meantSetting(scope, label)
  return meant?.setting.scopes.includes(scope) ? `Did you mean ${meant.label}?` : undefined
}
