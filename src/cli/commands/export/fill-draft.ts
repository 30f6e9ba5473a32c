// Carries out the plan of an export: fetches data and images, copies the project, and puts all in its place.

import { createWriteStream, mkdirSync, readFileSync, renameSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { pipeline } from 'node:stream/promises'
import type { ExportRequest } from '../../../api/projects/export-json.ts'
import { Scope } from '../../../lib/async/scope.ts'
import { groupBy } from '../../../lib/collections/group-by.ts'
import { errorMessage } from '../../../lib/errors.ts'
import type { ApiClient } from '../../docker/client.ts'
import { applyChanges } from './apply-changes.ts'
import { hostnameOf } from './cluster-state.ts'
import { composeFiles } from './compose-files.ts'
import { pathIn, staysInside } from './draft.ts'
import { IMAGE_FILES, imageRecipe } from './image-recipe.ts'
import { storedOf } from './layout.ts'
import type { Stored } from './mount-origins.ts'
import { type ExportPlan, imagePlace, valuePlace } from './override.ts'
import { exportPath } from './read-cluster.ts'
import { copyPath, type TarRun, unpack } from './tar.ts'

export interface Work extends TarRun {
  readonly plan: ExportPlan
  readonly client: ApiClient
  readonly isSnapshot: boolean
  readonly scratch: string
  readonly output: string
}

/** The Compose files come late, so that a draft which a kill has left cannot be started. @returns the folder */
export async function fillDraft(work: Work): Promise<string> {
  const { plan, scratch, output } = work
  const { project, layout } = plan
  const receivedAt = await receiveData(work)
  mkdirSync(join(scratch, layout.extra), 0o755)
  await saveImages(work, scratch)
  const skipped = [...layout.skipped, scratch, output]
  const folder = await copyPath(project.root, skipped, scratch, work)
  renameSync(join(scratch, layout.extra), join(folder, layout.extra))
  for (const data of layout.data) renameSync(pathIn(receivedAt(data), data.part), pathIn(folder, data.place))
  for (const { path, place } of layout.copies)
    renameSync(await copyPath(path, skipped, scratch, work), pathIn(folder, place))
  for (const changes of layout.changes) applyChanges(receivedAt(changes), changes, folder)
  requireInside(plan, folder)
  addFiles(plan, folder)
  return folder
}

/** All nodes are asked at once, so that their moments lie close together. @returns where each has arrived */
async function receiveData({
  plan,
  client,
  isSnapshot,
  scratch,
  signal,
  warn,
}: Work): Promise<(one: Stored) => string> {
  const byNode = groupBy(storedOf(plan.layout), ({ nodeId }) => nodeId)
  const scope = new Scope(signal)
  for (const [NodeID, stored] of byNode)
    scope.spawn('receive', async (running) => {
      const body: ExportRequest = { NodeID, Names: stored.map(({ name }) => name), IsSnapshot: isSnapshot }
      try {
        mkdirSync(join(scratch, NodeID))
        const request = { body, signal: running, lasts: 'long' } as const
        await unpack(await client.stream('POST', exportPath(plan.project.stack), request), join(scratch, NodeID), {
          signal: running,
          warn,
        })
      } catch (error) {
        if (running.aborted) return
        throw new Error(`cannot copy the data of ${hostnameOf(plan.cluster, NodeID)}: ${errorMessage(error)}`)
      }
    })
  try {
    await scope.wait()
  } finally {
    await scope.close()
  }
  signal.throwIfAborted()
  return ({ nodeId, name }) => join(scratch, nodeId, String(byNode.get(nodeId)!.findIndex((one) => one.name === name)))
}

async function saveImages({ plan, client, signal }: Work, folder: string): Promise<void> {
  const saved = [...plan.images.values()].filter((choice) => choice.kind === 'saved')
  for (const [place, { image, nodeId, id, config }] of new Map(saved.map((one) => [imagePlace(one, plan), one]))) {
    writeFileSync(pathIn(folder, `${place}/Dockerfile`), imageRecipe(config).dockerfile, { flag: 'wx' })
    try {
      const request = { query: { name: id }, signal, lasts: 'long' } as const
      const archive = await client.stream('GET', `/swarmd/nodes/${nodeId}/image`, request)
      await pipeline(archive, createWriteStream(pathIn(folder, `${place}/${IMAGE_FILES}`), { flags: 'wx' }), { signal })
    } catch (error) {
      throw new Error(`cannot copy the image ${image} of ${hostnameOf(plan.cluster, nodeId)}: ${errorMessage(error)}`)
    }
  }
}

/** A link within the data could lead a mount back to the cluster's live data, or to nothing on another machine. */
function requireInside({ layout }: ExportPlan, folder: string): void {
  for (const { service, target, place } of layout.mounts)
    if (place !== undefined && !staysInside(folder, place))
      throw new Error(`${target} of ${service} is a link that leaves its data folder: mount the link's target instead`)
  for (const [path, place] of layout.files)
    if (!staysInside(folder, place))
      throw new Error(`${path} is a link that leaves its data folder: name the link's target instead`)
}

function addFiles(plan: ExportPlan, folder: string): void {
  const { root, exists, model } = plan.project
  for (const { place, text, mode, isAppended } of composeFiles(plan)) {
    const own = isAppended && exists(join(root, place)) ? readFileSync(join(root, place)) : Buffer.alloc(0)
    // The copy may be a link to the original.
    if (isAppended) rmSync(pathIn(folder, place), { force: true })
    writeFileSync(pathIn(folder, place), Buffer.concat([own, Buffer.from(text)]), { flag: 'wx', mode })
  }
  // The user has to write the values of external ones there.
  for (const section of ['secrets', 'configs'] as const)
    for (const [key, object] of model[section]) pathIn(folder, valuePlace(section, key, object, plan) ?? '')
}
