// `swarm init --force-new-cluster`: continues a cluster with one manager after the majority of its managers is lost.

import { pinsLevel } from '../../api/cluster/rollout.ts'
import type { Node } from '../../api/objects.ts'
import { withoutNewAccesses } from '../../api/rbac/remote-access.ts'
import type { SwarmSpec } from '../../api/spec.ts'
import { swarmSpecWithDefaults } from '../../api/validation/defaults.ts'
import type { Random } from '../../lib/random.ts'
import { requireMovableRanges } from '../addresses/node-range-choice.ts'
import { newUnlockKey } from '../ca/unlock-key.ts'
import { type Change, type StoreView, type Transaction, updateTo } from '../store/types.ts'

/**
 * Returns the changes to the store. The node `nodeId` becomes the only manager, with the record `manager`; all other managers become
 * workers; and the settings in `given` replace the stored settings.
 * @param given the settings as the API received them, without defaults
 */
export function forcedChanges(
  view: StoreView,
  nodeId: string,
  manager: NonNullable<Node['manager']>,
  given: SwarmSpec,
  random: Random,
): Transaction {
  const changes: Change[] = []
  for (const node of view.list('node')) {
    if (node.id === nodeId) {
      const spec = { ...node.spec, Role: 'manager' as const }
      changes.push(updateTo({ ...node, spec, role: 'manager', manager }))
    } else if (node.manager || node.role === 'manager' || node.spec.Role === 'manager') {
      const spec = { ...node.spec, Role: 'worker' as const }
      changes.push(updateTo({ ...node, spec, role: 'worker', manager: undefined }))
    }
  }
  const cluster = view.cluster()
  if (cluster) {
    const spec = mergedSpec(cluster.spec, given)
    requireMovableRanges(view, spec)
    const locks = spec.EncryptionConfig?.AutoLockManagers === true
    const unlockKey = locks ? cluster.unlockKey || newUnlockKey(random) : ''
    const featureLevel = pinsLevel(spec) ? cluster.featureLevel : Math.max(cluster.featureLevel, manager.featureLevel)
    changes.push(updateTo({ ...cluster, spec, unlockKey, featureLevel }))
  }
  return changes
}

/**
 * As in Docker, only the settings that are not empty in the request replace the stored settings. Labels are merged by key, because each of
 * them may be a setting or grant access.
 */
function mergedSpec(current: SwarmSpec, given: SwarmSpec): SwarmSpec {
  const { Orchestration, Raft, Dispatcher, CAConfig, TaskDefaults, EncryptionConfig, Labels } = given
  const { SigningCACert: _cert, SigningCAKey: _key, ForceRotate: _rotate, ...ca } = CAConfig ?? {}
  return swarmSpecWithDefaults({
    ...current,
    Labels: withoutNewAccesses({ ...current.Labels, ...Labels }, current.Labels),
    Orchestration: { ...current.Orchestration, ...notEmpty(Orchestration) },
    Raft: { ...current.Raft, ...notEmpty(Raft) },
    Dispatcher: { ...current.Dispatcher, ...notEmpty(Dispatcher) },
    CAConfig: { ...current.CAConfig, ...notEmpty(ca) },
    TaskDefaults: { ...current.TaskDefaults, ...notEmpty(TaskDefaults) },
    EncryptionConfig: { ...current.EncryptionConfig, ...notEmpty(EncryptionConfig) },
  })
}

function notEmpty<T extends object>(part: T | undefined): Partial<T> {
  const isGiven = (value: unknown) => Boolean(value) && !(Array.isArray(value) && value.length === 0)
  return Object.fromEntries(Object.entries(part ?? {}).filter(([, value]) => isGiven(value))) as Partial<T>
}
