// Runs an action, and collects the output of its command.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { PageAction } from '../../api/page/actions.ts'
import type { StreamEnd } from '../../api/page/protocol.ts'
import { openStream } from '../client/open-stream.ts'

export interface Run {
  readonly action: PageAction
  readonly output: string
  /** how the command has ended; undefined while it runs */
  readonly end?: StreamEnd
}

/** The output is limited, because a job may print endlessly. */
const OUTPUT_CHARACTERS_MAX = 200_000

/** @returns the last run, and a function that starts the next one or, without an action, forgets the last */
export function useRun(): readonly [Run | undefined, (action?: PageAction) => void] {
  const [run, setRun] = useState<Run>()
  const current = useRef<AbortController | undefined>(undefined)
  useEffect(() => () => current.current?.abort(), [])
  const start = (action?: PageAction): void => {
    current.current?.abort()
    setRun(action && { action, output: '' })
    if (!action) return
    current.current = new AbortController()
    const { signal } = current.current
    const decoder = new TextDecoder()
    let output = ''
    const onData = (data: Uint8Array): void => {
      output = (output + decoder.decode(data, { stream: true })).slice(-OUTPUT_CHARACTERS_MAX)
      setRun({ action, output })
    }
    void openStream({ kind: 'act', act: action }, onData, signal).ended.then((end) => {
      if (!signal.aborted) setRun({ action, output, end })
    })
  }
  return [run, start]
}
