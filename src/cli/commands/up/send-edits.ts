// Sends the edited files of a data folder to its volume, while the services keep running.

import { isFolder } from '../../../api/mounts/stored-folders.ts'
import type { NodeJson } from '../../../api/responses/docker-json.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { countText } from '../../../lib/text/count-text.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { Context } from '../../command.ts'
import { CliError } from '../../line/cli-error.ts'
import { naming } from '../stack/created-objects.ts'
import { archiveOf, readBatch } from '../stack/watch/sync-batch.ts'
import { volumePath } from '../volume/transfers.ts'
import { requireNodesForNames } from './byte-name-nodes.ts'
import type { FolderFile, FolderState } from './folder-state.ts'

/** @throws {CliError} */
export async function sendEdits(
  context: Context,
  { ID, Name, Node, NodeID }: VolumeJson,
  state: FolderState,
  edits: readonly FolderFile[],
  restarts: boolean,
): Promise<void> {
  const copies = edits.map((file) => ({ source: state.sourceOf(file), target: `/${file.path}` }))
  const batch = readBatch(copies, (text) => {
    throw new CliError(`${text}. Nothing was sent`)
  })
  const client = await context.client()
  requireNodesForNames(
    [await client.json<NodeJson>('GET', `/nodes/${NodeID}`)],
    batch.written.flatMap(({ target, header }) => [target.slice(1), header.linkname]),
  )
  const request = { body: archiveOf(batch, { uid: 0, gid: 0 }), lasts: 'long' } as const
  const sending = client.json<{ KeptAs: string }>('PUT', `${volumePath(ID)}/edits`, request)
  const target = isFolder(Name) ? printable(`${Name} on ${Node}`) : `volume ${Name}`
  const { KeptAs } = await naming(`failed to send files to ${target}`, sending)
  const kept = KeptAs && `; what they replace is kept in ${Node}/${KeptAs}`
  context.stdout.write(
    `Sent ${countText(edits.length, 'file')} to ${target}${kept}${restarts ? '' : '. No task is restarted for them'}\n`,
  )
}
