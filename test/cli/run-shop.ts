// A project `shop` on a cluster on virtual time. No container starts there: a test reads the job that `compose run` asks for.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Test } from 'tap'
import type { Service, Task } from '../../src/api/objects.ts'
import { deriveRecord } from '../../src/manager/dispatcher/data-plane-records.ts'
import { ask } from '../support/api-client.ts'
import { ServedCluster } from '../support/served-cluster.ts'

export const LOCAL = 'image: ok, pull_policy: never'

export async function shop(test: Test, text: string) {
  const served = await ServedCluster.start(test)
  const { store } = served.cluster
  // Only a node with a number has records in the data plane.
  await served.cluster.changeNode('n1', () => ({ number: 1 }))
  const file = join(served.folder, 'compose.yaml')
  writeFileSync(file, text)
  const compose = (...words: readonly string[]) => served.swarmctl(['compose', '-f', file, '-p', 'shop', ...words])
  /** Ends the run when its job has a task, as `service rm` would. */
  const runWith = async (options: { readonly isTTY?: boolean }, words: readonly string[]) => {
    const seen: { job?: Service; task?: Task; announced?: string } = {}
    const meanwhile = async (): Promise<void> => {
      const found = store.list('service').find(({ oneOff }) => oneOff)
      const placed = found && store.tasksOfService(found.id).find(({ nodeId }) => nodeId !== '')
      if (!placed) return
      seen.job = found
      seen.task = placed
      const record = deriveRecord(store, { kind: 'end-point', id: `${placed.id}/${placed.attachments[0]?.networkId}` })
      if (record?.kind === 'end-point') seen.announced = record.endpoint.hostname
      await ask(served.socket, 'DELETE', `/services/${found.id}`)
    }
    const ran = await served.swarmctl(['compose', '-f', file, '-p', 'shop', 'run', ...words], { ...options, meanwhile })
    return { ...ran, ...seen, container: seen.task?.spec.ContainerSpec }
  }
  const run = (...words: readonly string[]) => runWith({}, ['-T', ...words])
  return { served, store, file, compose, run, runWith }
}
