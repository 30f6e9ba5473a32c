// Under `stack deploy`, `./pgdata` means that path on a node. In the checkout of a project that has moved in, it is that project's data.

import { isAbsolute } from 'node:path'
import { keptFoldersOfOthers, usersText } from '../../../api/projects/kept-folders.ts'
import type { ServiceSpec } from '../../../api/spec.ts'
import { placesOf } from '../../../api/volumes/data-places.ts'
import type { VolumeJson } from '../../../api/volumes/json.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import type { ComposeModel } from '../../compose/model.ts'
import { type ApiClient, orUndefined } from '../../docker/client.ts'
import { CliError } from '../../line/cli-error.ts'
import { PROGRAM } from '../../line/program.ts'

/** Refuses a new writable mount of such a folder by a relative path. @throws {CliError} */
export async function refuseLiveFolders(
  client: ApiClient,
  stack: string,
  { services }: ComposeModel,
  current: readonly ServiceSpec[],
): Promise<void> {
  const bound = current.flatMap(placesOf).map(({ source }) => source)
  const mounts = [...services.values()]
    .flatMap(({ volumes = [] }) => volumes)
    .filter(
      ({ type, read_only, written = '/', source = '' }) =>
        type === 'bind' && !read_only && !isAbsolute(written) && !bound.includes(source),
    )
  if (mounts.length === 0) return
  const volumes = (await orUndefined(client.json<readonly VolumeJson[]>('GET', '/swarmd/volumes'))) ?? []
  for (const { written, source = '' } of mounts) {
    const [live] = keptFoldersOfOthers(stack, source, volumes)
    if (!live) continue
    throw new CliError(
      printable(
        `${written} has the live data of ${usersText(live)} (${live.Name} on ${live.Node}). For a copy, use \`${PROGRAM} up -p ${stack}\`. To write to the same folder, mount it as ${source}. Nothing was changed.`,
      ),
    )
  }
}
