// Reports unencrypted traffic over public addresses, and nodes that keep the cluster from encrypting.

import { sendsEncrypted, talkInPublic } from '../../api/networks/cluster-encryption.ts'
import type { HintJson, ProblemJson } from '../../api/observe/problems.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { ageMs } from '../loop/waits.ts'
import { addressOf, encryptionObstacles } from '../membership/encryption-stage.ts'
import { objectName } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'
import { command, ofNode } from './problem.ts'

/** WireGuard repeats a lost handshake after 5 s. */
const STAGE_TIMEOUT_MS = 20_000

/** No hint is given if the user has explicitly set encryption to `off`. */
export function encryptionHints(view: StoreView): readonly HintJson[] {
  if (view.cluster()?.spec.Labels?.[CLUSTER.encryption.label] !== undefined) return []
  if (!talkInPublic(view.list('node').map(addressOf))) return []
  return [
    {
      Summary: 'the nodes talk over public addresses, and the traffic between containers is not encrypted',
      Advice: 'Encrypt it; no request is lost meanwhile. If the network is private, the value off ends this hint.',
      Command: command('swarm', 'update', '--label-add', `${CLUSTER.encryption.label}=on`),
    },
  ]
}

export function encryptionProblems(view: StoreView, nowMs: number): readonly ProblemJson[] {
  const cluster = view.cluster()
  if (!cluster) return []
  const problem = { Kind: 'node-fault', Command: '', Since: '' } as const
  const isLate = ageMs(parseTime(cluster.meta.updatedAt), nowMs) >= STAGE_TIMEOUT_MS
  const waits = (isLate ? encryptionObstacles(view) : []).map(({ node, text }) =>
    ofNode(node, 'encryption', {
      ...problem,
      Severity: 'warning',
      Summary: `the change of the cluster's encryption waits for node ${objectName(node)}`,
      Cause: `it ${text}`,
      Advice:
        'Remove the cause, or the node if it is gone for good. Until then, traffic between nodes may be unencrypted.',
    }),
  )
  const unable = (sendsEncrypted(cluster.encryption) ? view.list('node') : [])
    .filter(({ status, dataPath }) => status.state === 'ready' && dataPath?.port && dataPath.encryptionProblem)
    .map((node) =>
      ofNode(node, 'encryption', {
        ...problem,
        Severity: 'critical',
        Summary: `node ${objectName(node)} cannot encrypt, so its containers reach no other node`,
        Cause: node.dataPath?.encryptionProblem ?? '',
        Advice: 'Install wireguard-tools there, or wireguard-go if its kernel has no WireGuard.',
      }),
    )
  return [...unable, ...waits]
}
