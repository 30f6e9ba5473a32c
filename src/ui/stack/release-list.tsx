// A stack's releases, the newest first. Each opens to show what it has changed.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { ReleaseJson } from '../../api/releases/json.ts'
import { ActionButton } from '../actions/action-button.tsx'
import type { Condition, Tone } from '../model/conditions.ts'
import { shortName } from '../model/snapshot.ts'
import { summaryOf } from '../model/texts.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { ReleaseChanges } from '../parts/field-changes.tsx'

const TONES: Readonly<Record<ReleaseJson['State'], Tone>> = {
  running: 'busy',
  live: 'good',
  failed: 'critical',
  overtaken: 'idle',
  superseded: 'idle',
}

export function releaseCondition({ State }: ReleaseJson): Condition {
  return { word: State, tone: TONES[State] }
}

export function ReleaseList({ releases }: { readonly releases: readonly ReleaseJson[] }): VNode {
  if (releases.length === 0) return <p class="empty">The next change of this stack makes its first release.</p>
  const rows = releases.map((release, index) => (
    <Release key={release.ID} release={release} before={releases[index - 1]} isNewest={index === releases.length - 1} />
  ))
  return <ul class="releases">{rows.reverse()}</ul>
}

interface ReleaseProps {
  readonly release: ReleaseJson
  readonly before: ReleaseJson | undefined
  readonly isNewest: boolean
}

function Release({ release, before, isNewest }: ReleaseProps): VNode {
  const [isOpen, setOpen] = useState(isNewest)
  const { Stack, Number: number, State, User, CreatedAt, Reason, Steps } = release
  const open = Steps.filter((step) => step.State !== 'done' && State !== 'overtaken')
  return (
    <li>
      <details open={isOpen} onToggle={({ currentTarget }) => setOpen(currentTarget.open)}>
        <summary>
          <strong class="number">{number}</strong>
          <span class="state">
            <Badge {...releaseCondition(release)} />
          </span>
          <span class="name">{summaryOf(release)}</span>
          <span class="muted">
            {User && `${User}, `}
            <Ago time={CreatedAt} />
          </span>
        </summary>
        {isOpen && (
          <div class="release">
            {Reason && <p class="sentence">{Reason}</p>}
            {open.map((step) => (
              <p key={step.Service}>
                <strong>{shortName(step.Service, Stack)}</strong>:{' '}
                {step.Reason ?? (step.State === 'applied' ? 'its tasks are being replaced' : step.State)}
              </p>
            ))}
            <ReleaseChanges release={release} before={before} />
            {State === 'superseded' && (
              <ActionButton action={{ kind: 'roll-back-stack', stack: Stack, release: number }} />
            )}
          </div>
        )}
      </details>
    </li>
  )
}
