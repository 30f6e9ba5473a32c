// Decides on which nodes the guard against Docker Compose (worker/docker/compose-guard.ts) is read, set and lifted. A deployer reaches only
// the nodes and networks that an admin's `up` has recorded for the stack.

import { LEVELS, requireLevel } from '../../../api/feature-levels.ts'
import type { WrittenFilesJson } from '../../../api/mounts/written-files.ts'
import type { Volume } from '../../../api/objects.ts'
import type { LiftedGuardJson, NodeGuardJson } from '../../../api/projects/compose-guard.ts'
import type { MovedIn } from '../../../api/rbac/moved-in.ts'
import { STACK_LABEL } from '../../../api/stacks/stack-plan.ts'
import { CodedError } from '../../../lib/errors.ts'
import type { StoreView } from '../../store/types.ts'
import { departedData } from './departed-data.ts'

/** Reads, sets or lifts a node's guard. */
export type GuardMethod = 'GET' | 'POST' | 'DELETE'

export interface GuardContext {
  /** the whole store */
  readonly view: StoreView
  readonly stack: string
  readonly isAdmin: boolean
  /** Resolves with the node's state before the request. Never rejects. */
  ask(nodeId: string, method: GuardMethod, networks: readonly string[]): Promise<NodeGuardJson>
  writtenFiles(): Promise<WrittenFilesJson>
  /** Whether the copy of an anonymous volume is as it was made; in doubt, false. */
  isUnchanged(copy: Volume): Promise<boolean>
}

/** Empty below the feature level, because nobody could lift the guard after a return to 0.9.0. */
export async function surveyGuards(
  context: GuardContext,
  networks: readonly string[],
): Promise<readonly NodeGuardJson[]> {
  const { view, isAdmin } = context
  if ((view.cluster()?.featureLevel ?? 0) < LEVELS.movedIn) return []
  if (!isAdmin) return await askRecorded(context, 'GET')
  const movedIn = recordOf(context)
  const recorded = [...(movedIn.Guards ?? []), ...(movedIn.Folders ?? [])].map(({ NodeID }) => NodeID)
  const answers = await Promise.all(view.list('node').map(({ id }) => context.ask(id, 'GET', networks)))
  return answers
    .map((answer) => withoutMoved(answer, answers, movedIn))
    .filter(({ NodeID, Guard }) => Guard?.HasProject || Guard?.Volumes.length || recorded.includes(NodeID))
}

/** @throws {CodedError} FAILED_PRECONDITION below the feature level */
export async function setGuards(context: GuardContext): Promise<readonly NodeGuardJson[]> {
  requireLevel(context.view.cluster(), LEVELS.movedIn, 'the guard against Compose')
  return await askRecorded(context, 'POST')
}

/** @throws {CodedError} CONFLICT while the stack has services */
export async function liftGuards(context: GuardContext, isForced: boolean): Promise<LiftedGuardJson> {
  const { view, stack } = context
  if (view.list('service').some(({ spec }) => spec.Labels?.[STACK_LABEL] === stack))
    throw new CodedError('CONFLICT', `the guard against Compose stays while the stack ${stack} has services`)
  // The record lacks a node that has joined again, and a guard that is newer than a restored backup.
  const all = isForced ? await surveyGuards(context, []) : await askRecorded(context, 'GET')
  const Nodes = all.filter(({ Guard }) => Guard?.IsSet !== false)
  const departures =
    isForced || Nodes.length === 0 ? [] : departedData(view, stack, recordOf(context), await context.writtenFiles())
  const counted = departures.map(async ({ data, copy }) => (copy && (await context.isUnchanged(copy)) ? [] : [data]))
  const Departed = (await Promise.all(counted)).flat()
  if (Departed.length > 0) return { Nodes, Departed }
  return { Nodes: await Promise.all(Nodes.map(({ NodeID }) => context.ask(NodeID, 'DELETE', []))), Departed }
}

function recordOf({ view, stack }: GuardContext): MovedIn {
  return view.byName('stack', stack)?.movedIn ?? {}
}

function askRecorded(context: GuardContext, method: GuardMethod): Promise<readonly NodeGuardJson[]> {
  const members = (recordOf(context).Guards ?? []).filter(({ NodeID }) => context.view.get('node', NodeID))
  return Promise.all(members.map(({ NodeID, Networks }) => context.ask(NodeID, method, Networks)))
}

/** A volume keeps Compose's labels when it moves, so it is Compose's on this node only if Compose is not known to have had it elsewhere. */
function withoutMoved(answer: NodeGuardJson, all: readonly NodeGuardJson[], { Guards = [] }: MovedIn): NodeGuardJson {
  const { Guard } = answer
  const known = [...Guards.flatMap(({ Mounts }) => Mounts), ...all.flatMap((one) => one.Guard?.Mounts ?? [])]
  return Guard
    ? { ...answer, Guard: { ...Guard, Volumes: Guard.Volumes.filter((name) => !known.includes(name)) } }
    : answer
}
