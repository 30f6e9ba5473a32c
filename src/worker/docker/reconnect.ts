// Connects a stopped container to a network that has been created again. The container knows the lost network by its id.

import type Docker from 'dockerode'

export interface Endpoint {
  readonly NetworkID?: string
  readonly IPAMConfig?: unknown
  readonly Links?: unknown
  readonly Aliases?: unknown
  readonly DriverOpts?: unknown
  readonly GwPriority?: number
}

export interface InspectedContainer {
  readonly Id: string
  readonly NetworkSettings: { readonly Networks: Readonly<Record<string, Endpoint>> | null } | null
  readonly State: { readonly Running: boolean; readonly Error: string }
  readonly Config: { readonly MacAddress?: string }
  readonly HostConfig: { readonly NetworkMode: string; readonly RestartPolicy: { readonly Name: string } }
}

/** The engine's `connect` replaces the container's settings for the lost network in one step, so the container never loses its address. */
export async function reconnect(
  docker: Docker,
  container: InspectedContainer,
  lostName: string,
  newName: string,
): Promise<void> {
  const { Id: Container, NetworkSettings, HostConfig, Config } = container
  const { NetworkID, IPAMConfig, Links, Aliases, DriverOpts, GwPriority } = NetworkSettings?.Networks?.[lostName] ?? {}
  if (!NetworkID && newName === lostName) return
  const MacAddress = lostName === HostConfig.NetworkMode ? Config.MacAddress : undefined
  const EndpointConfig = { IPAMConfig, Links, Aliases, DriverOpts, GwPriority, MacAddress } as Docker.EndpointSettings
  const network = (name: string) => docker.getNetwork(encodeURIComponent(name))
  await network(newName).connect({ Container, EndpointConfig })
  if (newName !== lostName) await network(lostName).disconnect({ Container, Force: true })
}
