// Follows the cluster's nodes, services and tasks, and connects again when the stream ends.

import { useEffect, useState } from 'preact/hooks'
import type { OverviewJson } from '../../api/observe/overview.ts'
import { sleep, type Timer } from '../../lib/time/clock.ts'
import { applyOverview, type Snapshot } from '../model/snapshot.ts'
import { clock } from './clock.ts'
import { byLines, openStream } from './open-stream.ts'

export interface Followed {
  readonly snapshot?: Snapshot | undefined
  /** set while the snapshot is not live */
  readonly lost?: { readonly reason: string; readonly sinceMs: number } | undefined
}

const RETRY_MS = 1_000
/** `swarmctl ui` reports a silent manager after 15 s. A longer silence means that `swarmctl ui` itself, or a tunnel to it, hangs. */
const SILENCE_MS = 18_000

export function useSnapshot(): Followed {
  const [followed, setFollowed] = useState<Followed>({})
  useEffect(() => {
    const stop = new AbortController()
    void follow(setFollowed, stop.signal)
    return () => stop.abort()
  }, [])
  return followed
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
