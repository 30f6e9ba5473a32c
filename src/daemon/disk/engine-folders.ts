// Finds the folders that hold an engine's images and containers: its data root, and with containerd's image store also containerd's root.

import { readFile } from 'node:fs/promises'
import { join } from 'node:path'
import { unlessRefused } from '../../worker/docker/docker-over.ts'
import type { Engine } from '../engine/engine.ts'
import { asList, asObject, asText, type JsonObject } from '../engine/engine-json.ts'

const CONTAINERD_CONFIG = '/etc/containerd/config.toml'
const CONTAINERD_ROOT = '/var/lib/containerd'

/**
 * Asks the engine for these folders.
 * @returns an empty list if the engine does not name its data root
 * @throws {CodedError} ENGINE_UNREACHABLE
 */
export async function engineFolders(engine: Engine): Promise<readonly string[]> {
  const info = asObject(await engine.docker(undefined, 'newest').info().catch(unlessRefused))
  return foldersOf(info, await readFile(CONTAINERD_CONFIG, 'utf8').catch(() => ''))
}

/** Derives the engine's folders from its `GET /info` and the text of containerd's configuration ('' if the machine has none). */
export function foldersOf(info: JsonObject, containerdConfig: string): readonly string[] {
  const root = asText(info.DockerRootDir)
  if (root === '') return []
  const hasContainerdStore = asList(info.DriverStatus).some((entry) =>
    asText(asList(entry)[1]).startsWith('io.containerd.snapshotter'),
  )
  if (!hasContainerdStore) return [root]
  // If the engine has started its own containerd, the socket is in the engine's folder, such as /run/docker/containerd.
  const isOwn = /\/run\/.+\/containerd\/containerd\.sock$/.test(asText(asObject(info.Containerd).Address))
  if (isOwn) return [join(root, 'containerd/daemon'), root]
  // Only the text before the first TOML table is searched, because `root` inside a table is another setting.
  const [, configured] = /^\s*root\s*=\s*["']([^"']+)["']/m.exec(containerdConfig.split(/^\s*\[/m)[0] ?? '') ?? []
  return [configured ?? CONTAINERD_ROOT, root]
}
