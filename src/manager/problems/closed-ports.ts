// Reports the ports that are open only on one node, above all if that node is down, drained or removed.

import { LEVELS } from '../../api/feature-levels.ts'
import { EVERY_NODE } from '../../api/networks/publish-on.ts'
import type { Node, Service } from '../../api/objects.ts'
import type { ProblemJson } from '../../api/observe/problems.ts'
import { closedPortsText, nodesOfPin, openingWords, portsText } from '../../api/projects/limited-ports.ts'
import { type NodePin, pinKey } from '../../api/projects/node-pin.ts'
import { SERVICE } from '../../api/settings/services.ts'
import { objectName } from '../store/lookup.ts'
import type { StoreView } from '../store/types.ts'
import { limitedPortsOf } from '../tasks/port-nodes.ts'
import { isDown, isLive, isRunning } from '../tasks/slots.ts'
import { command, ofService } from './problem.ts'

const MAX_NOTES = 10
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
      const host = hostOf(view, pin)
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
    Command: command(...openingWords(spec, ports)),
    Since: '',
  })
  return { ...problem, Key: `port/${Name}` }
}

/** What `node rm` says about the ports that only this node had. @param view the store just after the removal */
export function closedPortNotes(view: StoreView, removed: Node): readonly string[] {
  const nodes = view.list('node')
  const isClosed = (pins: readonly NodePin[]): boolean =>
    pins.some((pin) => nodesOfPin(pin, [removed]).length > 0) &&
    pins.every((pin) => nodesOfPin(pin, nodes).length === 0)
  const notes = view.list('service').flatMap(({ spec, endpoint }) =>
    limitedPortsOf(view, spec, endpoint?.ports ?? [])
      .filter(({ pins }) => isClosed(pins))
      .map(({ ports }) => closedPortsText(spec, ports, objectName(removed), STATES.removed)),
  )
  const more = notes.length > MAX_NOTES ? ['More ports are closed: see `swarmctl status`.'] : []
  return [...notes.slice(0, MAX_NOTES), ...more]
}

/** What `why` says about the ports that are not open on every node. */
export function limitedPortLines(view: StoreView, { spec, endpoint }: Service): readonly string[] {
  return limitedPortsOf(view, spec, endpoint?.ports ?? []).map(({ ports, pins }) => {
    const nodes = pins.flatMap((pin) => nodesOfPin(pin, view.list('node')))
    const state = stateOf(nodes)
    const hosts = pins.map((pin) => hostOf(view, pin)).join(' and ')
    const leaks = nodes.some(({ olderLevel = Infinity }) => olderLevel < LEVELS.limitedPorts)
    return `it opens its ${portsText(ports)} only on ${hosts}${state ? `, which ${STATES[state]}` : ''}${leaks ? '; other nodes of 0.9.0 may answer too' : ''}`
  })
}

function hostOf(view: StoreView, pin: NodePin): string {
  const [node] = nodesOfPin(pin, view.list('node'))
  return node?.description.Hostname ?? view.cluster()?.pinnedHostnames?.[pinKey(pin)] ?? pin.name
}

/** undefined if one of the nodes is in service */
function stateOf(nodes: readonly Node[]): keyof typeof STATES | undefined {
  if (nodes.length === 0) return 'removed'
  const up = nodes.filter((node) => !isDown(node))
  if (up.length === 0) return 'down'
  return up.every(({ spec }) => spec.Availability === 'drain') ? 'drained' : undefined
}
