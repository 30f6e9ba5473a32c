// `swarmctl compose stop`, `start` and `rm` against swarmd's API with a real store. soak/projects/compose-twin.test.ts runs them with containers.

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

t.test('ps and rm say that a task may still run if its node has not confirmed the stop', async (t) => {
  const { up, run, store, cluster } = await project(t, { 'compose.yaml': FILE })
  await up()
  await run('compose', 'stop')
  const node = aNode('gone', { status: { state: 'down', message: '', address: '' } })
  cluster.apply([{ kind: 'create', object: node }])
  const add = (name: string, state: 'running' | 'shutdown' | 'orphaned', nodeId: string): void => {
    const { id, spec } = store.byName('service', name)!
    const task = aTask(`${id}${state}`, id, { serviceLabels: spec.Labels ?? {}, nodeId, desiredState: 'shutdown' })
    cluster.apply([{ kind: 'create', object: { ...task, status: { ...task.status, state } } }])
  }
  add('myshop_db', 'running', node.id)
  add('myshop_db', 'shutdown', '')
  add('myshop_other', 'orphaned', node.id)
  add('myshop_web', 'shutdown', node.id)
  t.match(await run('compose', 'ps', '-a', '--format', '{{.Service}}: {{.Status}}'), {
    stdout: /^db: Its node is down, state unknown\nother: Its node is down, state unknown\nweb: Exited \(0\)/,
  })
  const { exitCode, stderr } = await run('compose', 'rm', '-f')
  t.equal(exitCode, 0)
  t.strictSame(stderr.match(/\w+(?= may still run: node \S+ is down)/g)?.sort(), ['myshop_db', 'myshop_other'])
})
