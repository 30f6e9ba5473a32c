// A label that 0.9.0 does not know waits until every manager does.

import t from 'tap'
import { OLDEST_LEVEL } from '../../src/api/feature-levels.ts'
import { SERVICE } from '../../src/api/settings/services.ts'
import { PROJECT_NODE_ID_LABEL } from '../../src/api/stacks/project-files.ts'
import { requireServiceLabelLevels } from '../../src/manager/specs/required-level.ts'
import { Store } from '../../src/manager/store/store.ts'
import { aCluster } from '../support/objects.ts'

function storeAt(featureLevel: number): Store {
  const store = new Store()
  store.apply(1, 0, [[{ kind: 'create', object: aCluster({ featureLevel }) }]])
  return store
}

for (const label of [SERVICE.optionalDependencies.label, PROJECT_NODE_ID_LABEL]) {
  t.test(`${label} is refused beside 0.9.0, unless it is stored already`, async (t) => {
    const [spec, changed] = [{ Labels: { [label]: 'a' } }, { Labels: { [label]: 'b' } }]
    const message = /needs feature level 18 and the cluster is at 17: upgrade swarmd on every manager first/
    t.throws(() => requireServiceLabelLevels(storeAt(OLDEST_LEVEL), spec), message)
    t.throws(() => requireServiceLabelLevels(storeAt(OLDEST_LEVEL), changed, spec), message)
    t.doesNotThrow(() => requireServiceLabelLevels(storeAt(OLDEST_LEVEL), spec, spec))
    t.doesNotThrow(() => requireServiceLabelLevels(storeAt(18), spec))
  })
}

t.test('a label that 0.9.0 knows is accepted beside it', async (t) => {
  const spec = { Labels: { [SERVICE.external.label]: 'db.example.com' } }
  t.doesNotThrow(() => requireServiceLabelLevels(storeAt(OLDEST_LEVEL), spec))
})
