// Runs an act, and collects the output of its command.

import { useEffect, useRef, useState } from 'preact/hooks'
import type { Act } from '../../api/page/acts.ts'
import type { StreamEnd } from '../../api/page/protocol.ts'
import { openStream } from '../client/open-stream.ts'

export interface Run {
  readonly act: Act
  readonly output: string
  /** undefined while the command runs */
  readonly end?: StreamEnd
}

/** A job may print without end. */
const OUTPUT_CHARACTERS_MAX = 200_000

/** @returns the last run, and a function that starts the next one or, without an act, forgets the last */
export function useRun(): readonly [Run | undefined, (act?: Act) => void] {
  const [run, setRun] = useState<Run>()
  const current = useRef<AbortController | undefined>(undefined)
  useEffect(() => () => current.current?.abort(), [])
  const start = (act?: Act): void => {
    current.current?.abort()
    setRun(act && { act, output: '' })
    if (!act) return
    current.current = new AbortController()
    const { signal } = current.current
    const decoder = new TextDecoder()
    let output = ''
    const onData = (data: Uint8Array): void => {
      output = (output + decoder.decode(data, { stream: true })).slice(-OUTPUT_CHARACTERS_MAX)
      setRun({ act, output })
    }
    void openStream({ kind: 'act', act }, onData, signal).ended.then((end) => {
      if (!signal.aborted) setRun({ act, output, end })
    })
  }
  return [run, start]
}
