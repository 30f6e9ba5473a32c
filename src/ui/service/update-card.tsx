// The running or the last update of a service, slot by slot.

import type { VNode } from 'preact'
import { useState } from 'preact/hooks'
import type { OverviewService } from '../../api/observe/overview.ts'
import type { ServiceJson } from '../../api/responses/docker-json.ts'
import type { UpdateState } from '../../api/spec.ts'
import { diffSpecs } from '../../api/specs/spec-diff.ts'
import { countText } from '../../lib/text/count-text.ts'
import { clock } from '../client/clock.ts'
import { useCluster } from '../client/use-cluster.ts'
import type { Condition } from '../model/conditions.ts'
import { type Slot, type UpdateStep, updateSteps } from '../model/slots.ts'
import { shortName } from '../model/snapshot.ts'
import { imageText, readable, shortId } from '../model/texts.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { Card } from '../parts/card.tsx'
import { FieldChanges } from '../parts/field-changes.tsx'
import { useShowMore } from '../parts/table.tsx'

interface UpdateCardProps {
  readonly service: OverviewService
  readonly details: ServiceJson
  readonly slots: readonly Slot[]
}

const CONDITIONS: Readonly<Record<UpdateState, Condition>> = {
  updating: { word: 'updating', tone: 'busy' },
  paused: { word: 'paused', tone: 'critical' },
  completed: { word: 'completed', tone: 'good' },
  rollback_started: { word: 'rolling back', tone: 'busy' },
  rollback_paused: { word: 'rollback paused', tone: 'critical' },
  rollback_completed: { word: 'rolled back', tone: 'warning' },
}

export function UpdateCard({ service, details, slots }: UpdateCardProps): VNode | null {
  const { UpdateStatus: update = {}, Spec, PreviousSpec } = details
  const { State, StartedAt = '', CompletedAt, Message = '' } = update
  const steps = updateSteps(slots, update, useCluster().snapshot)
  const [most, more] = useShowMore(steps.length, 12, 'step')
  const [isOpened, setOpened] = useState(false)
  if (!State) return null
  const isOver = State.endsWith('completed')
  const done = steps.filter(({ condition }) => condition.tone === 'good').length
  const tools = (
    <>
      <span class="muted">
        {isOver ? 'ended' : 'began'} <Ago time={(isOver && CompletedAt) || StartedAt} />
      </span>
      <Badge {...CONDITIONS[State]} />
      {isOver && (
        <button type="button" class="small" aria-expanded={isOpened} onClick={() => setOpened(!isOpened)}>
          {isOpened ? 'Hide the steps' : 'Show the steps'}
        </button>
      )}
    </>
  )
  return (
    <Card title={isOver ? 'Last update' : 'Update'} tools={tools}>
      {(!isOver || isOpened) && (
        <div class="card-body">
          <div class="spread">
            <p class="sentence">{readable(Message, clock.wallMs())}</p>
            <p class="muted whole">
              {done} of {countText(steps.length, 'task')} replaced
            </p>
          </div>
          {PreviousSpec && <FieldChanges fields={diffSpecs(PreviousSpec, Spec)} />}
          <ol class="steps" aria-label="Steps">
            {steps.slice(0, most).map((step) => (
              <Step key={step.slot} service={service} step={step} />
            ))}
          </ol>
          {more}
        </div>
      )}
    </Card>
  )
}

function Step({ service, step }: { readonly service: OverviewService; readonly step: UpdateStep }): VNode {
  const { slot, from, to, condition } = step
  const before = from && imageOf(from.Spec?.ContainerSpec?.Image)
  const after = imageOf(to?.Spec?.ContainerSpec?.Image ?? service.Image)
  // If the image has not changed, the tasks' ids are shown instead.
  const texts = from && before === after ? [shortId(from.ID), to ? shortId(to.ID) : 'a new task'] : [before, after]
  return (
    <li class={condition.tone}>
      <p class="spread">
        <strong class="name">
          {shortName(service.Name, service.Stack)}.{slot}
        </strong>
        <Badge {...condition} />
      </p>
      <p class="mono muted">{texts.filter(Boolean).join(' → ')}</p>
    </li>
  )
}

function imageOf(image = ''): string {
  return imageText(image).replace(/^.*\//, '')
}
