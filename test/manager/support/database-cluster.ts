// Three nodes with a database whose data is in a bind mount. The test reports what each node has in that folder.

import { EMPTY_FOLDER } from '../../../src/api/mounts/bind-sources.ts'
import type { ContainerSpec, Labels, MountSpec, ServiceSpec } from '../../../src/api/spec.ts'
import { STACK_LABEL } from '../../../src/api/stacks/stack-plan.ts'
import { blockersText } from '../../../src/api/volumes/retirement.ts'
import type { ControlContext } from '../../../src/manager/control/context.ts'
import { createNetwork } from '../../../src/manager/control/networks/networks.ts'
import { volumeBlockers } from '../../../src/manager/volumes/removal/retirement.ts'
import { SmallCluster } from './small-cluster.ts'
import { places, random } from './volume-cluster.ts'

export const FOLDER: MountSpec = { Type: 'bind', Source: '/srv/pg', Target: '/var/lib/postgresql/data' }
export const WIKI: ContainerSpec = { Image: 'wiki' }

/** `original` on a second node is shared storage that looks like a local disk. */
const REPORTS = {
  original: { state: 'local', digest: '', identity: '1-5' },
  copy: { state: 'local', digest: '', identity: '2-6' },
  empty: { state: 'local', digest: EMPTY_FOLDER },
  small: { state: 'local', digest: 'small' },
  'just changed': { state: 'local', digest: '' },
  missing: { state: 'missing' },
  network: { state: 'network', identity: '1' },
  'empty share': { state: 'network' },
} as const

export type Found = keyof typeof REPORTS

export interface DatabaseOptions {
  readonly container?: ContainerSpec
  readonly labels?: Labels
  readonly stack?: string
  readonly network?: 'back' | 'front'
  readonly replicas?: number
}

export function database(options: DatabaseOptions = {}): ServiceSpec {
  const { container, labels, stack = 'shop', network = 'back', replicas = 1 } = options
  return {
    Labels: { ...labels, ...(stack && { [STACK_LABEL]: stack }) },
    TaskTemplate: {
      ContainerSpec: { Image: 'postgres:15', Mounts: [FOLDER], ...container },
      Networks: [{ Target: network }],
    },
    Mode: { Replicated: { Replicas: replicas } },
  }
}

export function controlOf(c: SmallCluster, objectId = random.id()): ControlContext {
  return { view: c.store, proposer: c.log, clock: c.clock, random, objectId }
}

/** Starts the service `db`, whose first replica is on n1. */
export async function startDatabase(
  given = database(),
  elsewhere: Found = 'empty',
  atHome: Found = 'original',
): Promise<SmallCluster> {
  const c = await SmallCluster.start()
  for (const Name of ['back', 'front'])
    await c.clock.wait(createNetwork(controlOf(c, Name), { Name }), 10_000, 'a request')
  for (const id of ['n1', 'n2', 'n3']) await finds(c, id, 'empty')
  await c.create('db', given)
  await places(c)
  await finds(c, 'n1', atHome)
  for (const id of ['n2', 'n3']) await finds(c, id, elsewhere)
  return c
}

export function finds(c: SmallCluster, nodeId: string, found: Found, path = '/srv/pg'): Promise<void> {
  const report = REPORTS[found]
  const put = (old: Labels = {}, value: string | false): Labels => {
    const { [path]: _replaced, ...rest } = old
    return value === false ? rest : { ...rest, [path]: value }
  }
  return c.changeNode(nodeId, ({ description }) => ({
    description: {
      ...description,
      VolumeProblem: '',
      BindSources: { ...description.BindSources, [path]: report.state },
      BindContents: put(description.BindContents, 'digest' in report && report.digest),
      LargeFolders: put(description.LargeFolders, 'identity' in report && report.identity),
    },
  }))
}

export function constrain(c: SmallCluster, ...Constraints: readonly string[]): Promise<void> {
  return c.update('db', (old) => ({ ...old, TaskTemplate: { ...old.TaskTemplate, Placement: { Constraints } } }))
}

/** What a drain, `swarm leave` and `node rm` say about the node. */
export function blockers(c: SmallCluster, nodeId = 'n1'): string {
  return blockersText(volumeBlockers(c.store, nodeId, c.clock.wallMs()))
}
