// The flags that `swarmctl up` and `swarmctl compose` share.

import { type Flag, listType, switchType, textType } from '../../line/flags.ts'
import { leaveVolumeFlag } from '../stack/release/release-flags.ts'

export const projectFlags: readonly Flag[] = [
  { name: 'env-file', type: listType, help: 'File of variables for the Compose files (default ".env")' },
  { name: 'file', short: 'f', type: listType, help: 'Compose file (default "compose.yaml" and its override file)' },
  { name: 'project-name', short: 'p', type: textType, help: 'Name of the project and its stack' },
]

/** The flags that say which data a project runs on, and where. */
export const dataFlags: readonly Flag[] = [
  leaveVolumeFlag,
  { name: 'node', type: textType, help: 'Keep all services on this node from now on ("" ends that)', complete: 'node' },
  {
    name: 'send',
    type: listType,
    help: 'Send the changes in this mounted path over what its services have, and keep what they replace',
  },
  {
    name: 'take-volumes',
    type: switchType,
    help: "Copy Compose's volumes from an engine that is no node, or again after a trial run",
  },
  { name: 'use-volume', type: listType, help: 'Go on with this volume, although its folder or original has changed' },
]

export const liftGuardFlag: Flag = {
  name: 'lift-guard',
  type: switchType,
  help: "Let Docker Compose start the project, even without today's data",
}
