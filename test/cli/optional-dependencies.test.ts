// `depends_on` with `required: false`, on virtual time.

import t from 'tap'
import { LEVELS } from '../../src/api/feature-levels.ts'
import { variants } from '../support/soak.ts'
import { virtualProject } from './virtual-project.ts'

const WARNING = /Warning: optional dependency shop_search: /

function web(condition: string, more = ''): string {
  return `image: ok, depends_on: {search: {condition: service_${condition}, required: false}}, ${more}`
}

const FAILURES = [
  ['exits', 'healthy', 'image: broken, restart: "no"'],
  ['keeps crashing', 'healthy', 'image: broken'],
  ['is unhealthy', 'healthy', 'image: "ok:ill-900"'],
  ['has no image', 'started', 'image: missing'],
  ['has no node', 'started', 'image: ok, deploy: {placement: {constraints: [node.hostname==none]}}'],
  ['does not complete', 'completed_successfully', 'image: "crash-500", restart: "no"'],
] as const

for (const [what, condition, search] of variants(FAILURES))
  t.test(`up starts and updates a service whose optional dependency ${what}`, async (t) => {
    const { up, running } = await virtualProject(t)
    t.match(await up({ search, web: web(condition) }), { exitCode: 0, stderr: WARNING })
    t.equal(running('web').length, 1)
    t.match(await up({ search: `${search}, user: a`, web: web(condition, 'user: a') }), {
      exitCode: 0,
      stderr: WARNING,
    })
    t.match(running('web'), [{ spec: { ContainerSpec: { User: 'a' } } }])
  })

t.test('an unchanged up tries a failed one-shot dependency again, also after another release', async (t) => {
  const { up, compose, cluster } = await virtualProject(t)
  const services = { search: 'image: "crash-500", restart: "no"', web: web('completed_successfully') }
  const attempts = (): number => cluster.store.list('task').filter((task) => task.serviceName === 'shop_search').length
  await up({ ...services, other: 'image: ok' })
  await compose('down', 'other')
  t.equal(attempts(), 1)
  t.match(await up(services), { exitCode: 0, stderr: WARNING })
  t.equal(attempts(), 2)
})

t.test('a dependency that only becomes optional runs no step and no job again', async (t) => {
  const { up, cluster } = await virtualProject(t)
  const services = (required: boolean) => ({
    search: 'image: ok',
    report: 'image: "ok:exit-100", deploy: {mode: replicated-job}',
    web: `image: "ok:exit-9000000", depends_on: {search: {condition: service_started, required: ${required}}}, pre_start: [{image: "ok:exit-100"}]`,
  })
  t.match(await up(services(true)), { exitCode: 0 })
  cluster.events.length = 0
  t.match(await up(services(false)), { exitCode: 0 })
  t.strictSame(
    cluster.events.flatMap(({ old, new: task }) => (!old && task?.kind === 'task' ? task.serviceName : [])),
    [],
  )
  t.ok(cluster.store.byName('service', 'shop_web')?.spec.Labels?.['io.swarmctl.optional-dependencies'])
})

t.test('start does not wait for a failed migration that no service awaits any more', async (t) => {
  const { up, compose } = await virtualProject(t)
  await up({ search: 'image: "crash-500", restart: "no"', web: web('completed_successfully') })
  await up({ web: 'image: ok' })
  await compose('stop', 'search', 'web')
  t.match(await compose('start', 'search', 'web'), { exitCode: 0 })
})

t.test('start leaves an optional dependency of an inactive profile stopped', async (t) => {
  const { write, compose, running } = await virtualProject(t)
  write({ search: 'image: ok, profiles: [debug]', web: web('started') })
  for (const words of ['up -d --pull=never', 'stop']) await compose('--profile', 'debug', ...words.split(' '))
  for (const names of [[], ['web']]) t.match(await compose('start', ...names), { exitCode: 0 })
  t.strictSame([running('web').length, running('search').length], [1, 0])
  await compose('--profile', 'debug', 'start', 'web')
  t.equal(running('search').length, 1)
})

t.test('a slow optional dependency is awaited, also in an update', async (t) => {
  const { up, cluster } = await virtualProject(t)
  for (const user of ['user: a', 'user: b']) {
    const { exitCode, stderr } = await up({ search: `image: "ok:start-9000", ${user}`, web: web('healthy', user) })
    t.equal(exitCode, 0)
    t.notMatch(stderr, WARNING)
    const started = cluster.events
      .splice(0)
      .flatMap(({ new: task }) =>
        task?.kind === 'task' && task.status.state === 'running' && task.desiredState === 'running'
          ? task.serviceName
          : [],
      )
    t.strictSame([...new Set(started)], ['shop_search', 'shop_web'])
  }
})

t.test('--wait, swarmctl up and a service that requires the dependency still report its failure', async (t) => {
  const { up, served, file, running } = await virtualProject(t)
  const services = { search: 'image: broken, restart: "no"', web: web('healthy') }
  t.match(await up(services, '--wait'), { exitCode: 1 })
  t.equal(running('web').length, 1)
  t.match(await served.swarmctl(['up', '-f', file, '--resolve-image=never']), { exitCode: 1 })
  const api = 'image: ok, depends_on: {search: {condition: service_healthy}}'
  t.match(await up({ ...services, api }), { exitCode: 1 })
  t.equal(running('api').length, 0)
})

t.test('a failure behind the optional dependency holds back only that', async (t) => {
  const { up, running } = await virtualProject(t)
  const search = 'image: ok, depends_on: {index: {condition: service_healthy}}'
  t.match(await up({ index: 'image: broken, restart: "no"', search, web: web('healthy') }), { exitCode: 1 })
  t.strictSame([running('search').length, running('web').length], [0, 1])
})

t.test('an optional dependency without replicas, or of another profile, is not awaited', async (t) => {
  for (const search of ['image: ok, scale: 0', 'image: ok, profiles: [other]']) {
    const { up, running } = await virtualProject(t)
    t.match(await up({ search, web: web('healthy') }), { exitCode: 0 })
    t.equal(running('web').length, 1)
  }
})

t.test('start and restart only warn of a failed optional dependency', async (t) => {
  const { up, compose, running } = await virtualProject(t)
  await up({ search: 'image: broken', web: web('healthy') })
  await compose('stop')
  for (const command of ['start', 'restart']) {
    t.match(await compose(command), { exitCode: 0, stderr: WARNING })
    t.equal(running('web').length, 1)
  }
})

t.test('an older cluster deploys the file, and says that it waits', async (t) => {
  const { up } = await virtualProject(t, LEVELS.optionalDependencies - 1)
  t.match(await up({ search: 'image: ok', web: web('healthy') }), { exitCode: 0, stderr: 'holds back shop_web' })
})
