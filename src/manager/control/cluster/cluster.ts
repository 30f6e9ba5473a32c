// The cluster's settings and join tokens, and the checks before a manager leaves.

import type { Cluster, RootCa } from '../../../api/objects.ts'
import { withoutNewAccesses } from '../../../api/rbac/remote-access.ts'
import { settingsAndAccesses } from '../../../api/settings/cluster-settings.ts'
import type { SwarmSpec } from '../../../api/spec.ts'
import { swarmSpecWithDefaults } from '../../../api/validation/defaults.ts'
import { CodedError } from '../../../lib/errors.ts'
import { requireMovableRanges } from '../../addresses/node-range-choice.ts'
import { changedRootCa } from '../../ca/ca-config.ts'
import type { ExternalSigner } from '../../ca/external-ca.ts'
import { newUnlockKey } from '../../ca/unlock-key.ts'
import { requireRunnableImage } from '../../http/kept-caddy.ts'
import { programOf, proxyService } from '../../http/proxy-service.ts'
import type { ManagerObservation } from '../../render/render.ts'
import { validateSwarmSpec } from '../../specs/swarm-spec.ts'
import { outOfSequence, proposeCurrent } from '../../store/propose-current.ts'
import type { StoreView } from '../../store/types.ts'
import type { ControlContext } from '../context.ts'
import { quorumWithout } from './nodes.ts'

export interface Rotations {
  readonly workerToken: boolean
  readonly managerToken: boolean
  readonly unlockKey: boolean
}

export function requireCluster(view: StoreView): Cluster {
  const cluster = view.cluster()
  if (cluster === undefined) throw new CodedError('NOT_IN_SWARM', 'This node is not part of a swarm')
  return cluster
}

export async function updateCluster(
  context: ControlContext,
  version: number,
  spec: SwarmSpec,
  rotate: Rotations,
  newJoinToken: (rootDigest: string) => string,
  external: ExternalSigner,
): Promise<void> {
  const cluster = requireCluster(context.view)
  // Docker's SDKs send a spec without labels unless the caller passes some, for example when they only rotate a token.
  const labels = spec.Labels ?? settingsAndAccesses(cluster.spec.Labels)
  const wanted = swarmSpecWithDefaults({ ...spec, Labels: withoutNewAccesses(labels, cluster.spec.Labels) })
  validateSwarmSpec(wanted, cluster.spec)
  const rootCa = await rootCaAfter(context, external, version, wanted)
  await proposeCurrent(context, (view) => {
    const current = requireCluster(view)
    if (version !== current.meta.version || version !== cluster.meta.version) throw outOfSequence()
    requireMovableRanges(view, wanted)
    const proxy = proxyService(view)
    requireRunnableImage(view, wanted, proxy && programOf(proxy.spec))
    const object: Cluster = {
      ...current,
      spec: withoutSigner(wanted),
      unlockKey: unlockKeyAfter(context, current, wanted, rotate.unlockKey),
      rootCa: {
        ...rootCa,
        joinTokens: {
          worker: rotate.workerToken ? newJoinToken(rootCa.digest) : rootCa.joinTokens.worker,
          manager: rotate.managerToken ? newJoinToken(rootCa.digest) : rootCa.joinTokens.manager,
        },
      },
    }
    return [{ kind: 'update', object, expectedVersion: version }]
  })
}

/**
 * The cluster's root CA after the CA configuration in `wanted` is applied.
 * @param version the version of the cluster object on which the user's request is based
 */
async function rootCaAfter(
  { view, clock, random }: ControlContext,
  external: ExternalSigner,
  version: number,
  wanted: SwarmSpec,
): Promise<RootCa> {
  const cluster = requireCluster(view)
  if (version !== cluster.meta.version) return cluster.rootCa // `updateCluster` then refuses the outdated version
  return changedRootCa({ cluster, wanted, external, wallMs: clock.wallMs(), random })
}

/** Removes the signing certificate and key from the spec, because they are stored only in `Cluster.rootCa`. */
function withoutSigner(spec: SwarmSpec): SwarmSpec {
  const { SigningCACert: _cert, SigningCAKey: _key, ...CAConfig } = spec.CAConfig ?? {}
  return { ...spec, CAConfig }
}

/** The unlock key after a change: none while autolock is off, a new one if a rotation is requested, otherwise the current one. */
function unlockKeyAfter({ random }: ControlContext, current: Cluster, wanted: SwarmSpec, rotate: boolean): string {
  if (!wanted.EncryptionConfig?.AutoLockManagers) return ''
  if (current.unlockKey !== '' && !rotate) return current.unlockKey
  return newUnlockKey(random)
}

/**
 * The error for a manager that leaves without `--force`. It says whether the cluster would lose its state or its
 * quorum.
 */
export function leaveRefusal(view: StoreView, nodeId: string, observation: ManagerObservation): CodedError {
  const { managers, reachable } = quorumWithout(view, nodeId, observation)
  const attempt = 'You are attempting to leave the swarm on a node that is participating as a manager. '
  if (managers <= 1) {
    return new CodedError(
      'NOT_MANAGER',
      `${attempt}Removing the last manager erases all current state of the swarm. Use \`--force\` to ignore this message. `,
    )
  }
  const unreachable = managers - 1 - reachable
  // As in Docker, the message also warns of a lost quorum if one of two managers leaves, although the other one could
  // continue alone.
  const loss =
    reachable - 1 <= unreachable
      ? `Removing this node leaves ${reachable} managers out of ${managers}. Without a Raft quorum your swarm will be inaccessible. `
      : ''
  return new CodedError(
    'NOT_MANAGER',
    `${attempt}${loss}The only way to restore a swarm that has lost consensus is to reinitialize it with \`--force-new-cluster\`. Use \`--force\` to suppress this message.`,
  )
}
