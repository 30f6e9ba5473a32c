// `swarmctl stack allow` and `disallow`. Neither changes a service: the rules apply only to a deployer's later requests.

import { LEVELS, requireLevel } from '../../../api/feature-levels.ts'
import type { Volume } from '../../../api/objects.ts'
import { type ChangedExceptionsJson, stackJson } from '../../../api/rbac/exceptions-json.ts'
import type { Exceptions } from '../../../api/rbac/records.ts'
import { stacksProblem } from '../../../api/rbac/user-json.ts'
import { refusal } from '../../../api/validation/refusal.ts'
import { CodedError } from '../../../lib/errors.ts'
import { routeTable } from '../../http/route-table.ts'
import {
  canReplaceFolder,
  EXCEPTION_KINDS,
  mapExceptions,
  mayBeAllowed,
  portsOverlap,
  READ_ONLY_SUFFIX,
  spelledExceptions,
} from '../../rbac/exceptions.ts'
import { writerViolation } from '../../rbac/rules/mount-rules.ts'
import { serviceViolations } from '../../rbac/rules/service-rules.ts'
import { stackIn } from '../../rbac/rules/stack-names.ts'
import { isLocking, type Scope, scopeOf, violationKey } from '../../rbac/rules/violation.ts'
import { givingMounts } from '../../rbac/rules/volume-owner.ts'
import { proposeCurrent } from '../../store/propose-current.ts'
import { storingStack } from '../../store/stack-record.ts'
import { type Change, type StoreView, type Transaction, updateTo } from '../../store/types.ts'
import { composeFolders } from '../../tasks/compose-folders.ts'
import type { ControlContext } from '../context.ts'

const MAX_WARNINGS = 20

/** Adds exceptions to a stack, which need not exist yet. @throws {CodedError} INVALID_PARAMETER, FAILED_PRECONDITION */
export async function allow(context: ControlContext, stack: string, given: Exceptions): Promise<ChangedExceptionsJson> {
  const added = requested(context.view, stack, given)
  await proposeCurrent(context, (view) => {
    const { exceptions } = scopeOf(view, stack)
    const all = mapExceptions((kind) => [...new Set([...exceptions[kind], ...added[kind]])])
    const next = spelledExceptions(all, all.folders)
    const ingress = added.networks.find((name) => view.byName('network', name)?.spec.Ingress)
    if (ingress) throw refusal(`invalid network "${ingress}": services join the ingress network by publishing a port`)
    requireNoNesting(view, stack, next.folders, added.folders)
    return stored(context, stack, next)
  })
  const { view } = context
  const Warnings = exceptionWarnings(view, stack, added).slice(0, MAX_WARNINGS)
  return { ...stackJson(stack, scopeOf(view, stack).exceptions), Warnings }
}

/**
 * Revokes exceptions, and warns about each service that still uses one. It also takes back a volume that an admin has deployed.
 * @throws {CodedError} INVALID_PARAMETER, NO_SUCH_OBJECT, CONFLICT
 */
export async function disallow(
  context: ControlContext,
  stack: string,
  given: Exceptions,
): Promise<ChangedExceptionsJson> {
  const removed = requested(context.view, stack, given)
  const before = scopeOf(context.view, stack)
  await proposeCurrent(context, (view) => {
    const { exceptions } = scopeOf(view, stack)
    const owned = removed.volumes.flatMap((name) => view.volumesNamed(name)).filter(({ owner }) => owner === stack)
    const held = { ...exceptions, volumes: [...exceptions.volumes, ...owned.map(({ spec }) => spec.Name)] }
    // Refuse unknown exceptions: if a typo were silently ignored, the stack would keep its permission.
    for (const kind of EXCEPTION_KINDS) {
      const unknown = removed[kind].find((one) => !held[kind].includes(one))
      if (unknown === undefined) continue
      const known = exceptions[kind].join(', ') || 'none'
      throw new CodedError('NO_SUCH_OBJECT', `stack ${stack} has no exception for ${unknown}; its ${kind}: ${known}`)
    }
    const next = mapExceptions((kind) => exceptions[kind].filter((one) => !removed[kind].includes(one)))
    return [...stored(context, stack, next), ...owned.map((volume) => takenBack(view, stack, volume))]
  })
  const after = scopeOf(context.view, stack)
  const ofPrefix = removed.volumes
    .filter((name) => !writerViolation(name, after))
    .map((name) => `the deployers of ${stack} may still mount ${name}, because its name begins with ${stack}_`)
  const Warnings = [...ofPrefix, ...remainingUses(before, after)].slice(0, MAX_WARNINGS)
  return { ...stackJson(stack, after.exceptions), Warnings }
}

/** @throws {CodedError} CONFLICT while a service would give the volume to the stack again */
function takenBack(view: StoreView, stack: string, volume: Volume): Change {
  const giver = givingMounts(view, volume).find(({ spec }) => stackIn(spec) === stack)
  if (!giver) return updateTo({ ...volume, owner: undefined })
  throw new CodedError(
    'CONFLICT',
    `volume ${volume.spec.Name} belongs to stack ${stack} while service ${giver.spec.Name} mounts it as an admin has deployed it: first deploy the volume as an external one, or remove the mount`,
  )
}

