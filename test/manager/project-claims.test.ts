// A claim tells whether its volume is still the data of an `up`, also when the service is gone.

import t from 'tap'
import { SERVICE } from '../../src/api/settings/services.ts'
import type { ServiceSpec } from '../../src/api/spec.ts'
import { database, startDatabase } from './support/database-cluster.ts'
import { places, record } from './support/volume-cluster.ts'

function mounting(Source: string, by: 'up' | 'stack deploy'): ServiceSpec {
  const labels = by === 'up' ? { [SERVICE.firstStart.label]: '10m' } : {}
  return database({ labels, container: { Mounts: [{ Type: 'volume', Source, Target: '/cache' }] } })
}

t.test('a service disowns a volume of up until it mounts it again', async (t) => {
  const name = 'shop_anon-db.cache.1'
  const c = await startDatabase(mounting(name, 'up'))
  t.notOk(record(c, 'n1', name).slots[0]?.isDisowned)
  for (const source of ['', name]) {
    await c.update('db', (old) => ({ ...old, ...mounting(source, 'stack deploy') }))
    await places(c)
    t.equal(Boolean(record(c, 'n1', name).slots[0]?.isDisowned), source === '')
  }
})

t.test('a name like those of up does not make a volume of up', async (t) => {
  for (const by of ['up', 'stack deploy'] as const) {
    const c = await startDatabase(mounting('shop_dir-data', by))
    t.equal(Boolean(record(c, 'n1', 'shop_dir-data').slots[0]?.isDisowned), by !== 'up')
  }
})
