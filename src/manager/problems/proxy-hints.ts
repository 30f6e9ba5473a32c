// Says why the proxy is still Caddy, and which nodes are too old to have one. These are only hints, because the routes are served.

import { hasFeature } from '../../api/feature-levels.ts'
import { httpSettings } from '../../api/http/proxy-settings.ts'
import type { Service } from '../../api/objects.ts'
import type { HintJson } from '../../api/observe/problems.ts'
import { PROXY } from '../../api/settings/proxy.ts'
import {
  blockingNodes,
  isUnsupportedCaddy,
  leftOutNodes,
  namesOf,
  OLD_NODES_ADVICE,
  suitsOldNodes,
} from '../http/kept-caddy.ts'
import { programOf, proxyNodes, proxyService } from '../http/proxy-service.ts'
import type { StoreView } from '../store/types.ts'
import { imageOf } from '../tasks/service-settings.ts'
import { isLive } from '../tasks/slots.ts'
import { command } from './problem.ts'

export function proxyHints(view: StoreView): readonly HintJson[] {
  const proxy = proxyService(view)
  if (!proxy || !hasFeature(view.cluster(), 'haproxy')) return []
  return [...(suitsOldNodes(programOf(proxy.spec)) ? waitHints : leftOutHints)(view, proxy), ...labelHints(view, proxy)]
}

function waitHints(view: StoreView, proxy: Service): readonly HintJson[] {
  const settings = httpSettings(view.cluster()?.spec)
  const { label, byDefault } = PROXY.image
  const old = blockingNodes(view, settings, programOf(proxy.spec))
  if (old.length > 0)
    return [
      {
        Summary: `the proxy cannot change to ${byDefault}, because swarmd is too old on ${namesOf(old)}`,
        Advice: `It keeps its image until you ${OLD_NODES_ADVICE}.`,
        Command: command('node', 'ls'),
      },
    ]
  if (settings.image !== undefined || proxyNodes(view).length > 0) return []
  return [
    {
      Summary: `the proxy changes to ${byDefault} only while a Caddy serves, to which it could return`,
      Advice: 'To change it without that way back, name the image.',
      Command: command('swarm', 'update', '--label-add', `${label}=${byDefault}`),
    },
  ]
}

function leftOutHints(view: StoreView, { spec }: Service): readonly HintJson[] {
  const nodes = leftOutNodes(view, httpSettings(view.cluster()?.spec), programOf(spec))
  if (nodes.length === 0) return []
  return [
    {
      Summary: `no proxy runs on ${namesOf(nodes)}, because swarmd there is too old for ${imageOf(spec)}`,
      Advice: 'Upgrade swarmd there. Until then, such a node only passes connections on to the proxies of others.',
      Command: command('node', 'ls'),
    },
  ]
}

function labelHints(view: StoreView, proxy: Service): readonly HintJson[] {
  const { image } = httpSettings(view.cluster()?.spec)
  const { label, byDefault } = PROXY.image
  const Command = command('swarm', 'update', '--label-rm', label)
  if (image !== imageOf(proxy.spec)) {
    const Summary = `the cluster label ${label} has no effect, because ${image} is a Caddy before 2.11`
    return isUnsupportedCaddy(image)
      ? [{ Summary, Advice: `The proxy gets ${byDefault}. Remove the label.`, Command }]
      : []
  }
  if (!isReportedAsCaddy(view, proxy)) return []
  return [
    {
      Summary: `the cluster label ${label} keeps the proxy on Caddy (${image}), which has known faults`,
      Advice: `The cluster also sets that label when HAProxy fails its trial. The next release cannot run Caddy. Remove the label to get ${byDefault}; if that fails, it is rolled back.`,
      Command,
    },
  ]
}

/** A node has one report for all its proxies, so it tells about the spec's image only if the node has no task of another one. */
function isReportedAsCaddy(view: StoreView, { id, spec }: Service): boolean {
  const others = view
    .tasksOfService(id)
    .filter((task) => isLive(task) && task.spec.ContainerSpec?.Image !== imageOf(spec))
  const mixed = new Set(others.map(({ nodeId }) => nodeId))
  return proxyNodes(view).some(({ id, description: { Proxy: report } }) => !mixed.has(id) && report && !report.HAProxy)
}
