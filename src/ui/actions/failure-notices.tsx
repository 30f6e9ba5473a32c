// Tells of the actions that have failed after their dialog was closed, in every view and every tab, until the user dismisses them.

import type { VNode } from 'preact'
import { useLayoutEffect, useRef, useState } from 'preact/hooks'
import type { UnseenFailure } from '../../api/page/protocol.ts'
import { openStream } from '../client/open-stream.ts'
import { usePolled } from '../client/use-json.ts'
import { outputText } from '../model/texts.ts'
import { Ago } from '../parts/ago.tsx'
import { Icon } from '../parts/icon.tsx'
import { actionTexts } from './action-texts.ts'

const EVERY_MS = 1_000

export function FailureNotices(): VNode | null {
  const [dismissed, setDismissed] = useState<readonly number[]>([])
  const { value = [] } = usePolled<readonly UnseenFailure[]>('failures', EVERY_MS)
  const failures = value.filter(({ id }) => !dismissed.includes(id))
  if (failures.length === 0) return null
  const dismiss = (id: number): void => {
    setDismissed([...dismissed, id])
    openStream({ kind: 'dismiss', id }, () => {}, new AbortController().signal)
  }
  return (
    <section class="failures" aria-label="Failed actions">
      {failures.toReversed().map((failure) => (
        <Notice key={failure.id} failure={failure} onDismiss={() => dismiss(failure.id)} />
      ))}
    </section>
  )
}

function Notice({ failure, onDismiss }: { readonly failure: UnseenFailure; readonly onDismiss: () => void }): VNode {
  const { action, endedAt, isInterrupted, output } = failure
  const element = useRef<HTMLPreElement>(null)
  useLayoutEffect(() => element.current?.scrollTo(0, element.current.scrollHeight), [])
  const { verb, object } = 'file' in action ? { verb: 'Deploy', object: action.stack } : actionTexts(action)
  const tone = isInterrupted ? 'warning' : 'critical'
  return (
    <div class={`notice ${tone}`}>
      <Icon name={tone} />
      <div>
        <div class="spread">
          <span>
            <strong role="alert">
              {verb} {object}: {isInterrupted ? 'result unknown' : 'failed'}
            </strong>{' '}
            <Ago time={endedAt} />
          </span>
          <button type="button" class="small" onClick={onDismiss}>
            Dismiss
          </button>
        </div>
        {isInterrupted && <p>The page has stopped waiting for it, to make room for a newer action.</p>}
        {output && (
          // biome-ignore lint/a11y/noNoninteractiveTabindex: a keyboard can scroll only what takes the focus
          <pre ref={element} class="output" tabIndex={0}>
            {outputText(output)}
          </pre>
        )}
      </div>
    </div>
  )
}
