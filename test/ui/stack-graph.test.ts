// The layout of a stack's graph.

import fc from 'fast-check'
import t from 'tap'
import type { RouteJson } from '../../src/api/http/route-json.ts'
import type { VolumeJson } from '../../src/api/volumes/json.ts'
import { stackGraph } from '../../src/ui/model/stack-graph.ts'
import { overviewService } from './support/overview-service.ts'

t.test('ways in, services, networks and volumes are joined', async (t) => {
  const services = [
    overviewService('web', { Networks: ['front'], Ports: ['80:80/tcp'] }),
    overviewService('db.v2', { Networks: ['back'] }),
    overviewService('db', { Networks: ['front'] }),
  ]
  const routes = [{ URL: 'https://a.test', ServiceID: 'web' }] as RouteJson[]
  const volumes = ['db.v2.1', 'db.v2.2'].map((slot) => ({ Name: 'data', Slots: [slot] }) as unknown as VolumeJson)
  t.same(
    stackGraph(services, routes, volumes).edges.map(([from, to]) => `${from.name} → ${to.name}`),
    ['https://a.test → web', '80:80/tcp → web', 'web → front', 'db → front', 'db.v2 → back', 'db.v2 → data'],
  )
})

t.test('no two boxes overlap, and all lie inside', async (t) => {
  const names = fc.uniqueArray(fc.constantFrom(...'abcdefg'), { maxLength: 4 })
  const property = fc.property(fc.array(fc.record({ Networks: names, Ports: names })), (parts) => {
    const services = parts.map((more, at) => overviewService(`s${at}`, more))
    const { boxes, rows, edges } = stackGraph(services, [], [])
    const isApart = boxes.every((a) =>
      boxes.every((b) => a === b || a.column !== b.column || Math.abs(a.row - b.row) > 0.99),
    )
    const ties = parts.reduce((sum, { Networks, Ports }) => sum + Networks.length + Ports.length, 0)
    return isApart && boxes.every(({ row }) => row >= 0 && row + 1 <= rows) && edges.length === ties
  })
  t.doesNotThrow(() => fc.assert(property, { seed: 1 }))
})
