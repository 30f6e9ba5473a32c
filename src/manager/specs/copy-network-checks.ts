// Refuses services with which a copy of a stack (api/rbac/stack-copy.ts) would take another stack's clients, or could not be closed.

import { isNodeLocal } from '../../api/networks/node-local-network.ts'
import { specsInUse } from '../../api/object-facts.ts'
import type { StackCopy } from '../../api/rbac/stack-copy.ts'
import { externalHost } from '../../api/services/external-host.ts'
import type { ServiceSpec } from '../../api/spec.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { invalidArgument, managerRefusal } from '../../api/validation/refusal.ts'
import { printable } from '../../lib/text/escape-units.ts'
import { isShortName, namesKnownTo, namesOn } from '../rbac/rules/network-rules.ts'
import { checkInWhole } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { hasEnded } from '../tasks/slots.ts'
import { copyByLabels, copyOf } from '../tasks/stack-copies.ts'
import { type WayOutside, wayOutside } from '../tasks/way-outside.ts'

/** A host name with one of these differs between any two services. */
const OWN_TEMPLATE = /\{\{[^}]*\.(Service|Task)\.(Name|ID)\b/

/**
 * @param view may be a caller's view; the checks read the whole store
 * @param copy the stack's mark, which need not be stored yet; undefined: the stack is no copy, and everything passes
 * @param specs their networks may be given by name, and need not exist yet
 * @param plannedLocal the names of node-local networks that the deployment is about to create
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkCopyNetworks(
  view: StoreView,
  stack: string,
  copy: Pick<StackCopy, 'AllowsOutside'> | undefined,
  specs: readonly ServiceSpec[],
  plannedLocal: readonly string[] = [],
): void {
  if (!copy) return
  checkInWhole(view, (whole) => {
    for (const spec of specs) {
      const way = copy.AllowsOutside ? undefined : wayOfService(whole, spec, plannedLocal)
      if (way) throw invalidArgument(`${wayText(stack, spec, way)}. Change its key ${way.key}, or pass --allow-outside`)
      checkNames(whole, stack, spec)
    }
  })
}

/**
 * Checks one service against the stored mark of its stack.
 * @param before the spec that it replaces
 * @throws {CodedError} INVALID_ARGUMENT
 */
export function checkCopyService(view: StoreView, spec: ServiceSpec, before: ServiceSpec = spec): void {
  const stack = spec.Labels?.[STACK_LABEL]
  checkInWhole(view, (whole) => {
    // The label decides whether a task is closed, and a change of it replaces no task.
    if (stack !== before.Labels?.[STACK_LABEL] && [spec, before].some(({ Labels }) => copyByLabels(whole, Labels)))
      throw invalidArgument(`label ${STACK_LABEL}: a service cannot leave or enter a stack that is a copy`)
    checkCopyNetworks(whole, stack ?? '', copyOf(whole, stack), [spec])
  })
}

/**
 * Call this before a copy gets `AllowsOutside: false`.
 * @throws {CodedError} FAILED_PRECONDITION if one of its services, or a task of an earlier spec, could still reach the outside
 */
export function requireClosable(view: StoreView, stack: string): void {
  checkInWhole(view, (whole) => {
    for (const service of whole.servicesOfStack(stack)) {
      const tasks = whole.tasksOfService(service.id).filter((task) => !hasEnded(task))
      const way = [
        ...specsInUse(service).map((spec) => wayOfService(whole, spec)),
        ...tasks.map(({ serviceLabels, spec }) => wayOutside(whole, serviceLabels, spec)),
      ].find((one) => one !== undefined)
      if (way)
        throw managerRefusal(
          'FAILED_PRECONDITION',
          `${wayText(stack, service.spec, way)}. First deploy a change of its key ${way.key} with --allow-outside`,
        )
    }
  })
}

function wayOfService(view: StoreView, spec: ServiceSpec, plannedLocal?: readonly string[]): WayOutside | undefined {
  return externalHost(spec) ? undefined : wayOutside(view, spec.Labels, spec.TaskTemplate ?? {}, plannedLocal)
}

function wayText(stack: string, { Name = '' }: ServiceSpec, { does }: WayOutside): string {
  return `the copy ${printable(stack)} could reach the outside, because ${printable(Name)} ${does}`
}

function checkNames(view: StoreView, stack: string, spec: ServiceSpec): void {
  for (const attachment of spec.TaskTemplate?.Networks ?? []) {
    const { Target = '' } = attachment
    const network = view.get('network', Target) ?? view.byName('network', Target)
    if (!network || isNodeLocal(network)) continue
    const others = view.servicesUsingNetwork(network.id).filter((one) => one.spec.Labels?.[STACK_LABEL] !== stack)
    const taken = namesKnownTo(others, network, { view, stack })
    const name = namesOn(spec, attachment).find((one) => taken.has(one.toLowerCase()) && !OWN_TEMPLATE.test(one))
    if (name !== undefined)
      throw invalidArgument(
        `${printable(spec.Name ?? '')} of the copy ${printable(stack)} would answer to the name ${printable(name)} on the shared network ${network.spec.Name}, where that name already means something outside the copy. ${nameAdvice(name, spec)}`,
      )
  }
}

function nameAdvice(name: string, spec: ServiceSpec): string {
  if (name === spec.Name || isShortName(name, spec))
    return "Take that network out of its key networks, change the network's key name, or rename the service"
  if (name === spec.TaskTemplate?.ContainerSpec?.Hostname) return 'Change its key hostname'
  return 'Change the key that gives it this name: aliases, container_name or links'
}
