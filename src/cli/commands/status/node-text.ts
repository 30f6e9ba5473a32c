// What `swarmctl status` shows on a node without a leader: the node's own tasks.

import type { NodeStatusJson, NodeTaskJson } from '../../../api/observe/own-restarts.ts'
import { CLUSTER } from '../../../api/settings/cluster.ts'
import { compareNatural } from '../../../lib/go-text/natural-order.ts'
import { humanDuration } from '../../../lib/go-text/units.ts'
import { printable } from '../../../lib/text/escape-units.ts'
import { parseTime } from '../../../lib/time/clock.ts'
import { alignColumns, capitalize, LISTING } from '../../output/table.ts'

const HEADERS = ['TASK', 'STATE', 'RESTARTS', 'LAST ERROR']

/** Empty if the node has a leader. */
export function nodeText({ NoLeaderSince, Resumes, Tasks }: NodeStatusJson, nowMs: number): string {
  if (NoLeaderSince === undefined) return ''
  const age = (time: string): string => humanDuration(Math.max(nowMs - parseTime(time), 0)).toLowerCase()
  const head = `This node has had no leader since ${printable(NoLeaderSince.replace(/\.\d+Z$/, 'Z'))} (${age(NoLeaderSince)}).`
  if (Tasks.length === 0) return `${head} It has no tasks.\n`
  const rows = Tasks.toSorted((a, b) => compareNatural(a.Name, b.Name)).map((task) => [
    task.Name,
    `${capitalize(task.State)} ${age(task.Since)} ago`,
    String(task.Restarts),
    errorText(task, age),
  ])
  const lines = [HEADERS, ...rows].map((cells) => cells.map((cell) => printable(cell.replace(/\s+/g, ' '))).join('\t'))
  return `${head} It restarts crashed replicas by itself.${resumeText(Resumes === true)}\n\n${alignColumns(lines.join('\n'), LISTING).replace(/ +$/gm, '')}\n`
}

function resumeText(resumes: boolean): string {
  return resumes
    ? '\nAfter a reboot or a restart of its engine, it resumes the tasks that it was running.'
    : `\nAfter a reboot or a restart of its engine, it starts no task, because the cluster lacks the label ${CLUSTER.resume.label}=true.`
}

function errorText({ Error: error, NotRestarted, ResumedAt }: NodeTaskJson, age: (time: string) => string): string {
  const own = NotRestarted ? `not restarted: ${NotRestarted}` : ResumedAt && `resumed ${age(ResumedAt)} ago`
  return [error, own].filter(Boolean).join('; ')
}
