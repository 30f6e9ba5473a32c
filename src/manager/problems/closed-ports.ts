// Services that run on other nodes, while their ports are open only on a node that is down, drained or removed.

import { EVERY_NODE } from '../../api/networks/publish-addresses.ts'
import type { Node, Service } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { nodesOfPin, openingWords, portsText } from '../../api/projects/limited-ports.ts'
import { pinKey } from '../../api/projects/node-pin.ts'
import { SERVICE } from '../../api/settings/services.ts'
import type { StoreView } from '../store/types.ts'
import { limitedPortsOf } from '../tasks/port-nodes.ts'
import { isDown, isLive, isRunning } from '../tasks/slots.ts'
import { command, ofService } from './problem.ts'

const STATES = {
  removed: 'is not in the cluster',
  down: 'is down',
  drained: 'is drained',
  idle: 'runs no task for its host-mode port',
} as const

export function closedPortProblem(view: StoreView, service: Service): ProblemJson | undefined {
  const { id, spec, endpoint } = service
  const { Name = '' } = spec
  const limited = limitedPortsOf(view, spec, endpoint?.ports ?? [])
  if (limited.length === 0) return undefined
  const running = view.tasksOfService(id).flatMap((task) => (isLive(task) && isRunning(task) ? task.nodeId : []))
  const found = limited.flatMap(({ ports, pins }) =>
    pins.flatMap((pin) => {
      const nodes = nodesOfPin(pin, view.list('node'))
      const isOwn = (nodeId: string): boolean => nodes.some((node) => node.id === nodeId)
      const lacksTask = ports.some(({ PublishMode }) => PublishMode === 'host') && !running.some(isOwn)
      const state = stateOf(nodes) ?? (lacksTask ? 'idle' : undefined)
      const host = nodes[0]?.description.Hostname ?? view.cluster()?.pinnedHostnames?.[pinKey(pin)] ?? pin.name
      return state && !running.every(isOwn) ? ({ ports, host, state } as const) : []
    }),
  )
  const worst = found.find(({ state }) => state !== 'drained') ?? found[0]
  if (!worst) return undefined
  const { ports, host, state } = worst
  // A drained node still passes connections on.
  const answers = state === 'drained' && ports.every(({ PublishMode }) => PublishMode !== 'host')
  const remedy = state === 'idle' ? `Move a task to ${host}` : `Bring ${host} back`
  const problem = ofService(view, service, {
    Kind: 'port-closed',
    Severity: answers ? 'warning' : 'critical',
    Summary: `${Name} keeps its ${portsText(ports)} on ${host}, which ${STATES[state]}`,
    Cause: `${Name} runs on another node, where ${ports.length === 1 ? 'that port is' : 'these ports are'} closed${spec.Labels?.[SERVICE.publishOn.label] ? '' : ', as under Compose'}`,
    Advice: `${remedy}, or check the other nodes' firewalls and open the ports there; a host name in place of ${EVERY_NODE} chooses one node.`,
    Command: command(...openingWords(Name)),
    Since: '',
  })
  return { ...problem, Key: `port/${Name}` }
}

/** undefined if one of the nodes is in service */
function stateOf(nodes: readonly Node[]): keyof typeof STATES | undefined {
  if (nodes.length === 0) return 'removed'
  const up = nodes.filter((node) => !isDown(node))
  if (up.length === 0) return 'down'
  return up.every(({ spec }) => spec.Availability === 'drain') ? 'drained' : undefined
}
