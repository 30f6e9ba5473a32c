// A project, and `swarmctl compose` against a cluster on virtual time.

import { writeFileSync } from 'node:fs'
import type { Task } from '../../src/api/objects.ts'
import type { Teardown } from '../support/listen.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import type { Ran } from './compose-run.ts'

/** by service: its keys, in YAML's flow style */
export type Services = Readonly<Record<string, string>>

export async function virtualProject(test: Teardown, featureLevel?: number) {
  const served = await ServedCluster.start(test, featureLevel)
  const { cluster } = served
  const file = `${served.folder}/compose.yaml`
  const write = (services: Services): void => {
    const lines = Object.entries(services).map(([name, keys]) => `  ${name}: {pull_policy: never, ${keys}}`)
    writeFileSync(file, `name: shop\nservices:\n${lines.join('\n')}\nvolumes: {data: {}}\n`)
  }
  const compose = (...words: readonly string[]): Promise<Ran> => served.swarmctl(['compose', '-f', file, ...words])
  const tasks = (key: string): readonly Task[] =>
    cluster.store.list('task').filter(({ serviceName }) => serviceName === `shop_${key}`)
  return {
    served,
    cluster,
    file,
    write,
    compose,
    up: (services: Services, ...flags: readonly string[]): Promise<Ran> => {
      write(services)
      return compose('up', '-d', '--pull=never', ...flags)
    },
    running: (key: string): readonly Task[] =>
      tasks(key).filter(({ status, desiredState }) => status.state === 'running' && desiredState === 'running'),
  }
}
