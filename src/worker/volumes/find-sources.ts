// Finds the folders of this node whose place a project's volume has taken. A path alone proves nothing, because a laptop may have the same.

import { readFile } from 'node:fs/promises'
import { relative } from 'node:path'
import type { FoundSource, SourceQuery } from '../../api/volumes/carry.ts'
import { fileVolume, folderVolume } from '../../api/volumes/project-names.ts'
import { folderIdOf } from '../../lib/files/folder-id.ts'
import { resolved } from '../../lib/files/resolved.ts'
import { isOnNetwork, parseMountTable } from '../docker/bind-probe.ts'
import { TASK_ID_LABEL } from '../docker/container-body.ts'
import type { EngineClient } from '../docker/engine-client.ts'

const PROJECT = 'com.docker.compose.project'

export async function findSources(
  engine: EngineClient,
  queries: readonly SourceQuery[],
): Promise<readonly FoundSource[]> {
  const containers = await engine.docker().listContainers({ all: true, filters: { label: [PROJECT] } })
  const binds = containers
    .filter(({ Labels }) => !(TASK_ID_LABEL in Labels))
    .flatMap(({ Labels, Mounts }) =>
      Mounts.filter(({ Type }) => Type === 'bind').map(({ Source: path }) => ({
        project: Labels[PROJECT],
        path,
        name: nameIn(Labels[`${PROJECT}.working_dir`], path),
      })),
    )
  const mounted = parseMountTable(await readFile('/proc/self/mounts', 'utf8'))
  const found: FoundSource[] = []
  for (const query of queries) {
    const { volume, project, isKnown } = query
    const isNamed = (name: string): boolean =>
      name !== '' && [folderVolume(name), fileVolume(name)].some((own) => `${project}_${own}` === volume)
    const own = isKnown ? [] : binds.filter((one) => one.project === project)
    const bind = own.find(({ name }) => isNamed(name)) ?? own.find(({ path }) => path === query.path)
    const { path, name } = bind ?? { path: query.path, name: '' }
    // A file server that hangs must not hold up the survey.
    if (isOnNetwork(path, mounted)) {
      if (bind) found.push({ volume, path, realPath: path, name, exists: true })
      continue
    }
    const id = path.startsWith('/') ? folderIdOf(path) : ''
    if (bind || isKnown || (id !== '' && id === query.folderId))
      found.push({ volume, path, realPath: await resolved(path), name, exists: id !== '' })
  }
  return found
}

function nameIn(root: string | undefined, path: string): string {
  if (!root) return ''
  const name = relative(root, path)
  return name === '' ? '.' : name === '..' || name.startsWith('../') ? name : `./${name}`
}
