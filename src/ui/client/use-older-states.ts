// Reads what the overview of a manager of 0.9.0 lacks. With a newer manager, it reads nothing.

import { useMemo } from 'preact/hooks'
import type { ServiceJson, TaskJson } from '../../api/responses/docker-json.ts'
import { unclearServices, withOlderStates } from '../model/older-states.ts'
import type { Snapshot } from '../model/snapshot.ts'
import { apiPath, useJson } from './use-json.ts'

const EVERY_MS = 10_000
/** The lists have whole specs, and an update changes the snapshot all the time. */
const PAUSE_MS = 2_000

export function useOlderStates(snapshot: Snapshot | undefined): Snapshot | undefined {
  const unclear = snapshot ? unclearServices(snapshot) : []
  // The paths name no service, because a new path would forget the last answer, and the states would flicker.
  const ended = JSON.stringify({ 'desired-state': { shutdown: true } })
  const isNeeded = unclear.length > 0
  const details = useJson<readonly ServiceJson[]>(
    isNeeded ? '/services' : undefined,
    EVERY_MS,
    snapshot,
    PAUSE_MS,
  ).value
  const path = isNeeded ? apiPath`/tasks?filters=${ended}` : undefined
  const tasks = useJson<readonly TaskJson[]>(path, EVERY_MS, snapshot, PAUSE_MS).value
  return useMemo(
    () => (snapshot && details && tasks ? withOlderStates(snapshot, details, tasks) : snapshot),
    [snapshot, details, tasks],
  )
}
