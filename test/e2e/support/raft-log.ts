/** Reads elections from the managers' logs, because a client need not notice them, and finds the files of Raft. */
import { readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import type { LabHost } from '../../../lab/lab-host.ts'

interface LogLine {
  readonly msg: string
  readonly term?: number
  readonly [field: string]: unknown
}

/** The current ends of the hosts' logs; `linesSince` and `electionsSince` read from there on. */
export type LogMark = ReadonlyMap<string, number>

export function markLogs(hosts: readonly LabHost[]): LogMark {
  return new Map(hosts.map((host) => [host.name, readFileSync(host.paths.swarmdLog).length]))
}

export function linesSince(mark: LogMark, host: LabHost, msg: string): readonly LogLine[] {
  const text = readFileSync(host.paths.swarmdLog).subarray(mark.get(host.name)).toString()
  return text
    .split('\n')
    .filter((line) => line.startsWith('{') && line.endsWith('}'))
    .map((line) => JSON.parse(line) as LogLine)
    .filter((line) => line.msg === msg)
}

/** The terms in which a host became leader. */
export function electionsSince(mark: LogMark, hosts: readonly LabHost[]): readonly number[] {
  const terms = hosts.flatMap((host) => linesSince(mark, host, 'leading the cluster').map(({ term }) => term ?? 0))
  return [...new Set(terms)].toSorted((a, b) => a - b)
}

export function newestRaftFile(host: LabHost, ending: '.log' | '.ldb'): string {
  const directory = join(host.paths.swarmdData, 'swarm', 'raft')
  return join(
    directory,
    readdirSync(directory)
      .sort()
      .findLast((name) => name.endsWith(ending))!,
  )
}
