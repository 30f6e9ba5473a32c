/**
 * Puts unit files into groups that share a process. Loading the product and compiling its hot functions is a third of such a file's time.
 * The groups depend only on the files' names, so a failure repeats.
 */
import { dirname } from 'node:path'
import type { TestFile } from './test-files.ts'

/** Larger groups gain little more, and leave a core idle at the end of the run. */
const GROUP_FILES = 20

/** @returns the first file of each group, with its `followers`, and the files that need a process of their own */
export function grouped(files: readonly TestFile[]): readonly TestFile[] {
  const byFolder = new Map<string, TestFile[]>()
  for (const file of files.filter(({ sharesProcess }) => sharesProcess))
    byFolder.set(dirname(file.source), [...(byFolder.get(dirname(file.source)) ?? []), file])
  const groups = [...byFolder.values()].flatMap((all) => {
    const count = Math.ceil(all.length / GROUP_FILES)
    return all
      .slice(0, count)
      .map((first, number) => ({ ...first, followers: all.filter((_, at) => at >= count && at % count === number) }))
  })
  return [...groups, ...files.filter(({ sharesProcess }) => !sharesProcess)]
}
