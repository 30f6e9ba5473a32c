import { join } from 'node:path'
import { projectRoot } from '../../lab/layout.ts'

/** The path of a sample that an earlier commit has written. */
export function storedFile(name: string): string {
  return join(projectRoot, 'test/stored/', name)
}
