// Chooses a free port of this node for host-mode ports without a number, as the engine would.

import { createSocket } from 'node:dgram'
import { once } from 'node:events'
import { createServer } from 'node:net'
import { addressesOfPort } from '../../api/networks/publish-addresses.ts'
import type { Labels, PortConfig } from '../../api/spec.ts'
import type { HostModePort } from '../../overlay/records/desired-state.ts'

/**
 * Chooses a port number on this node for each port that has none.
 * @param labels the service's labels, which may limit a port to some addresses
 */
export function numbered(ports: readonly PortConfig[], labels?: Labels): Promise<readonly HostModePort[]> {
  return Promise.all(
    ports.map(async (port) => {
      const { Protocol: protocol = 'tcp', PublishedPort: published = 0, TargetPort: target = 0 } = port
      const addresses = addressesOfPort(labels, port)
      return {
        protocol,
        published: published || (await freePort(protocol)),
        target,
        ...(addresses.length > 0 && { addresses }),
      }
    }),
  )
}

async function freePort(protocol: HostModePort['protocol']): Promise<number> {
  if (protocol === 'udp') {
    const socket = createSocket('udp4')
    socket.bind(0)
    await once(socket, 'listening')
    const { port } = socket.address()
    socket.close()
    return port
  }
  const server = createServer()
  server.listen(0)
  await once(server, 'listening')
  const address = server.address()
  server.close()
  return typeof address === 'object' && address !== null ? address.port : 0
}
