// Says why the API refuses a label. Either its value is invalid, or its name is unknown in a place where a typo would be too harmful for a
// mere warning.

import { printable } from '../../lib/text/escape-units.ts'
import type { Labels } from '../spec.ts'
import { CONTAINER_LABEL_PREFIX } from './containers.ts'
import { meantSetting } from './meant-setting.ts'
import { HTTP_LABEL } from './routes.ts'
import { type Scope, SETTING_PREFIX, valueProblem } from './setting.ts'
import { isRouteOption, settingOf, settingsIn, settingsNamed } from './table.ts'

/** Leaves out the unknown labels that are stored already. Another version may have written them, and they must not block a command. */
export function withoutStoredUnknown(scope: Scope, labels: Labels = {}, stored: Labels = {}): Labels {
  return Object.fromEntries(
    Object.entries(labels).filter(([label, text]) => stored[label] !== text || settingOf(scope, label)),
  )
}

/** The error in the first invalid label; undefined if all are valid. */
export function labelsProblem(scope: Scope, labels: Labels = {}): string | undefined {
  for (const [label, text] of Object.entries(labels)) {
    const problem = settingProblem(scope, label, text)
    if (problem !== undefined) return printable(`label ${label}: ${problem}`)
  }
  return undefined
}

/** The error in one label, without its name; undefined if the API accepts it. */
export function settingProblem(scope: Scope, label: string, text: string): string | undefined {
  const setting = settingOf(scope, label)
  if (setting) return valueProblem(setting, label, text)
  const problem = nameProblem(scope, label)
  const meant = problem === undefined || settingsNamed(label).length > 0 ? undefined : meantSetting(scope, label)
  return meant?.setting.scopes.includes(scope) ? `${problem} (did you mean ${meant.label}?)` : problem
}

/** Why an unknown name is refused; undefined if it is only worth a warning. */
export function nameProblem(scope: Scope, label: string): string | undefined {
  if (scope === 'cluster' && label.startsWith(SETTING_PREFIX))
    return `there is no such setting; the settings are ${namesIn(scope)}`
  // With a typo in these labels, the volume would have no copies, and the user would not notice.
  if (scope === 'volume' && /^io\.swarmctl\.(cop|writer|fenc)/i.test(label))
    return `there is no such label; volumes have ${namesIn(scope)}`
  if (scope !== 'service') return undefined
  if (label.startsWith(CONTAINER_LABEL_PREFIX))
    return `no such option of containers: ${namesIn(scope, CONTAINER_LABEL_PREFIX)} are known`
  if (isRouteOption(label)) return `there is no such option; the options are ${namesIn(scope, `${HTTP_LABEL}.`)}`
  const ofVolume = settingOf('volume', label)
  return ofVolume && !ofVolume.writer ? 'set it on the volume, not on the service' : undefined
}

function namesIn(scope: Scope, prefix = ''): string {
  return settingsIn(scope)
    .flatMap(({ label }) => (label.startsWith(prefix) ? label.slice(prefix.length) : []))
    .join(', ')
}
