// What looks like a slip in `stack allow`. None of it is refused, because an admin may prepare a stack or a move.

import type { Exceptions } from '../../../api/people/records.ts'
import { routeTable } from '../../http/route-table.ts'
import { portsOverlap } from '../../people/exceptions.ts'
import { stackIn } from '../../people/rules/stack-names.ts'
import type { StoreView } from '../../store/types.ts'

export function exceptionWarnings(view: StoreView, stack: string, added: Exceptions): readonly string[] {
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
  return [...(isKnown ? [] : [`stack ${stack} has no service and no user yet`]), ...missing, ...new Set(shared)]
}

/** Who has ports and hosts outside the stack. */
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
