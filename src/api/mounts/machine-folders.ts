// Which paths belong to a machine rather than to an application, as far as the path tells.

import { isMovableFolder } from './movable-folder.ts'
import { pathOfFolder } from './stored-folders.ts'

const SETTINGS =
  /^\/etc\/(fstab|crypttab|g?shadow|sudoers(\.d)?|pam\.d|security|network|netplan|NetworkManager|udev|cron(tab|\.\w+)|apt|ssl\/private)(\/|$)/
/** A whole home folder has the keys in it. */
const USERS_KEYS = /^\/home\/[^/]+$|^\/(root|home\/[^/]+)\/\.(ssh|gnupg|aws|kube|docker)(\/|$)/
const AMONG_SYSTEM_FILES = /^\/(etc|usr|var\/(lib|log|spool))\/|^\/(root|home\/[^/]+)\/\./

/** Whether it is a part of the system or has a user's keys, so that only a label has it backed up. */
export function isOfMachine(name: string): boolean {
  const path = pathOfFolder(name)
  return !isMovableFolder(name) || SETTINGS.test(path) || USERS_KEYS.test(path)
}

/** Applications keep data in places such as /etc/APP too, so the path does not tell whose files a machine has there. */
export function mayBeOfMachine(name: string): boolean {
  return isOfMachine(name) || AMONG_SYSTEM_FILES.test(pathOfFolder(name))
}
