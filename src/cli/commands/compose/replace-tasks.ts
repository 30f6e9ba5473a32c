// Gives deployed services new containers, for `compose restart` and `up --force-recreate`.

import type { Context } from '../../command.ts'
import { waitForServices } from '../stack/wait.ts'
import type { ProjectService } from './services.ts'

/** @param seconds replaces the grace period of the old tasks */
export async function replaceTasks(
  context: Context,
  stack: string,
  services: readonly ProjectService[],
  seconds: number | undefined,
): Promise<void> {
  const client = await context.client()
  for (const { service } of services) {
    const { ID, Version, Spec } = service
    const TaskTemplate = { ...Spec.TaskTemplate, ForceUpdate: (Spec.TaskTemplate?.ForceUpdate ?? 0) + 1 }
    const query = { version: String(Version?.Index ?? 0), registryAuthFrom: 'spec', t: seconds?.toString() }
    await client.text('POST', `/services/${ID}/update`, { query, body: { ...Spec, TaskTemplate } })
  }
  const deployed = services.map(({ service: { ID, Spec } }) => ({ id: ID, name: Spec.Name ?? '', before: Spec }))
  if (deployed.length > 0) await waitForServices(context, stack, deployed, { quiet: false, timeoutMs: 0 })
}
