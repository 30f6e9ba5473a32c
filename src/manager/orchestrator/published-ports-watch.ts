// Shows on a service which of its published ports do not work: either another program uses the port on some nodes, or no node has the IP
// address on which the port is published. The service keeps running, and the problem disappears from the service when it is solved. The
// controller's keys are service ids.

import { ADDRESS_NOT_HERE, type DataPlaneProblem } from '../../api/networks/data-plane.ts'
import { hasIngressMode, ingressPorts } from '../../api/object-facts.ts'
import type { Node, Service } from '../../api/objects.ts'
import { type Controller, type Decision, NOTHING, type Problem, type ReconcileContext } from '../loop/controller.ts'
import { serviceProblem } from '../loop/service-problem.ts'
import { objectsOf, type StoreEvent, type StoreView } from '../store/types.ts'
import { portNodes } from '../tasks/port-nodes.ts'

const IN_USE = 'PORT_IN_USE'
/** Maximum number of nodes in one message. */
const MAX_NODES = 5

function unserved(node: Node | undefined, ...codes: readonly string[]): readonly DataPlaneProblem[] {
  return (node?.dataPath?.problems ?? []).filter(({ code }) => codes.includes(code))
}

export class PublishedPortsWatch implements Controller {
  readonly name = 'published ports'
  /** Ids of services with a published port that is open on no node. A change of any node may open the port. */
  readonly #nowhere = new Set<string>();

  *start(view: StoreView): Iterable<string | undefined> {
    this.#nowhere.clear()
    for (const node of view.list('node')) yield* servicesOf(view, node)
    for (const service of view.list('service')) if (service.problem?.source === this.name) yield service.id
  }

  *affected(event: StoreEvent, view: StoreView): Iterable<string> {
    const node = objectsOf(event, 'node')
    if (node.old?.status.state !== node.next?.status.state || node.old?.dataPath !== node.next?.dataPath)
      yield* [...this.#nowhere, ...servicesOf(view, node.old), ...servicesOf(view, node.next)]
    const { old, next } = objectsOf(event, 'service')
    if (old?.endpoint !== next?.endpoint || old?.problem?.code !== next?.problem?.code) yield event.id
  }

  reconcile(view: StoreView, serviceId: string, { nowMs }: ReconcileContext): Decision {
    const service = view.get('service', serviceId)
    const problem = service && problemOf(view, service)
    if (problem?.code === ADDRESS_NOT_HERE) this.#nowhere.add(serviceId)
    else this.#nowhere.delete(serviceId)
    // A service shows only one problem, and a problem that prevents the service from running is more important.
    if (!service || (service.problem && service.problem.source !== this.name)) return NOTHING
    const transaction = serviceProblem(service, this.name, problem, nowMs)
    return { transactions: transaction ? [transaction] : [] }
  }
}

function* servicesOf(view: StoreView, node: Node | undefined): Iterable<string> {
  for (const { subject } of unserved(node, IN_USE, ADDRESS_NOT_HERE)) {
    const [port = '', protocol = 'tcp'] = subject.split('/')
    const service = view.servicePublishing(protocol, Number(port))
    if (service) yield service.id
  }
}

function problemOf(view: StoreView, service: Service): Problem | undefined {
  const ports = new Set(ingressPorts(service).map(({ port, protocol }) => `${port}/${protocol}`))
  if (ports.size === 0) return undefined
  const nodes = view.list('node')
  const found = nodes.flatMap((node) =>
    unserved(node, IN_USE)
      .filter(({ subject }) => ports.has(subject))
      .map(({ message }) => `node ${node.description.Hostname ?? node.id}: ${message}`),
  )
  if (found.length === 0) return nowhere(view, service)
  const more = found.length > MAX_NODES ? `; and ${found.length - MAX_NODES} more` : ''
  return { code: IN_USE, message: `${found.slice(0, MAX_NODES).join('; ')}${more}` }
}

/**
 * It is normal that some nodes lack the IP address on which a port is published. Returns a problem only if all ready nodes that should
 * open the port lack the address.
 */
function nowhere(view: StoreView, { spec, endpoint }: Service): Problem | undefined {
  const ports = (endpoint?.ports ?? []).filter(hasIngressMode)
  const [all, limited] = [view.list('node'), portNodes(view, spec, ports)]
  const isAble = ({ status, dataPath }: Node): boolean => status.state === 'ready' && dataPath !== undefined
  const [port] = ports.flatMap((one) => {
    const [name, nodes] = [`${one.PublishedPort}/${one.Protocol ?? 'tcp'}`, limited.get(one) ?? all]
    const lacks = (node: Node): boolean => unserved(node, ADDRESS_NOT_HERE).some(({ subject }) => subject === name)
    return nodes.some(isAble) && nodes.every((node) => !isAble(node) || lacks(node)) ? name : []
  })
  if (port === undefined) return undefined
  return {
    code: ADDRESS_NOT_HERE,
    message: `published port ${port} is open on no node: no ready node has one of its addresses`,
  }
}
