// Warns about mistyped settings where Docker's API has no field for warnings: on nodes, secrets, configs and the cluster.

import type { Scope } from '../../api/settings/setting.ts'
import type { Context } from '../command.ts'

/** @param given the values of a label flag: `NAME=VALUE` or `NAME` */
export async function warnAboutLabels(context: Context, scope: Scope, given: readonly string[]): Promise<void> {
  if (given.length === 0) return
  // Imported here, so that commands without labels do not have to load the table of settings.
  const { labelWarnings } = await import('../../api/settings/warnings.ts')
  const labels = Object.fromEntries(given.map((text) => [text.replace(/=.*/s, ''), '']))
  for (const warning of labelWarnings(scope, labels)) context.stderr.write(`${warning}\n`)
}
