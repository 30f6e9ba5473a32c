// The cases for which the manual withdraws a promise. Each limit is a predicate on the case as it was drawn, so nothing that the cluster
// does can earn it an exemption.

import { type Action, type Case, has, isBad, type NamedService, type Program, servicesOf, wrapped } from './case.ts'
import type { CheckName } from './checks.ts'

export interface Limit {
  /** how its entry in docs/reference/known-limits.md begins */
  readonly row: string
  readonly exempts: readonly CheckName[]
  /** @param actions those of the case, without the ones for another service */
  readonly applies: (service: NamedService, actions: readonly Action[], nodes: number) => boolean
}

export const LIMITS: readonly Limit[] = [
  {
    row: 'A new replica whose node falls silent',
    exempts: ['folder-stays'],
    applies: (service, actions) =>
      has(service, 'bind') && actions.some(({ kind }, at) => kind === 'scale' && faultSeconds(actions.slice(at)) > 0),
  },
  {
    row: 'After a cut, a service with several replicas',
    exempts: ['memory-stays'],
    applies: (service, actions) =>
      has(service, 'memory') && faultSeconds(actions) > 0 && (service.shape.replicas !== 1 || hasAny(actions, 'scale')),
  },
  {
    row: "A job's task on a node that is down",
    exempts: ['job-runs-once'],
    applies: ({ shape }, actions) =>
      shape.program === 'job' && faultSeconds(actions) >= (hasAny(actions, 'drain', 'unlabel') ? 1 : 60),
  },
  {
    row: 'Without a health check, only a replica that listens',
    exempts: ['success-is-true', 'clients-are-served', 'traffic-waits', 'stops-take-turns', 'bad-version-takes-few'],
    applies: (service, actions) => {
      const programs = programsOf(service, actions)
      const startsLate = programs.some((one) => one === 'slow' || one === 'late' || one === 'migrating')
      const mayLoseSlots =
        (service.shape.replicas === 'global' || programs.includes('late')) && mayLackNode(service, actions, 1)
      const mayLackModel =
        mayLoseSlots || programs[0] === 'broken' || programs.length > 2 || hasAny(actions, 'rollback', 'scale')
      return !has(service, 'health check') && (programs.includes('migrating') || (startsLate && mayLackModel))
    },
  },
  {
    row: 'A scale down pauses an update',
    exempts: ['failure-is-true'],
    applies: (service, actions) =>
      !has(service, 'health check', 'no port') &&
      hasAny(actions, 'scale') &&
      programsOf(service, actions).some((one) => one === 'late' || one === 'migrating'),
  },
  {
    row: 'A volume moves only to a node that can pull',
    exempts: ['drain-ends', 'replica-returns', 'replicas-spread'],
    applies: (service, actions) =>
      has(service, 'volume') && hasAny(actions, 'drain') && programsOf(service, actions).includes('missing'),
  },
  {
    row: 'A replica that fits on no other node',
    exempts: ['stops-take-turns'],
    // Further replicas of a bad version take the other nodes, and serve nobody.
    applies: (service, actions) =>
      has(service, 'host port', 'reservation') &&
      hasAny(actions, 'drain', 'unlabel') &&
      hasAny(actions, 'scale') &&
      programsOf(service, actions).some(isBad),
  },
  {
    row: 'Replicas that wait for a node or for their pod',
    exempts: ['bad-version-takes-few'],
    applies: (service, actions, nodes) =>
      programsOf(service, actions).slice(1).some(isBad) &&
      (service.owner !== undefined || mayLackNode(service, actions, nodes)),
  },
  {
    row: 'The services of a pod take their turns separately',
    exempts: ['stops-take-turns'],
    applies: ({ owner }, actions) => owner !== undefined && hasAny(actions, 'update'),
  },
  {
    row: 'A rollback of a scale completes',
    exempts: ['success-is-true'],
    applies: (service, actions) =>
      has(service, 'restart limit') && hasAny(actions, 'scale') && hasAny(actions, 'rollback'),
  },
  {
    row: 'A global job does not run again',
    exempts: ['job-completes'],
    applies: ({ shape }, actions) =>
      shape.program === 'job' && shape.replicas === 'global' && faultSeconds(actions) > 0,
  },
  {
    row: 'Without a health check, a program that speaks only UDP',
    exempts: ['stops-take-turns', 'bad-version-takes-few'],
    // Without its database, the program is always within seconds of a start.
    applies: (service, actions, nodes) =>
      (has(service, 'database') || (!has(service, 'health check') && mayAllCrash(service, actions, nodes))) &&
      programsOf(service, actions).some((one) => one !== 'good'),
  },
]

export function limitsOf(given: Case, service: NamedService): readonly Limit[] {
  const actions = given.steps
    .map(({ action }) => action)
    .filter((action) => !('service' in action) || wrapped(servicesOf(given), action.service).name === service.name)
  return LIMITS.filter(({ applies }) => applies(service, actions, given.nodes))
}

function hasAny(actions: readonly Action[], ...kinds: readonly Action['kind'][]): boolean {
  return actions.some(({ kind }) => kinds.includes(kind))
}

function faultSeconds(actions: readonly Action[]): number {
  return actions.reduce((sum, action) => sum + ('seconds' in action ? action.seconds : 0), 0)
}

function mayLackNode(service: NamedService, actions: readonly Action[], nodes: number): boolean {
  const costs: Partial<Record<Action['kind'], number>> = {
    drain: 1,
    unlabel: 1,
    cut: 1,
    'power off': 1,
    'kill swarmd': 1,
    split: nodes - 1,
    'cut leader': nodes,
  }
  const isTied = service.shape.replicas === 'global' || has(service, 'volume', 'bind', 'host port', 'reservation')
  return actions.reduce((lost, { kind }) => lost + (costs[kind] ?? 0), 0) >= (isTied ? 1 : nodes)
}

function mayAllCrash({ shape }: NamedService, actions: readonly Action[], nodes: number): boolean {
  const crashes = actions.filter(({ kind }) => kind === 'crash' || kind === 'docker stop')
  return crashes.length >= (shape.replicas === 'global' ? nodes : shape.replicas)
}

function programsOf({ shape }: NamedService, actions: readonly Action[]): readonly Program[] {
  return [shape.program, ...actions.flatMap((action) => (action.kind === 'update' ? action.program : []))]
}
