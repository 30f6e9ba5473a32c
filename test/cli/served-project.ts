// The project `shop` with its deployer `ci`, and any command against a cluster on virtual time.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import type { Teardown } from '../support/listen.ts'
import { ServedCluster } from '../support/served-cluster.ts'

export interface Said {
  readonly exitCode: number
  readonly said: string
}

export async function servedProject(test: Teardown, featureLevel?: number) {
  const served = await ServedCluster.start(test, featureLevel)
  const file = join(served.folder, 'compose.yaml')
  /** `FILE` stands for the Compose file. */
  const run = async (line: string, stdin = ''): Promise<Said> => {
    await served.pass(1)
    const words = line.split(' ').flatMap((word) => (word === '' ? [] : word === 'FILE' ? file : word))
    const { exitCode, stdout, stderr } = await served.swarmctl(words, { stdin })
    return { exitCode, said: stdout + stderr }
  }
  await run('network create -d overlay --ingress ingress')
  await run('user create ci --role deployer --stack shop')
  const write = (name: string, text: string): void => writeFileSync(join(served.folder, name), text)
  return {
    ...{ served, run, write, store: served.cluster.store },
    compose: (model: object): void => write('compose.yaml', JSON.stringify({ name: 'shop', ...model })),
    up: (flags = ''): Promise<Said> => run(`up -q --resolve-image never -f FILE ${flags}`),
    upAsCi: (flags = ''): Promise<Said> => run(`--as ci up -q --resolve-image never -f FILE ${flags}`),
  }
}

/** A service that converges at once. */
export function quick({ deploy, ...keys }: { readonly deploy?: object; readonly [key: string]: unknown } = {}): object {
  return { image: 'ok', ...keys, deploy: { update_config: { monitor: '1ms' }, ...deploy } }
}
