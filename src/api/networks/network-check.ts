// `swarmctl network check`: managers send requests to nodes, and each node tests its connections to the others. A node
// tests from three places: its host, its data plane (for connections between nodes), and a container on each network.

import type { ManagerAddress } from './manager-address.ts'

export interface ProbeRequest {
  /** network ids; empty: all networks with containers on the node */
  readonly networkIds: readonly string[]
  readonly managers: readonly ManagerAddress[]
}

/** The possible results of a test, from best to worst. */
export type ProbeState =
  /** a program listens on the port */
  | 'open'
  /**
   * The host answers that no program listens on the port. Between containers this means success, because the test uses
   * a port that is normally closed.
   */
  | 'refused'
  /** a router reports that the address cannot be reached */
  | 'unreachable'
  | 'silent'

export interface ProbeResult {
  /**
   * What the node tested. host: the other node's host. control: a manager's control port. network: the connection from
   * a container to a container on the other node, or from node to node on the ingress network.
   */
  readonly kind: 'host' | 'control' | 'network'
  /** the tested network; empty unless `kind` is `network` */
  readonly networkId: string
  /** id of the tested node */
  readonly to: string
  /** the tested IP address; for `control`, with the port */
  readonly address: string
  readonly state: ProbeState
  readonly sent: number
  readonly answered: number
  /** the median round-trip time in milliseconds; 0 without an answer */
  readonly roundTripMs: number
  /** size of the packets that tested the MTU; 0 if the MTU was not tested */
  readonly mtu: number
  readonly mtuPasses: boolean
}

export interface ProbeAnswer {
  readonly results: readonly ProbeResult[]
  /** Set only if the host lacks the address that the node uses for its tunnels. `others` lists some addresses that the host does have. */
  readonly lacksAddress?: { readonly address: string; readonly others: readonly string[] }
  /** texts for users: what the host's own firewall or a full conntrack table drops */
  readonly hostProblems?: readonly string[]
}

// The answer of the HTTP API to swarmctl, with names in Docker's style.

export interface NetworkCheckJson {
  readonly Nodes: readonly {
    readonly ID: string
    readonly Hostname: string
    /** why the node could not run the tests; empty if it ran them */
    readonly Error: string
  }[]
  readonly Probes: readonly NetworkProbeJson[]
  /** texts for users: what does not work, and what to do about it; empty if everything works */
  readonly Problems: readonly string[]
  /** hostnames of the nodes that were left out because they are not ready */
  readonly Untested: readonly string[]
}

export interface NetworkProbeJson {
  readonly NetworkID: string
  readonly Network: string
  /** hostnames of the testing and of the tested node */
  readonly From: string
  readonly To: string
  readonly Address: string
  /** ok, loss, mtu or unreachable */
  readonly State: string
  readonly Sent: number
  readonly Answered: number
  readonly RoundTripMs: number
  readonly MTU: number
  readonly MTUPasses: boolean
}
