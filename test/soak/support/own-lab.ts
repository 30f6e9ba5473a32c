// Hosts for one file alone. A shared lab would pass on the file's volumes, mounts and disks to the next one.

import type { Lab } from '../../../lab/lab.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { FILE_TIMEOUT_MS, LAB_NAME, type TestFile } from '../../e2e/support/shared-lab.ts'

const HOSTS = 3

/**
 * Three hosts without a cluster, removed at the end. The runner gives each file its own `LAB_NAME`.
 * @param workers how many of the last hosts are workers
 */
export function ownLab(t: TestFile, { workers = 0 } = {}): Promise<Lab> {
  t.setTimeout(FILE_TIMEOUT_MS)
  return namedLab(t, LAB_NAME, { managers: HOSTS - workers, workers, log: (line) => t.comment(line) })
}

/** A new cluster on `ownLab`. */
export async function ownCluster(t: TestFile, { workers = 0 } = {}): Promise<Cluster> {
  return Cluster.form(await ownLab(t, { workers }))
}