function requested(view: StoreView, stack: string, given: Exceptions): Exceptions {
  const problem = stacksProblem([stack])
  if (problem) throw refusal(problem)
  if (EXCEPTION_KINDS.every((kind) => !given[kind]?.length))
    throw refusal('name a network, host, port, folder, volume, secret or config')
  if (given.volumes?.length) requireLevel(view.cluster(), LEVELS.volumeExceptions, 'an exception for a volume')
  const own = composeFolders(view, stack)
    .filter(mayBeAllowed)
    .flatMap(({ Path }) => [Path, `${Path}${READ_ONLY_SUFFIX}`])
  return spelledExceptions(given, [...own, ...scopeOf(view, stack).exceptions.folders])
}

function requireNoNesting(view: StoreView, stack: string, own: readonly string[], added: readonly string[]): void {
  const others = view.list('stack').filter(({ name }) => name !== stack)
  for (const { name, folders } of [
    { name: stack, folders: own },
    ...others.map((one) => ({ name: one.name, ...one.exceptions })),
  ]) {
    for (const folder of added) {
      const other = folders.find((one) => canReplaceFolder(one, folder) || canReplaceFolder(folder, one))
      if (other === undefined) continue
      throw refusal(
        `invalid folder "${folder}": stack ${name} has ${other}, and whoever writes to the outer folder can replace the inner one by a link to /`,
      )
    }
  }
}

function stored({ view, clock, objectId }: ControlContext, name: string, exceptions: Exceptions): Transaction {
  return storingStack(view, { ...view.byName('stack', name), name, exceptions }, objectId, clock.wallMs())
}

function remainingUses(before: Scope, after: Scope): readonly string[] {
  const services = after.view.list('service').filter(({ spec }) => stackIn(spec) === after.stack)
  return services.flatMap(({ spec }) => {
    const known = new Set(serviceViolations(spec, before).map(violationKey))
    return serviceViolations(spec, after)
      .filter((violation) => !known.has(violationKey(violation)))
      .map(
        (violation) =>
          `service ${spec.Name} still ${violation.does}, until an update removes that${isLocking(violation) ? '; deployers cannot change anything else in it' : ''}`,
      )
  })
}

// Warnings about likely mistakes in `stack allow`. They are not errors, because an admin may be preparing a stack or a move.

function exceptionWarnings(view: StoreView, stack: string, added: Exceptions): readonly string[] {
  const isKnown =
    view.list('service').some(({ spec }) => stackIn(spec) === stack) ||
    view.list('user').some(({ rights }) => rights.stacks?.includes(stack))
  const missing = (['network', 'secret', 'config'] as const).flatMap((kind) =>
    added[`${kind}s`]
      .filter((name) => view.byName(kind, name)?.spec.Name !== name)
      .map((name) => `there is no ${kind} ${name} yet`),
  )
  const shared = holders(view, stack).flatMap(({ who, ports, hosts }) => [
    ...added.ports.filter((port) => ports.some((one) => portsOverlap(one, port))).map((port) => `${who} port ${port}`),
    ...added.hosts.filter((host) => hosts.some((one) => hostsOverlap(one, host))).map((host) => `${who} host ${host}`),
  ])
  return [
    ...(isKnown ? [] : [`stack ${stack} has no service and no user yet`]),
    ...missing,
    ...new Set(shared),
    ...added.volumes.flatMap((name) => volumeWarnings(view, stack, name)),
  ]
}

function volumeWarnings(view: StoreView, stack: string, name: string): readonly string[] {
  const users = view.servicesMounting(name)
  if (users.length === 0 && view.volumesNamed(name).length === 0) return [`the cluster knows no volume ${name} yet`]
  return users.flatMap(({ spec }) =>
    stackIn(spec) === stack ? [] : `service ${spec.Name} already uses volume ${name}`,
  )
}

/** The other stacks and services that use, or may use, ports and hosts. */
function holders(view: StoreView, stack: string): readonly (Pick<Exceptions, 'ports' | 'hosts'> & { who: string })[] {
  const stacks = view.list('stack').filter(({ name }) => name !== stack)
  const services = view.list('service').filter(({ spec }) => stackIn(spec) !== stack)
  const routed = [...routeTable(view)].flatMap(([host, { entries }]) =>
    entries
      .filter(({ service }) => stackIn(service.spec) !== stack)
      .map(({ service }) => ({ who: `service ${service.spec.Name} already uses`, ports: [], hosts: [host] })),
  )
  return [
    ...stacks.map(({ name, exceptions }) => ({ who: `stack ${name} may also use`, ...exceptions })),
    ...services.map(({ spec, endpoint }) => ({
      who: `service ${spec.Name} already uses`,
      ports: [...(spec.EndpointSpec?.Ports ?? []), ...(endpoint?.ports ?? [])].map(
        ({ PublishedPort = 0, Protocol = 'tcp' }) => `${PublishedPort}/${Protocol}`,
      ),
      hosts: [],
    })),
    ...routed,
  ]
}

function hostsOverlap(a: string, b: string): boolean {
  return a === b || a === b.replace(/^[^.]+/, '*') || b === a.replace(/^[^.]+/, '*')
}
