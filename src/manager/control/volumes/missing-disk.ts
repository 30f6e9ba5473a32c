// `volume rm` for a folder whose disk is missing. Its node holds the tasks back, so the node must forget the data too. The store need not
// have a record of the folder: it has none for a share, or for the folder of a job or a global service.

import { pathOfFolder } from '../../../api/mounts/stored-folders.ts'
import { CodedError } from '../../../lib/errors.ts'
import { findOptional } from '../../store/lookup.ts'
import { forgetVolume, type MaintenanceContext, removeVolume } from './volume-maintenance.ts'
import { matchingVolumes } from './volumes.ts'

/** `removeVolume`, which also gives up the data on a missing disk. @param input an id, a name, or `node/name` */
export async function removeVolumeOrFolder(context: MaintenanceContext, input: string, force: boolean): Promise<void> {
  const { view, commands, signal } = context
  const [volume, ambiguous] = matchingVolumes(view, input)
  const [, nodeName = '', name = volume?.spec.Name] = /^([^/]+)\/(\/.*)$/s.exec(input) ?? []
  const node = volume ? view.get('node', volume.nodeId) : nodeName ? findOptional(view, 'node', nodeName) : undefined
  const path = name?.startsWith('/') ? pathOfFolder(name) : ''
  const isMissing = node?.status.state === 'ready' && node.description.MissingDisks?.includes(path)
  if (!isMissing || ambiguous || volume?.move || volume?.restore) return removeVolume(context, input, force)
  if (!force)
    throw new CodedError(
      'CONFLICT',
      `remove ${path}: its disk is missing: mount it, or use --force, so that its tasks start without that data`,
    )
  // `removeVolume` would refuse, because the task that waits is on the node already.
  if (volume) await forgetVolume(context, volume)
  await commands.call(node.id, { kind: 'remove', name: path }, signal)
}
