// A service's tasks, slot by slot. The tasks that have ended are collapsed below the task that replaced them.

import type { ComponentChildren, VNode } from 'preact'
import { useState } from 'preact/hooks'
import { unsaidWait } from '../../api/convergence/waiting-text.ts'
import type { OverviewService } from '../../api/observe/overview.ts'
import { withCause } from '../../api/observe/task-cause.ts'
import { waitLine } from '../../api/observe/task-wait.ts'
import type { TaskJson } from '../../api/responses/docker-json.ts'
import { specsEqual } from '../../api/specs/spec-equality.ts'
import { countText } from '../../lib/text/count-text.ts'
import { TerminalButton } from '../actions/action-button.tsx'
import { clock } from '../client/clock.ts'
import { useCluster } from '../client/use-cluster.ts'
import { conditionOf, nodeName, type Slot } from '../model/slots.ts'
import { isOnLostNode, shortName } from '../model/snapshot.ts'
import { imageText, readable, shortId } from '../model/texts.ts'
import { Ago } from '../parts/ago.tsx'
import { Badge } from '../parts/badge.tsx'
import { Table, useShowMore } from '../parts/table.tsx'

interface TaskTableProps {
  readonly service: OverviewService
  readonly slots: readonly Slot[]
}

interface SlotRowsProps {
  readonly service: OverviewService
  readonly slot: Slot
}

interface TaskRowProps {
  readonly task: TaskJson
  readonly name: string
  readonly isEarlier: boolean
  /** remarks about the task; empty strings are not shown */
  readonly remarks: readonly string[]
  readonly children?: ComponentChildren
}

export function TaskTable({ service, slots }: TaskTableProps): VNode {
  const [most, more] = useShowMore(slots.length, 10, 'task')
  return (
    <div class="task-table">
      {slots.length === 0 ? (
        <p class="empty">The service has no tasks.</p>
      ) : (
        <Table label="tasks" columns={['Task', 'State', 'Node', 'Since', 'Image', 'Details']}>
          {slots.slice(0, most).map((slot) => (
            <SlotRows key={slot.name} service={service} slot={slot} />
          ))}
        </Table>
      )}
      {more}
    </div>
  )
}

function SlotRows({ service, slot }: SlotRowsProps): VNode {
  const { snapshot } = useCluster()
  const [isOpen, setOpen] = useState(false)
  const name = `${shortName(service.Name, service.Stack)}.${slot.name}`
  const fullName = `${service.Name}.${slot.name}`
  // During an update with the order start-first, two tasks of the slot run.
  const current = slot.tasks.filter(
    ({ ID, Status }, index) => index === 0 || (Status.State === 'running' && snapshot.tasks.has(ID)),
  )
  const earlier = slot.tasks.filter((task) => !current.includes(task))
  return (
    <>
      {current.map((task, index) => (
        <TaskRow
          key={task.ID}
          task={task}
          name={name}
          isEarlier={false}
          remarks={[remarkOf(task), index === 0 && !isOpen ? lastFailure(task, earlier[0]) : '']}
        >
          {index === 0 && earlier.length > 0 && (
            <button
              type="button"
              class="small"
              aria-label={`${countText(earlier.length, 'earlier task')} of ${fullName}`}
              aria-expanded={isOpen}
              onClick={() => setOpen(!isOpen)}
            >
              {earlier.length} earlier
            </button>
          )}
          {task.Status.State === 'running' && !isOnLostNode(snapshot, task.NodeID) && (
            <TerminalButton target={{ taskId: task.ID, nodeId: task.NodeID ?? '', name: fullName }} />
          )}
        </TaskRow>
      ))}
      {isOpen &&
        earlier.map((task) => <TaskRow key={task.ID} task={task} name={name} isEarlier remarks={[remarkOf(task)]} />)}
    </>
  )
}

function TaskRow({ task, name, isEarlier, remarks, children }: TaskRowProps): VNode {
  const { snapshot } = useCluster()
  const image = task.Spec?.ContainerSpec?.Image ?? ''
  return (
    <tr class={isEarlier ? 'earlier' : undefined}>
      <th scope="row">
        <span class={isEarlier ? 'unseen' : undefined}>{name}</span> <code class="muted">{shortId(task.ID)}</code>
      </th>
      <td>
        <Badge {...conditionOf(task, snapshot)} />
      </td>
      <td>{nodeName(snapshot, task) || '–'}</td>
      <td>
        {task.Status.State === 'running' && isOnLostNode(snapshot, task.NodeID) ? (
          '–'
        ) : (
          <Ago time={task.Status.Timestamp ?? ''} />
        )}
      </td>
      <td class="mono long" title={image}>
        {imageText(image)}
      </td>
      <td class="details">
        <div class="spread">
          <div>
            {remarks.filter(Boolean).map((remark) => (
              <p key={remark} class="remark">
                {remark}
              </p>
            ))}
          </div>
          <span class="buttons">{children}</span>
        </div>
      </td>
    </tr>
  )
}

/** Shows the previous task's failure only if that task had the same spec. */
function lastFailure(task: TaskJson, before: TaskJson | undefined): string {
  const remark = before && specsEqual(before.Spec, task.Spec) ? errorOf(before) : ''
  return remark && `last failure: ${remark}`
}

/** The task's wait or its error, as `service ps` shows them. */
function remarkOf(task: TaskJson): string {
  const wait = unsaidWait(task)
  return wait ? waitLine(wait, clock.wallMs()) : errorOf(task)
}

function errorOf({ Status: { Err = '', Cause } }: TaskJson): string {
  return readable(withCause(Err, Cause, 'with-output'), clock.wallMs())
}
