// Names the services that may still run although a command has ended them.

import type { NodeJson, ServiceJson, TaskJson } from '../../../api/responses/docker-json.ts'
import type { Context } from '../../command.ts'
import { plannedFilters } from '../stack/stack-objects.ts'
import { isUnconfirmed } from './is-unconfirmed.ts'

export async function warnOfUnconfirmed(
  context: Context,
  stack: string,
  services: readonly ServiceJson[],
): Promise<void> {
  const client = await context.client()
  const tasks = await client.json<readonly TaskJson[]>('GET', '/tasks', { filters: plannedFilters(stack) })
  const nodes = await client.json<readonly NodeJson[]>('GET', '/nodes')
  for (const { ID, Spec } of services) {
    const open = tasks.filter((task) => task.ServiceID === ID && isUnconfirmed(task, nodes))
    for (const node of nodes.filter((one) => open.some(({ NodeID }) => NodeID === one.ID))) {
      const who = `node ${node.Description?.Hostname ?? node.ID}${node.Status?.State === 'down' ? ' is down, and' : ''}`
      context.stderr.write(
        `WARNING: service ${Spec.Name} may still run: ${who} has not confirmed the end of its task\n`,
      )
    }
  }
}
