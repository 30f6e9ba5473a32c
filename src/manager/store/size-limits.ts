// Refuses the requests of users that would make the store too large for a backup. The leader decides this before it proposes, so a
// larger store still loads, and the managers' own writes are never refused.

import { OBJECT_KINDS } from '../../api/kinds/kinds.ts'
import { LIMITS } from '../../api/limits.ts'
import type { ObjectKind, StoreObject } from '../../api/objects.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { managerRefusal } from '../../api/validation/refusal.ts'
import { bytesText } from '../../lib/text/bytes-text.ts'
import { jsonBytes, objectBytes, TASK_BYTES } from './object-size.ts'
import type { Change, Proposer, StoreView } from './types.ts'

export interface SizeLimit {
  readonly key: 'payloads' | 'store'
  /** what the limit covers, as a plural noun for messages */
  readonly what: string
  readonly kinds: readonly ObjectKind[]
  readonly maxBytes: number
  /** how to get below the limit */
  readonly advice: string
}

/** Secrets and configs have a lower limit of their own, so that they never keep services from being deployed. */
export const SIZE_LIMITS: readonly SizeLimit[] = [
  {
    key: 'payloads',
    what: 'the secrets and configs of the cluster',
    kinds: ['secret', 'config'],
    maxBytes: LIMITS.storedPayloadBytes,
    advice: 'Look for secrets and configs that nobody needs any more, and remove those.',
  },
  {
    key: 'store',
    what: 'the objects of the cluster',
    kinds: OBJECT_KINDS,
    maxBytes: LIMITS.storeBytes,
    advice: 'Lower --task-history-limit, scale large services down, or remove what nobody needs any more.',
  },
]

/** The kinds whose growth can be refused. The others are small and limited in number, or are needed to operate a cluster that is full. */
const REFUSABLE: ReadonlySet<ObjectKind> = new Set(['secret', 'config', 'service', 'revision', 'network'])
/** An update that grows by at most this much is always accepted, such as a new image, a label or one more replica. */
const SMALL_UPDATE_BYTES = 4096
/** The expected size of a service counts at most this many tasks, because it may ask for far more replicas than will ever be created. */
const EXPECTED_TASKS_MAX = 10_000

export function usedBytes(view: StoreView, { kinds }: SizeLimit): number {
  return kinds.reduce((sum, kind) => sum + view.sizeBytes(kind), 0)
}

/** For users' requests: like `proposer`, but throws RESOURCE_EXHAUSTED for a transaction that would pass a limit. */
export function sizeLimited(proposer: Proposer, view: StoreView, limits = SIZE_LIMITS): Proposer {
  // Unanswered proposals count too, so that concurrent requests do not all use the same free space.
  const accounts = limits.map((limit) => ({ limit, unansweredBytes: 0 }))
  return {
    propose: async (transaction) => {
      const wants = accounts.map((account) => {
        const { limit, unansweredBytes } = account
        const bytes = transaction.reduce((sum, change) => sum + growthBytes(view, change, limit.kinds), 0)
        const used = usedBytes(view, limit) + unansweredBytes
        if (bytes > 0 && used + bytes > limit.maxBytes) throw tooLarge(limit, used, bytes)
        return { account, bytes }
      })
      for (const { account, bytes } of wants) account.unansweredBytes += bytes
      try {
        return await proposer.propose(transaction)
      } finally {
        for (const { account, bytes } of wants) account.unansweredBytes -= bytes
      }
    },
  }
}

/**
 * How much the change makes the store grow. This includes the tasks that a service will get, because each holds a copy of the service's
 * spec.
 */
function growthBytes(view: StoreView, change: Change, kinds: readonly ObjectKind[]): number {
  if (change.kind !== 'create' && change.kind !== 'update') return 0
  const { object } = change
  if (!REFUSABLE.has(object.kind) || !kinds.includes(object.kind)) return 0
  const old = view.get(object.kind, object.id)
  const ofTasks = Math.max(0, tasksGrowthBytes(view, object))
  if (!old) return objectBytes(object) + ofTasks
  // Compare only the specs: an update also stores the previous spec, and that growth must not block a scale-down.
  const bytes = specBytes(object) - specBytes(old) + ofTasks
  return bytes > SMALL_UPDATE_BYTES ? bytes : 0
}

function specBytes(object: StoreObject): number {
  return object.kind === 'service' ? jsonBytes(object.spec) : objectBytes(object)
}

function tasksGrowthBytes(view: StoreView, object: StoreObject): number {
  if (object.kind !== 'service' && object.kind !== 'revision') return 0
  const current =
    object.kind === 'service' ? view.get('service', object.id) : view.byName('service', object.spec.Name ?? '')
  return tasksBytes(view, object.spec) - (current ? tasksBytes(view, current.spec) : 0)
}

function tasksBytes(view: StoreView, { Mode = {}, TaskTemplate, Labels }: ServiceSpec): number {
  const { Replicated, ReplicatedJob, Global, GlobalJob } = Mode
  const asked = Replicated?.Replicas ?? ReplicatedJob?.TotalCompletions ?? ReplicatedJob?.MaxConcurrent ?? 1
  const tasks = Global || GlobalJob ? view.count('node') : Number(asked)
  return Math.min(tasks, EXPECTED_TASKS_MAX) * (TASK_BYTES + jsonBytes(TaskTemplate) + jsonBytes(Labels))
}

function tooLarge({ what, maxBytes, advice }: SizeLimit, used: number, wanted: number): Error {
  return managerRefusal(
    'RESOURCE_EXHAUSTED',
    `${what} may take at most ${bytesText(maxBytes)}, so that backups work: they take ${bytesText(used)}, and this request would add ${bytesText(wanted)}. ${advice}`,
  )
}
