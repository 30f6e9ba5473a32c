// `swarmctl compose stop`, `start` and `rm` against swarmd's API with a real store. soak/compose-twin.test.ts runs them with containers.

import t from 'tap'
import { aNode, aTask } from '../support/objects.ts'
import { project } from './up-project.ts'

const FILE = `services:
  db: {image: db, deploy: {replicas: 0}}
  web: {image: web, depends_on: [db], deploy: {replicas: 0}}
  other: {image: other, deploy: {replicas: 0}}
`

t.test('stop takes the order of down, start brings dependencies, and rm removes only what is stopped', async (t) => {
  const { up, run, store, names } = await project(t, { 'compose.yaml': FILE })
  const stopped = () => names().filter((name) => store.byName('service', name)?.stopped)
  await up()
  t.match(await run('compose', 'stop', '-t', '-2'), { exitCode: 1, stderr: 'from 0 to 86400' })
  t.match(await run('compose', 'rm', '-f'), { exitCode: 0, stderr: 'No stopped containers' })
  t.match(await run('compose', 'stop'), { exitCode: 0, stdout: /^$/, stderr: /myshop_web\n.*myshop_db\n$/s })
  t.match(await run('compose', 'start', 'web'), { exitCode: 0 })
  t.strictSame(stopped(), ['myshop_other'])
  t.match(await run('compose', 'rm', '-f'), { exitCode: 0 })
  t.strictSame(names(), ['myshop_db', 'myshop_web'])
  t.match(await run('compose', 'start', 'other'), { exitCode: 1, stderr: '"other" has no container to start' })
})

t.test('stop exits with 1 if a node that is down has a task, and stops the rest', async (t) => {
  const { up, run, store, cluster } = await project(t, { 'compose.yaml': FILE })
  await up()
  const { id: serviceId, spec } = store.byName('service', 'myshop_web')!
  const node = aNode('gone', { status: { state: 'down', message: '', address: '' } })
  const fresh = aTask('left', serviceId, { serviceLabels: spec.Labels ?? {}, nodeId: node.id })
  const task = { ...fresh, status: { ...fresh.status, state: 'running' as const } }
  cluster.apply([node, task].map((object) => ({ kind: 'create', object })))
  t.match(await run('compose', 'stop'), { exitCode: 1, stderr: /myshop_web may still run: node \S+ is down/ })
  t.ok(store.byName('service', 'myshop_db')?.stopped)
})
