// After a restore: names the ports that stay on a former node, because the new manager does not open them by itself.

import type { NodeJson, ServiceJson } from '../../api/responses/docker-json.ts'
import { STACK_LABEL } from '../../api/stacks/stack-plan.ts'
import { groupBy } from '../../lib/collections/group-by.ts'
import type { Context } from '../command.ts'
import type { ApiClient } from '../docker/client.ts'
import { readMovedIn } from '../docker/moved-in.ts'
import { ignoreCliError } from '../line/cli-error.ts'
import { closedPortWarnings } from './up/taken-ports.ts'

/** The cluster is restored already, so an error here does not fail the command. */
export async function warnOfRestoredPorts({ stderr }: Context, client: ApiClient, managerId: string): Promise<void> {
  for (const text of (await warningsOf(client, managerId).catch(ignoreCliError)) ?? []) stderr.write(`${text}\n`)
}

async function warningsOf(client: ApiClient, managerId: string): Promise<readonly string[]> {
  const nodes = await client.json<readonly NodeJson[]>('GET', '/nodes')
  const services = await client.json<readonly ServiceJson[]>('GET', '/services')
  const publishing = services.filter(({ Endpoint }) => Endpoint?.Ports?.length)
  // The other nodes still have the state that the backup gives them.
  const absence = ({ ID }: NodeJson): string | undefined => (ID === managerId ? undefined : 'may not return')
  const warnings: string[] = []
  for (const [stack, own] of groupBy(publishing, ({ Spec }) => Spec.Labels?.[STACK_LABEL] ?? '')) {
    const { Ports = [] } = stack === '' ? {} : await readMovedIn(client, stack)
    warnings.push(...own.flatMap((service) => closedPortWarnings(service, Ports, nodes, absence)))
  }
  return warnings
}
