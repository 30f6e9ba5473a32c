// Reports unencrypted traffic over public addresses, and nodes that keep the cluster from encrypting.

import { hasFeature } from '../../api/feature-levels.ts'
import { sendsEncrypted, talkInPublic } from '../../api/networks/cluster-encryption.ts'
import type { Node } from '../../api/objects.ts'
import type { HintJson, ProblemJson } from '../../api/observe/problems.ts'
import { CLUSTER } from '../../api/settings/cluster.ts'
import { parseTime } from '../../lib/time/clock.ts'
import { addressOf, encryptionSetting, encryptionWish } from '../addresses/encryption-wish.ts'
import { ageMs } from '../loop/waits.ts'
import { lackOfWireguard } from '../membership/encryption-faults.ts'
import { ENCRYPTION_STEP_MS, joinerFault } from '../membership/encryption-joiners.ts'
import { encryptionObstacles } from '../membership/encryption-stage.ts'
import { objectName } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'
import { command, ofNode } from './problem.ts'

const INSTALL = 'Install wireguard-tools there, or wireguard-go if its kernel has no WireGuard.'
const SWITCH_OFF = command('swarm', 'update', '--label-add', `${CLUSTER.encryption.label}=off`)

/** For a cluster whose feature level does not let it turn encryption on by itself. */
export function encryptionHints(view: StoreView): readonly HintJson[] {
  if (encryptionSetting(view.cluster()) !== '' || hasFeature(view.cluster(), 'automaticEncryption')) return []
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
  const isLate = (time: string): boolean => ageMs(parseTime(time), nowMs) >= ENCRYPTION_STEP_MS
  const isInClear = encryptionWish(view) === 'automatic' && !sendsEncrypted(cluster.encryption)
  const joiners = view.list('node').flatMap((node) => {
    const isOverdue = node.awaitsEncryptionSince && (lackOfWireguard(node) || isLate(node.awaitsEncryptionSince))
    const text = isOverdue && node.status.state === 'ready' ? joinerFault(view, node) : undefined
    return text === undefined ? [] : [{ node, text }]
  })
  const isOther = (node: Node): boolean => !joiners.some((one) => one.node === node)
  const idle = joiners.map(({ node, text }) =>
    ofNode(node, 'encryption', {
      ...problem,
      Severity: 'critical',
      Summary: `node ${objectName(node)} gets no tasks and opens no published port, because it does not encrypt its traffic`,
      Cause: `it ${text}`,
      Advice: `${lackOfWireguard(node) ? INSTALL : 'Remove the cause.'} To do without encryption, run "${SWITCH_OFF}".`,
    }),
  )
  const obstacles = isInClear || isLate(cluster.meta.updatedAt) ? encryptionObstacles(view) : []
  const waits = obstacles
    .filter(({ node }) => isOther(node))
    .map(({ node, text }) =>
      ofNode(node, 'encryption', {
        ...problem,
        Severity: 'warning',
        Summary: `${isInClear ? 'traffic crosses public networks in clear, because its' : "the change of the cluster's"} encryption waits for node ${objectName(node)}`,
        Cause: `it ${text}`,
        Advice: `Remove the cause, or the node if it is gone for good. ${isInClear ? `If the network is private, run "${SWITCH_OFF}".` : 'Until then, traffic between nodes may be unencrypted.'}`,
      }),
    )
  const unable = (sendsEncrypted(cluster.encryption) ? view.list('node') : [])
    .filter(({ status, dataPath }) => status.state === 'ready' && dataPath?.port && dataPath.encryptionProblem)
    .filter(isOther)
    .map((node) =>
      ofNode(node, 'encryption', {
        ...problem,
        Severity: 'critical',
        Summary: `node ${objectName(node)} cannot encrypt, so its containers reach no other node`,
        Cause: node.dataPath?.encryptionProblem ?? '',
        Advice: INSTALL,
      }),
    )
  return [...idle, ...unable, ...waits]
}
