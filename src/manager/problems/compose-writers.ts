// Containers of Docker Compose that write to the data of the service which has replaced them.

import type { ProblemJson } from '../../api/observe/problems.ts'
import { shellText } from '../../lib/text/shell-text.ts'
import { wholeView } from '../rbac/scoped-view.ts'
import type { StoreView } from '../store/types.ts'
import { isDown } from '../tasks/slots.ts'
import { command, ofService, serviceKey } from './problem.ts'

/** One problem for each service and node. */
export function composeWriterProblems(view: StoreView): readonly ProblemJson[] {
  return wholeView(view)
    .list('node')
    .filter((node) => !isDown(node))
    .flatMap(({ id, description: { Hostname, ComposeWriters: all = [] } }) =>
      all.flatMap(({ Service, Data }) => {
        const service = view.byName('service', Service)
        if (!service) return []
        const containers = all.flatMap((one) => (one.Service === Service ? one.Container : []))
        const node = Hostname || id
        const problem = ofService(view, service, {
          Kind: 'volume',
          Severity: 'critical',
          Summary: `Docker Compose runs ${Service} a second time on its data`,
          Cause: `${containers.join(', ')} on node ${node} and the service's task both write to ${Data}`,
          Advice: `Run this on ${node}; in a clean stop, one database could overwrite the files of the other. Then run \`${command('service', 'update', '--force', Service)}\`, check the data, and disable the cron job or unit that runs Compose.`,
          Command: shellText(['docker', 'kill', ...containers]),
          Since: '',
        })
        return { ...problem, Key: secondWriterKey(Service, id) }
      }),
    )
}

/** A database server of Compose is found in two ways, but is one problem. */
export function secondWriterKey(service: string, nodeId: string): string {
  return `${serviceKey(service)}/compose/${nodeId}`
}
