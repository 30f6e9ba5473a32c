// When the images that two engines have under one tag count as different. soak/deployments/deployment-warnings.test.ts asks real engines.

import t from 'tap'
import { mixedImageWarnings } from '../../src/daemon/api/cluster/services/mixed-images.ts'
import { aNode } from '../support/objects.ts'

const IMAGE = {
  Id: 'one',
  Os: 'linux',
  Architecture: 'amd64',
  Created: '2026-01-01T00:00:00Z',
  RootFS: { Layers: ['a'] },
}
const REBUILT = { Created: '2026-01-02T00:00:00Z', RootFS: { Layers: ['b'] } }
const PULLED = { RepoDigests: ['app@sha256:0'] }
const NODES = (['manager', 'worker'] as const).map((role) => aNode(role, { role, description: { Hostname: role } }))

function warnings(manager: object, worker: object, Constraints: readonly string[] = []): Promise<readonly string[]> {
  const spec = { Name: 'app', TaskTemplate: { ContainerSpec: { Image: 'app:latest' }, Placement: { Constraints } } }
  return mixedImageWarnings(spec, NODES, async (nodes) =>
    nodes.map((node) => ({ node, status: 200, body: JSON.stringify({ ...IMAGE, ...{ manager, worker }[node.role] }) })),
  )
}

t.test('a tag that was rebuilt on the manager gets a warning, also if only workers run it', async (t) => {
  for (const constraints of [[], ['node.role==worker']])
    t.match(await warnings(REBUILT, {}, constraints), [/on manager as on worker.*image push app:latest/])
})

t.test('two architectures, two stores, pulled images and an unused old image get none', async (t) => {
  t.same(await warnings({ ...REBUILT, Architecture: 'arm64' }, {}), [])
  t.same(await warnings({ ...PULLED, Id: 'manifest', Descriptor: {} }, {}), [])
  t.same(await warnings({ ...REBUILT, ...PULLED }, PULLED), [])
  t.same(await warnings({}, REBUILT, ['node.role==worker']), [])
})
