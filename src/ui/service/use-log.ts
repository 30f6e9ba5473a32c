// Reads the last lines of a log, follows it from there, and continues after a broken stream. When a missing node is back, it reads the log
// anew, because that node's lines belong between the others.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { StreamStart } from '../../api/page/protocol.ts'
import { backoffMs } from '../../lib/async/backoff.ts'
import { sleep } from '../../lib/time/clock.ts'
import { clock } from '../client/clock.ts'
import { openStream } from '../client/open-stream.ts'
import { LOG_LIMITS, LogBuffer } from '../model/log-buffer.ts'
import { LogReader } from '../model/log-reader.ts'
import { gapsOf, gapsOfNotice, hasClosedGap, type LogGaps, literalPattern, missingSources } from '../model/log-text.ts'

export interface LogQuery {
  /** the API path of the log of a service or a task */
  readonly path: string
  /** True for a service's log, which is reopened even if a manager ends the stream without an error. */
  readonly isEndless: boolean
  readonly search: string
  /** how many past lines to fetch for each task */
  readonly tail: number
}

export interface Log {
  /** The lines to show. While more past lines are being fetched, this is still the earlier buffer with fewer lines. */
  readonly buffer?: LogBuffer
  readonly state: 'loading' | 'live' | 'ended' | 'broken'
  readonly hasEarlier?: boolean
  readonly gaps?: LogGaps
  /** why the stream is broken */
  readonly problem?: string | undefined
}

const RETRY_MS = 2_000
/** Limits the rate of renders, so that a burst of lines does not cause a render for each chunk. */
const RENDER_EVERY_MS = 100

/** A node may stay away for ever, and each look asks all nodes. */
const LOOK_MS = { first: 1_000, max: 30_000 }
const PARAMETERS = { stdout: '1', stderr: '1', timestamps: '1', details: '1', kept: '1' } as const

/** @param nodes a new value makes the log look for its missing lines at once */
export function useLog({ path, isEndless, search, tail }: LogQuery, nodes: string): Log {
  const [log, setLog] = useState<Log>({ state: 'loading' })
  /** A new object reads the log anew, with room for the lines that it had. */
  const [reading, setReading] = useState({ hadLines: 0 })
  const newest = useRef(log)
  newest.current = log
  useEffect(() => {
    const stop = new AbortController()
    const show = (change: Partial<Log>): void => {
      if (!stop.signal.aborted) setLog((last) => ({ ...last, ...change }))
    }
    const query = { path, isEndless, search, tail: Math.min(LOG_LIMITS.lines, tail + reading.hadLines) }
    void follow(query, show, stop.signal)
    return () => stop.abort()
  }, [path, search, tail, reading])
  const hasGaps = missingSources(log.gaps ?? {}).length > 0
  useEffect(() => {
    if (!hasGaps) return
    const stop = new AbortController()
    const look = async (): Promise<void> => {
      for (let looks = 0; !stop.signal.aborted; looks++) {
        await sleep(clock, backoffMs(LOOK_MS, looks), stop.signal)
        const now = stop.signal.aborted ? undefined : await currentGaps(path, stop.signal)
        const { gaps = {}, buffer, state } = newest.current
        if (now && state !== 'loading' && hasClosedGap(gaps, now)) setReading({ hadLines: buffer?.longestTail ?? 0 })
      }
    }
    void look()
    return () => stop.abort()
  }, [path, hasGaps, nodes])
  return log
}

/** Asks for no lines. @returns undefined if the answer is incomplete */
async function currentGaps(path: string, signal: AbortSignal): Promise<LogGaps | undefined> {
  const reader = new LogReader()
  let gaps: LogGaps = {}
  const onStart = (start: StreamStart): void => {
    gaps = gapsOf(start)
  }
  const onData = (data: Uint8Array): void => {
    for (const { kind, text } of reader.push(data)) if (kind === 'notice') gaps = { ...gaps, ...gapsOfNotice(text) }
  }
  const request = { kind: 'get', path: `${path}?${new URLSearchParams({ ...PARAMETERS, tail: '0' })}` } as const
  const { error } = await openStream(request, onData, signal, { onStart }).ended
  return error === undefined ? gaps : undefined
}

async function follow(query: LogQuery, show: (change: Partial<Log>) => void, signal: AbortSignal): Promise<void> {
  const { path, isEndless, search, tail } = query
  let isBroken = false
  let isDue = false
  let gaps: LogGaps = {}
  const note = (more: LogGaps): void => {
    gaps = { ...gaps, ...more }
    show({ gaps })
  }
  const renderSoon = (): void => {
    if (isDue) return
    isDue = true
    clock.setTimer(RENDER_EVERY_MS, () => {
      isDue = false
      show({})
    })
  }
  /** @returns whether the stream was complete */
  const read = async (buffer: LogBuffer, range: Readonly<Record<string, string>>): Promise<boolean> => {
    const reader = new LogReader()
    let found: LogGaps = {}
    const onStart = (start: StreamStart): void => {
      found = gapsOf(start)
      if (range.follow) note(found)
    }
    const onData = (data: Uint8Array): void => {
      const lines = reader.push(data)
      for (const { kind, text } of lines) if (kind === 'notice') found = { ...found, ...gapsOfNotice(text) }
      buffer.add(lines.filter(({ kind }) => kind !== 'notice'))
      renderSoon()
    }
    const grep = search === '' ? {} : { grep: literalPattern(search), ignorecase: '1' }
    const parameters = new URLSearchParams({ ...PARAMETERS, ...grep, ...range })
    // A quiet log sends nothing, so the log counts as recovered once the stream has stayed open this long.
    const recovery = clock.setTimer(RETRY_MS, () => {
      if (isBroken) show({ state: range.follow ? 'live' : 'loading', problem: undefined })
      isBroken = false
    })
    const { error } = await openStream({ kind: 'get', path: `${path}?${parameters}` }, onData, signal, { onStart })
      .ended
    recovery.cancel()
    if (error === undefined && !(range.follow && isEndless)) {
      note(found)
      return true
    }
    isBroken = true
    show({ state: 'broken', problem: error ?? found.unread })
    await sleep(clock, RETRY_MS, signal)
    return false
  }
  show({ state: 'loading', problem: undefined })
  // The past lines are fetched with a separate request, because a followed stream does not mark where they end and new lines begin.
  let buffer = new LogBuffer()
  while (!(await read(buffer, { tail: String(tail) })) && !signal.aborted) buffer = new LogBuffer()
  show({ buffer, state: 'live', hasEarlier: buffer.longestTail >= tail })
  while (!signal.aborted)
    if (await read(buffer, { follow: '1', since: buffer.resume() })) return show({ state: 'ended' })
}
