/** For test files that need other hosts, engines or images than the shared lab has. */
import { Lab, type LabOptions } from '../../../lab/lab.ts'
import type { TestFile } from './shared-lab.ts'

/** Starts a lab, and takes it down at the end of the test, also if its start fails. */
export function namedLab(t: Pick<TestFile, 'teardown'>, name: string, options: LabOptions): Promise<Lab> {
  t.teardown(() => Lab.down({ name }))
  return Lab.up({ name, ...options })
}
