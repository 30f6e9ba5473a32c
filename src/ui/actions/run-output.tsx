// The output and the result of an action's command.

import type { VNode } from 'preact'
import { useLayoutEffect, useRef } from 'preact/hooks'
import { printable } from '../../lib/text/escape-units.ts'
import type { Condition } from '../model/conditions.ts'
import { Badge } from '../parts/badge.tsx'
import type { Run } from './use-run.ts'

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
          {run.output.replace(/[^\r\n\t]+/g, printable)}
        </pre>
      )}
      <p role="status" class="verdict">
        <Badge {...(success ? { word: success, tone: 'good' } : verdictOf(run))} />
        {run.end?.error ?? (!run.end && !isPlan && 'Closing this dialog ends only the wait.')}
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
