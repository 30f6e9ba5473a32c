// What all areas of the list of problems share: their input, and the rules for the texts of a problem.

import type { Node, Service } from '../../api/objects.ts'
import type { ProblemJson, ProblemObject } from '../../api/observe/problems.ts'
import { STACK_LABEL } from '../../api/stack-plan.ts'
import { withoutValues } from '../people/shown-texts.ts'

/** What the list needs besides the store. */
export interface ProblemFacts {
  /** wall time */
  readonly nowMs: number
  /** false: this manager reaches no leader, so its store may be outdated */
  readonly hasLeader: boolean
  /** Whether this manager reaches another one. A follower knows this only of the leader. */
  readonly reachability: (nodeId: string) => 'reachable' | 'unreachable' | 'unknown'
}

/** A problem without the fields that follow from its object. */
export type Finding = Omit<ProblemJson, 'Key' | 'Object' | 'Stack'>

const MAX_CAUSE_LENGTH = 400

/** A service has at most one problem, so the key stays when one kind turns into another. */
export function ofService(service: Service, finding: Finding): ProblemJson {
  const { Name = '', Labels } = service.spec
  return {
    Key: serviceKey(Name),
    Object: { Type: 'service', ID: service.id, Name },
    Stack: Labels?.[STACK_LABEL] ?? '',
    ...finding,
    // Everybody who reads the list gets what a viewer may read.
    Cause: withoutValues(finding.Cause, service.spec, { role: 'viewer' }),
  }
}

export function serviceKey(name: string): string {
  return `service/${name}`
}

/** @param part tells the problems of one node apart */
export function ofNode(node: Node, part: string, finding: Finding): ProblemJson {
  const object: ProblemObject = { Type: 'node', ID: node.id, Name: node.description.Hostname || node.id }
  return { Key: `node/${node.id}/${part}`, Object: object, Stack: '', ...finding }
}

/** A command of swarmctl, quoted for a shell. */
export function command(...words: readonly string[]): string {
  const quoted = words.map((word) => (/^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`))
  return ['swarmctl', ...quoted].join(' ')
}

/** Errors of engines and registries may have many lines. */
export function oneLine(text: string): string {
  const line = text.replace(/\s+/g, ' ').trim()
  return line.length > MAX_CAUSE_LENGTH ? `${[...line].slice(0, MAX_CAUSE_LENGTH - 1).join('')}…` : line
}

export function counted(count: number, noun: string): string {
  return `${count} ${noun}${count === 1 ? '' : 's'}`
}
