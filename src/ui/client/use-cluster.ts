// What every view knows about the cluster and about its user.

import { createContext } from 'preact'
import { useContext, useEffect, useState } from 'preact/hooks'
import type { OverviewJson } from '../../api/observe/overview.ts'
import type { StatusJson } from '../../api/observe/problems.ts'
import type { PageSession } from '../../api/page/protocol.ts'
import type { Action } from '../../api/rbac/rights.ts'
import type { WhoamiJson } from '../../api/rbac/user-json.ts'
import { assert } from '../../lib/errors.ts'
import { sleep, type Timer } from '../../lib/time/clock.ts'
import { applyOverview, type Snapshot } from '../model/snapshot.ts'
import { clock } from './clock.ts'
import { byLines, openStream } from './open-stream.ts'
import type { Loaded } from './use-json.ts'
import { useOlderStates } from './use-older-states.ts'

export interface Cluster {
  /** the cluster's current state; each change gives a new object, so it can be passed to `useJson` as its `trigger` */
  readonly snapshot: Snapshot
  /** false while the connection to the manager is lost, so that the snapshot may be stale */
  readonly isLive: boolean
  readonly status: Loaded<StatusJson>
  readonly user: WhoamiJson
  readonly session: PageSession
}

export const ClusterContext = createContext<Cluster | undefined>(undefined)

export function useCluster(): Cluster {
  const cluster = useContext(ClusterContext)
  assert(cluster, 'a view is outside the shell')
  return cluster
}

/** Whether the user's role allows the action. An object's stack needs no check, because the page lists only what the user may see. */
export function useMay(action: Action): boolean {
  return useCluster().user.Actions.includes(action)
}

export interface Followed {
  readonly snapshot?: Snapshot | undefined
  /** set while the snapshot is not live */
  readonly lost?: { readonly reason: string; readonly sinceMs: number } | undefined
}

const RETRY_MS = 1_000
/** `swarmctl ui` reports a silent manager after 15 s. A longer silence means that `swarmctl ui` itself, or a tunnel to it, hangs. */
const SILENCE_MS = 18_000

/** Follows the cluster's nodes, services and tasks, and connects again when the stream ends. */
export function useSnapshot(): Followed {
  const [followed, setFollowed] = useState<Followed>({})
  useEffect(() => {
    const stop = new AbortController()
    void follow(setFollowed, stop.signal)
    return () => stop.abort()
  }, [])
  return { ...followed, snapshot: useOlderStates(followed.snapshot) }
}

async function follow(show: (followed: Followed) => void, signal: AbortSignal): Promise<void> {
  let snapshot: Snapshot | undefined
  let heardMs = clock.wallMs()
  while (!signal.aborted) {
    const attempt = new AbortController()
    const end = (): void => attempt.abort()
    signal.addEventListener('abort', end)
    let silence: Timer = clock.setTimer(SILENCE_MS, end)
    const onLines = (lines: readonly string[]): void => {
      silence.cancel()
      silence = clock.setTimer(SILENCE_MS, end)
      heardMs = clock.wallMs()
      for (const line of lines) snapshot = applyOverview(snapshot, JSON.parse(line) as OverviewJson)
      show({ snapshot })
    }
    const request = { kind: 'get', path: '/swarmd/overview?follow=1' } as const
    const { error } = await openStream(request, byLines(onLines), attempt.signal).ended
    silence.cancel()
    signal.removeEventListener('abort', end)
    const reason = attempt.signal.aborted ? 'swarmctl ui is silent.' : (error ?? 'The manager has ended the stream.')
    show({ snapshot, lost: { reason, sinceMs: heardMs } })
    await sleep(clock, RETRY_MS, signal)
  }
}
