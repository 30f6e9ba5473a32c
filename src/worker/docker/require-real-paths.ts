// Refuses a task whose folder now leads elsewhere. A deployer may mount that folder, and whoever can replace it, or a folder above it, by a
// link could otherwise mount any path of the node.

import { join, relative } from 'node:path/posix'
import type { RealPath } from '../../api/worker-task.ts'
import { resolved } from '../../lib/files/resolved.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { taskFailed } from '../executor.ts'

/** @throws {CodedError} TASK_FAILED */
export async function requireRealPaths(expected: readonly RealPath[] = []): Promise<void> {
  for (const { path, realPath, root } of expected) {
    // The engine reports a path that cannot be read.
    const now = await resolved(path).catch(() => path)
    if (now === realPath || now === path) continue
    if (root !== undefined && now === join(await resolved(root), relative(root, path))) continue
    throw taskFailed(
      `${path} now leads to ${now}, and not to ${realPath}: remove that link, or accept it as an admin with \`${shellText(['swarmctl', 'up', '--use-volume', path])}\``,
    )
  }
}
