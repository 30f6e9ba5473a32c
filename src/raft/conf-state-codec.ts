// Encodes a cluster's configuration as an array, for snapshots on disk and in messages.

import { CodedError } from '../lib/errors.ts'
import type { ConfState, Member, RaftId } from './types.ts'

/** Limit for each list in a configuration. It is far above any real cluster, and bounds the cost of damaged or malicious data. */
const MAX_MEMBERS = 1_000

export function encodeConfState(conf: ConfState): unknown {
  return [
    conf.voters,
    conf.learners,
    conf.outgoing,
    conf.learnersNext,
    conf.members.map(({ id, address }) => [id, address]),
  ]
}

/** @throws {CodedError} RAFT_RECORD_CORRUPT with `context` in its text if `value` is not a configuration */
export function decodeConfState(value: unknown, context: string): ConfState {
  const fail = () =>
    new CodedError('RAFT_RECORD_CORRUPT', `${context} does not contain a valid configuration`, { details: { context } })
  if (!Array.isArray(value) || value.length !== 5) throw fail()
  const ids = (list: unknown): readonly RaftId[] => {
    if (!Array.isArray(list) || list.length > MAX_MEMBERS || !list.every((id) => typeof id === 'string')) throw fail()
    return list
  }
  const [voters, learners, outgoing, learnersNext, members] = value as readonly unknown[]
  if (!Array.isArray(members) || members.length > MAX_MEMBERS) throw fail()
  return {
    voters: ids(voters),
    learners: ids(learners),
    outgoing: ids(outgoing),
    learnersNext: ids(learnersNext),
    members: members.map((member: unknown): Member => {
      if (!Array.isArray(member) || typeof member[0] !== 'string' || typeof member[1] !== 'string') throw fail()
      return { id: member[0], address: member[1] }
    }),
  }
}
