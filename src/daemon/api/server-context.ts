// The objects and functions that all routes of the API use.

import type { Random } from '../../lib/random.ts'
import type { Clock } from '../../lib/time/clock.ts'
import type { ControlContext } from '../../manager/control/context.ts'
import type { SocketSource } from '../../worker/docker/container-body.ts'
import type { Engine } from '../engine/engine.ts'
import type { NetworkParts } from '../engine/network-parts.ts'
import type { PluginPlaces } from '../plugins/find-plugin.ts'
import type { StateAccess } from './cluster-access.ts'
import type { EventHub } from './event-hub.ts'
import type { Call } from './http/call.ts'
import type { ManagerState } from './node-state.ts'

/** What route handlers need. The type parameter `Access` names the parts of the daemon that a group of routes uses. */
export interface ServerContext<Access = unknown> {
  /** Access to the daemon, but not to the node's state: a handler gets that state from its `Call`, limited to the caller's rights. */
  readonly cluster: Access & Pick<StateAccess, 'readIndex'>
  readonly engine: Engine
  readonly parts: NetworkParts
  readonly pluginPlaces: PluginPlaces
  /** What a plain container gets in place of /var/run/docker.sock; undefined: that path itself. */
  readonly plainSocket: () => Promise<SocketSource | undefined>
  readonly events: EventHub
  readonly clock: Clock
  readonly random: Random
  readonly version: string
  /**
   * Returns the address (`tcp://host:port`) at which clients with certificates from the cluster's CA reach this machine; undefined if this
   * machine does not serve such clients.
   */
  readonly remoteAddress: (nodeAddress: string) => string | undefined
  /** Waits until the store knows which of this node's tasks a boot has ended. Call it when the state is current. */
  readonly untilOwnReport: () => Promise<unknown>
  /**
   * Runs `handle` if this manager is the leader; otherwise forwards the request to the leader.
   * @param url path and query of the forwarded request, if they differ from the client's
   */
  readonly onLeader: (call: Call, handle: (state: ManagerState) => Promise<void>, url?: string) => Promise<void>
}

export function controlOf(server: ServerContext, state: ManagerState, call: Call): ControlContext {
  const { clock, random } = server
  const { objectId, removal, rights } = call
  return { view: state.view, proposer: state.proposer, clock, random, objectId, removal, rights }
}
