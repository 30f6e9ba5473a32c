// What this node knows about its own part in the cluster's encryption. A worker cannot ask the managers.

import type { NodeEncryptionJson } from '../api/networks/cluster-encryption.ts'
import type { DataPlane } from '../overlay/control/client.ts'

/** Never rejects. The stage is that of the records, because the report has it only once the kernel is set up. */
export async function nodeEncryption(dataPlane: Pick<DataPlane, 'report' | 'records'>): Promise<NodeEncryptionJson> {
  const { port, encryptionKeys, encryptionProblem } = await dataPlane.report()
  const records = await dataPlane.records().catch(() => undefined)
  const [peer] = records?.set.flatMap((record) => (record.kind === 'peer' ? [record.peer] : [])) ?? []
  const isKnown = encryptionKeys.length > 0 || encryptionProblem !== ''
  return {
    ...(peer && { Stage: peer.encryption ?? 'off' }),
    // A node without a data plane has no traffic to encrypt.
    ...(isKnown && { Problem: port === 0 ? '' : encryptionProblem }),
  }
}
