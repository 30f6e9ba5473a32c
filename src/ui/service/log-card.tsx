// The merged log of a service's tasks, with its search.

import type { VNode } from 'preact'
import { useMemo, useState } from 'preact/hooks'
import { LIMITS } from '../../api/limits.ts'
import type { OverviewService } from '../../api/observe/overview.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { useCluster } from '../client/use-cluster.ts'
import { apiPath } from '../client/use-json.ts'
import type { Condition } from '../model/conditions.ts'
import { LOG_LIMITS } from '../model/log-buffer.ts'
import type { LogLine } from '../model/log-reader.ts'
import { literalPattern } from '../model/log-text.ts'
import { keptSlotName, type Slot } from '../model/slots.ts'
import { shortName } from '../model/snapshot.ts'
import { shortId } from '../model/texts.ts'
import { Badge } from '../parts/badge.tsx'
import { Card } from '../parts/card.tsx'
import { Command } from '../parts/command.tsx'
import { Icon } from '../parts/icon.tsx'
import { Warning } from '../parts/warning.tsx'
import { LogLines } from './log-lines.tsx'
import { type Log, useLog } from './use-log.ts'

interface LogCardProps {
  readonly service: OverviewService
  readonly slots: readonly Slot[]
}

interface LogBodyProps {
  readonly service: OverviewService
  /** the task whose log is shown; empty for all tasks */
  readonly taskId: string
  readonly search: string
  readonly names: ReadonlyMap<string, string>
}

const FIRST_TAIL = 200

const CONDITIONS: Readonly<Record<Log['state'], Condition>> = {
  loading: { word: 'loading', tone: 'busy' },
  live: { word: 'live', tone: 'good' },
  ended: { word: 'ended', tone: 'idle' },
  broken: { word: 'reconnecting', tone: 'warning' },
}

export function LogCard({ service, slots }: LogCardProps): VNode {
  const [typed, setTyped] = useState('')
  const [search, setSearch] = useState('')
  const [taskId, setTaskId] = useState('')
  // The display name of each task, by id. Entries are never removed, because a task's lines stay after it has left the task history.
  const names = useMemo(() => new Map<string, string>(), [])
  const tasks = slots.flatMap(({ name, tasks: all }) => all.map((task) => ({ ...task, slot: name })))
  for (const { ID, slot } of tasks) names.set(ID, `${shortName(service.Name, service.Stack)}.${slot}`)
  const choices = new Set(
    [taskId, ...tasks.map(({ ID, Status }) => (Status.ContainerStatus ? ID : ''))].filter(Boolean),
  )
  const submit = (event: Event): void => {
    event.preventDefault()
    setSearch(typed)
  }
  const type = (text: string): void => {
    setTyped(text)
    if (text === '') setSearch('')
  }
  const tools = (
    <form class="log-search" onSubmit={submit}>
      <select aria-label="Task" value={taskId} onChange={({ currentTarget }) => setTaskId(currentTarget.value)}>
        <option value="">All tasks</option>
        {[...names]
          .filter(([id]) => choices.has(id))
          .map(([id, name]) => (
            <option key={id} value={id}>
              {name} {shortId(id)}
            </option>
          ))}
      </select>
      <input
        type="search"
        aria-label="Search the log"
        placeholder="Search"
        autocapitalize="off"
        maxLength={LIMITS.grepCharacters / 2}
        value={typed}
        onInput={({ currentTarget }) => type(currentTarget.value)}
      />
      <button type="submit" aria-label="Search">
        <Icon name="search" />
      </button>
    </form>
  )
  return (
    <Card title="Log" tools={tools}>
      <LogBody key={`${taskId} ${search}`} service={service} taskId={taskId} search={search} names={names} />
    </Card>
  )
}

function LogBody({ service, taskId, search, names }: LogBodyProps): VNode {
  const { snapshot, isLive } = useCluster()
  const [tail, setTail] = useState(FIRST_TAIL)
  const path = taskId ? apiPath`/tasks/${taskId}/logs` : apiPath`/services/${service.ID}/logs`
  const nodes = [...snapshot.nodes.values()].map(({ State }) => State).join()
  const { buffer, state, hasEarlier, problem, gaps } = useLog({ path, isEndless: taskId === '', search, tail }, nodes)
  const { lines = [], dropped = 0 } = buffer ?? {}
  const loadEarlier = (): void => {
    if (state !== 'loading') setTail(Math.min(LOG_LIMITS.lines, 10 * Math.max(tail, buffer?.longestTail ?? 0)))
  }
  const taskNameOf = ({ taskId: id, kept }: LogLine): string =>
    names.get(id) ?? (kept ? `${shortName(service.Name, service.Stack)}.${keptSlotName(kept, snapshot)}` : '')
  const grep = search === '' ? [] : ['--grep', literalPattern(search), '--ignore-case']
  const command = ['swarmctl', 'service', 'logs', '-ft', '-n', String(tail), ...grep, taskId || service.Name]
  const noLines = search === '' ? 'The log is empty.' : 'No line has this text.'
  return (
    <>
      {problem && <Warning>{problem}</Warning>}
      {gaps?.unread && <Warning>{gaps.unread}</Warning>}
      {gaps?.missing && <Warning>The lines of earlier tasks may be missing from {gaps.missing}.</Warning>}
      <LogLines buffer={buffer} taskNameOf={taskNameOf} search={search} emptyText={buffer ? noLines : 'Loading…'} />
      <div class="log-foot">
        <div class="tools">
          <span role="status">
            {/* A frozen manager does not end a log's stream, so the stream counts as broken while the snapshot is not live. */}
            <Badge {...CONDITIONS[state === 'live' && !isLive ? 'broken' : state]} />
          </span>
          <span class="muted">
            {dropped > 0 && 'the newest '}
            {lines.length.toLocaleString('en')} {search && 'matching '}
            {lines.length === 1 ? 'line' : 'lines'}
          </span>
          {hasEarlier && dropped === 0 && tail < LOG_LIMITS.lines && (
            <button type="button" class="small" aria-disabled={state === 'loading'} onClick={loadEarlier}>
              Load earlier lines
            </button>
          )}
        </div>
        <Command line={shellText(command)} />
      </div>
    </>
  )
}
