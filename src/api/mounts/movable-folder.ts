// Which folders a move may rename on one node and replace on another.

import { isStorableFolder, pathOfFolder } from './stored-folders.ts'

/** A backup only reads these, but a machine does not run on after they were renamed. */
const OF_RUNNING_MACHINE =
  /^\/(boot|s?bin|lib\w*|usr\/(s?bin|lib\w*)|etc\/(ssh|systemd|docker|swarmd)|var\/lib\/(swarmd|containerd|dpkg|rpm|systemd))(\/|$)/

export function isMovableFolder(name: string): boolean {
  return isStorableFolder(name) && !OF_RUNNING_MACHINE.test(pathOfFolder(name))
}
