import { readdirSync } from 'node:fs'

/** What a data root has of a cluster. The audit log is not part of that: leaving must not erase who has asked for it. */
export function clusterFiles(dataRoot: string): readonly string[] {
  return readdirSync(dataRoot).filter((name) => name !== 'audit')
}
