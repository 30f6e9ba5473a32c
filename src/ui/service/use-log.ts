// Reads the last lines of a log, follows it from there, and continues after a broken stream.

import { useEffect, useState } from 'preact/hooks'
import type { StreamStart } from '../../api/page/protocol.ts'
import { sleep } from '../../lib/time/clock.ts'
import { clock } from '../client/clock.ts'
import { openStream } from '../client/open-stream.ts'
import { LogBuffer } from '../model/log-buffer.ts'
import { LogReader } from '../model/log-reader.ts'
import { gapsOf, type LogGaps, literalPattern } from '../model/log-text.ts'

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
  /** why lines are missing */
  readonly problem?: string | undefined
}

const RETRY_MS = 2_000
/** Limits the rate of renders, so that a burst of lines does not cause a render for each chunk. */
const RENDER_EVERY_MS = 100

export function useLog({ path, isEndless, search, tail }: LogQuery): Log {
  const [log, setLog] = useState<Log>({ state: 'loading' })
  useEffect(() => {
    const stop = new AbortController()
    const show = (change: Partial<Log>): void => {
      if (!stop.signal.aborted) setLog((last) => ({ ...last, ...change }))
    }
    void follow({ path, isEndless, search, tail }, show, stop.signal)
    return () => stop.abort()
  }, [path, search, tail])
  return log
}

async function follow(query: LogQuery, show: (change: Partial<Log>) => void, signal: AbortSignal): Promise<void> {
  const { path, isEndless, search, tail } = query
  let isBroken = false
  let isDue = false
  let gaps: LogGaps = {}
  const onStart = (start: StreamStart): void => {
    gaps = { ...gaps, ...gapsOf(start, search) }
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
    const onData = (data: Uint8Array): void => {
      const lines = reader.push(data)
      for (const { kind, text } of lines)
        if (kind === 'notice') show({ problem: text.replace(/^.*? desc = (warning: )?/, '') })
      buffer.add(lines.filter(({ kind }) => kind !== 'notice'))
      renderSoon()
    }
    const grep = search === '' ? {} : { grep: literalPattern(search), ignorecase: '1' }
    const parameters = new URLSearchParams({
      stdout: '1',
      stderr: '1',
      timestamps: '1',
      details: '1',
      kept: '1',
      ...grep,
      ...range,
    })
    // A quiet log sends nothing, so the log counts as recovered once the stream has stayed open this long.
    const recovery = clock.setTimer(RETRY_MS, () => {
      if (isBroken) show({ state: range.follow ? 'live' : 'loading', problem: undefined })
      isBroken = false
    })
    const { error } = await openStream({ kind: 'get', path: `${path}?${parameters}` }, onData, signal, { onStart }).ended
    recovery.cancel()
    if (error === undefined && !(range.follow && isEndless)) return true
    isBroken = true
    show({ state: 'broken', problem: error })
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
