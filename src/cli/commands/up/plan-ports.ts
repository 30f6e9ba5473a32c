// The part of an `up` that keeps the ports from Compose on their nodes.

import { isDeepStrictEqual } from 'node:util'
import { LEVELS } from '../../../api/feature-levels.ts'
import type { ApiClient } from '../../docker/client.ts'
import { featureLevel } from '../../docker/feature-level.ts'
import { noteMovedIn } from '../../docker/moved-in.ts'
import type { DesiredStack } from '../stack/desired-stack.ts'
import { declaredPorts } from './load-project.ts'
import type { PlannedProject } from './plan-project.ts'
import { formerNodes, removedContainers, takenPorts, takenPortsText } from './taken-ports.ts'

export interface PortPlan {
  readonly text: string
  /** Call it before the deployment, so that no other node opens a port even for a moment. */
  apply(): Promise<void>
}

export async function planPorts(client: ApiClient, planned: PlannedProject, desired: DesiredStack): Promise<PortPlan> {
  const { project, flags, nodes, movedIn, installation, volumes } = planned
  const wanted = desired.services.map(({ Spec }) => Spec)
  const former = planned.isAdmin && !planned.copy ? formerNodes(project.name, volumes, planned) : []
  // A later `up` cannot tell Compose's nodes, so this one also notes the ports of the services that it leaves out.
  const removed = former.length > 0 ? removedContainers([...wanted, ...(await declaredPorts(project))], former) : []
  const containers = [...installation.containers, ...removed]
  const Ports = takenPorts({ ...planned, installation: { ...installation, containers } })
  const isNew = !isDeepStrictEqual(Ports, movedIn.Ports ?? [])
  const level = isNew ? await featureLevel(client) : LEVELS.limitedPorts
  const current = flags.on('dry-run') ? [] : planned.current
  return {
    text: takenPortsText(wanted, Ports, { current, nodes, level }),
    async apply() {
      if (isNew && level >= LEVELS.limitedPorts) await noteMovedIn(client, project.name, { Ports })
    },
  }
}
