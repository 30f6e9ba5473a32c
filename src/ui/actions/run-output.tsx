// Runs an action, and shows the output and the result of its command.

import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { PageAction } from '../../api/page/actions.ts'
import type { StreamEnd } from '../../api/page/protocol.ts'
import { openSocket, openStream } from '../client/open-stream.ts'
import type { Condition } from '../model/conditions.ts'
import { outputText } from '../model/texts.ts'
import { Badge } from '../parts/badge.tsx'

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
  // The socket is opened ahead, so that the click itself sends the request. A tab that closes right after it could not finish a handshake.
  const spare = useRef<WebSocket | undefined>(undefined)
  useLayoutEffect(() => {
    spare.current = openSocket()
    return () => {
      spare.current?.close()
      current.current?.abort()
    }
  }, [])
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
    const socket = spare.current && spare.current.readyState <= WebSocket.OPEN ? spare.current : undefined
    spare.current = openSocket()
    void openStream({ kind: 'act', act: action }, onData, signal, { socket }).ended.then((end) => {
      if (!signal.aborted) setRun({ action, output, end })
    })
  }
  return [run, start]
}

/** @param success replaces the result text that is derived from the exit code */
export function RunOutput({ run, success }: { readonly run: Run; readonly success?: string | undefined }): VNode {
  const element = useRef<HTMLPreElement>(null)
  const isPlan = run.action.kind === 'plan'
  useLayoutEffect(() => {
    if (!isPlan) element.current?.scrollTo(0, element.current.scrollHeight)
  }, [run.output, isPlan])
  return (
    <>
      {run.output && (
        // biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard can scroll only what takes the focus
        <pre ref={element} class="output" tabIndex={0}>
          {outputText(run.output)}
        </pre>
      )}
      <p role="status" class="verdict">
        <Badge {...(success ? { word: success, tone: 'good' } : verdictOf(run))} />
        {run.end?.error ?? (!run.end && !isPlan && 'It goes on if you close this dialog.')}
      </p>
    </>
  )
}

function verdictOf({ end }: Run): Condition {
  if (!end) return { word: 'Running', tone: 'busy' }
  if (end.error !== undefined) return { word: 'Failed', tone: 'critical' }
  return end.exitCode === 0
    ? { word: 'Done', tone: 'good' }
    : { word: `Failed with exit code ${end.exitCode}`, tone: 'critical' }
}
