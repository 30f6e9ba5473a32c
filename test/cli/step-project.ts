// A deployed project on virtual time, for commands that run its one-shot services again or stop them.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Teardown } from '../support/listen.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import type { Ran } from './compose-run.ts'

/** No command of these tests needs this many of its sleeps. */
const MAX_SLEEPS = 120
const DATA = 'volumes: ["data:/var/lib/postgresql/data"]'

export function completes(name: string): string {
  return `depends_on: {${name}: {condition: service_completed_successfully}}`
}

/** `db` awaits `init`, which may start a server on its data. */
export function withServerStep(image: string): Readonly<Record<string, string>> {
  return {
    init: `image: "${image}", restart: "no", command: [postgres, --single], ${DATA}`,
    db: `image: "ok:start-3000", restart: always, command: [postgres], ${DATA}, ${completes('init')}`,
  }
}

/** @param services the keys of each service, in YAML's flow style */
export async function stepProject(test: Teardown, services: Readonly<Record<string, string>>) {
  const served = await ServedCluster.start(test)
  const { cluster } = served
  const file = join(served.folder, 'compose.yaml')
  const write = (all: Readonly<Record<string, string>>): void => {
    const lines = Object.entries(all).map(([name, keys]) => `  ${name}: {pull_policy: never, ${keys}}`)
    writeFileSync(file, `name: shop\nservices:\n${lines.join('\n')}\nvolumes: {data: {}}\n`)
  }
  /** Fails if the command hangs. */
  const swarmctl = (words: readonly string[]): Promise<Ran> => {
    let sleeps = 0
    return new Promise((resolve, reject) => {
      const meanwhile = (): Promise<never> | undefined =>
        ++sleeps < MAX_SLEEPS ? undefined : new Promise(() => reject(new Error(`${words.join(' ')} hangs`)))
      served.swarmctl(words, { meanwhile }).then(resolve, reject)
    })
  }
  const up = (...flags: readonly string[]): Promise<Ran> =>
    swarmctl(['up', '-q', '--resolve-image=never', '-f', file, ...flags])
  write(services)
  const first = await up()
  if (first.exitCode !== 0) throw new Error(first.stderr)
  const from = cluster.events.length
  /** The starts and ends of programs since the first deployment. A step that gets a signal "is stopped". */
  const story = (): readonly string[] =>
    cluster.events.slice(from).flatMap(({ old, new: next }) => {
      if (old?.kind !== 'task' || next?.kind !== 'task' || old.status.state === next.status.state) return []
      const name = next.serviceName.replace('shop_', '')
      if (next.status.state === 'starting') return `${name} starts`
      if (!['starting', 'running'].includes(old.status.state) || next.status.state === 'running') return []
      return `${name} ${next.status.state === 'shutdown' ? 'is stopped' : 'ends'}`
    })
  return {
    served,
    write,
    up,
    story,
    compose: (...words: readonly string[]): Promise<Ran> => swarmctl(['compose', '-f', file, ...words]),
    running: (): readonly string[] =>
      cluster.store
        .list('task')
        .filter(({ status }) => status.state === 'running')
        .map(({ serviceName }) => serviceName.replace('shop_', ''))
        .sort(),
  }
}
