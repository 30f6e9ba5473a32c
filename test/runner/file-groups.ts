/**
 * Puts unit files into groups that share a process. Loading the product and compiling its hot functions is a third of such a file's time.
 * The groups depend only on the files' names, so a failure repeats.
 */
import { dirname } from 'node:path'
import { groupBy } from '../../src/lib/collections/group-by.ts'
import type { TestFile } from './test-files.ts'

/** A large group that runs last would leave the other cores idle. */
const GROUP_FILES = 20

/** @returns the first file of each group, with its `followers`, and the files that need a process of their own */
export function grouped(files: readonly TestFile[]): readonly TestFile[] {
  const sharing = files.filter(({ sharesProcess }) => sharesProcess)
  const byFolder = groupBy(sharing, ({ source }) => dirname(source))
  const groups = [...byFolder.values()].flatMap((all) => {
    const count = Math.ceil(all.length / GROUP_FILES)
    return all
      .slice(0, count)
      .map((first, number) => ({ ...first, followers: all.filter((_, at) => at >= count && at % count === number) }))
  })
  return [...groups, ...files.filter(({ sharesProcess }) => !sharesProcess)]
}
