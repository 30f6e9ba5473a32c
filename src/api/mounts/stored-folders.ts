// Which folders of a node the backups include. The record of such a folder has the source of the bind mount as its name.

import { posix } from 'node:path'
import { BACKUPS } from '../settings/backups.ts'
import { settingValue } from '../settings/setting.ts'
import type { Labels } from '../spec.ts'
import { isSystemPath, isWithin } from './bind-sources.ts'
import type { DataMount } from './data-mounts.ts'

/** The length limit leaves room for the suffix under which a restore keeps the former contents. */
const FOLDER = /^\/[^\p{C}]{1,219}$/u
/** System folders. A restore replaces the whole folder, which would break the machine. */
const OF_MACHINE =
  /^\/(s?bin|boot|etc|home|lib\w*|mnt|opt|root|srv|tmp|usr(\/(s?bin|lib\w*|local|share))?|var(\/(lib|log|tmp))?)$/

export function isFolder(name: string): boolean {
  return name.startsWith('/')
}

/** A folder's name without doubled or final slashes. */
export function pathOfFolder(name: string): string {
  return posix.resolve(name)
}

export function isStorableFolder(name: string): boolean {
  return FOLDER.test(name) && !isSystemPath(name) && !OF_MACHINE.test(pathOfFolder(name))
}

/** Only what the service may write itself counts, so the label gives the cluster no access that the service lacks. */
export function isStoredMount(
  { name, isBind, writes }: Pick<DataMount, 'name' | 'isBind' | 'writes'>,
  serviceLabels: Labels | undefined,
): boolean {
  if (!isBind || !writes || !isStorableFolder(name)) return false
  const chosen = settingValue(BACKUPS.binds, serviceLabels) ?? false
  return typeof chosen === 'boolean' ? chosen : chosen.some((path) => isWithin(pathOfFolder(name), pathOfFolder(path)))
}
