// Which services `compose restart` and `up --force-recreate` replace, and in which order.

import t from 'tap'
import { variants } from '../support/soak.ts'
import { completes, stepProject } from './step-project.ts'

const UP = ['up', '-d', '--pull', 'never']
const SERVER = 'image: "ok:start-2000", restart: always'
const MIGRATED = { migrate: 'image: "ok:exit-100", restart: "no"', web: `${SERVER}, ${completes('migrate')}` }

function follows(name: string): string {
  return `depends_on: {${name}: {condition: service_started, restart: true}}`
}

function starts(story: readonly string[]): readonly string[] {
  return story.flatMap((line) => /^(\w+) starts$/.exec(line)?.[1] ?? [])
}

t.test('a completed migration runs again for each command that asks for it', async (t) => {
  const { compose, story } = await stepProject(t, MIGRATED)
  for (const words of [['restart'], [...UP, '--force-recreate'], ['restart'], [...UP, '--force-recreate']])
    t.match(await compose(...words), { exitCode: 0 })
  t.same(starts(story()), Array.from({ length: 4 }, () => ['migrate', 'web']).flat())
})

t.test('up ends after a restart, although its login has cleared the status of that update', async (t) => {
  const { compose, story } = await stepProject(t, MIGRATED)
  for (const words of [['restart'], UP, ['stop'], UP, UP]) t.match(await compose(...words), { exitCode: 0 })
  t.same(starts(story()), ['migrate', 'web', 'web'])
})

for (const words of variants([['migrate'], ['--force-recreate', 'migrate'], ['--force-recreate']])) {
  t.test(`up ${words.join(' ')} runs a changed one-shot service once, and starts a stopped server once`, async (t) => {
    const { compose, write, story } = await stepProject(t, MIGRATED)
    await compose('stop')
    write({ ...MIGRATED, migrate: 'image: "ok:exit-200", restart: "no"' })
    t.match(await compose(...UP, ...words), { exitCode: 0 })
    t.same(starts(story()), words.at(-1) === 'migrate' ? ['migrate'] : ['migrate', 'web'])
  })
}

t.test('up --force-recreate runs a failing optional migration once', async (t) => {
  const web = `${SERVER}, depends_on: {migrate: {condition: service_completed_successfully, required: false}}`
  const { compose, write, story } = await stepProject(t, { ...MIGRATED, web })
  write({ migrate: 'image: "ok:crash-100", restart: "no"', web })
  for (const words of [[], ['--force-recreate']]) t.match(await compose(...UP, ...words), { exitCode: 0 })
  t.same(starts(story()), ['migrate', 'migrate', 'web'])
})

t.test('a service is replaced when its migration has completed', async (t) => {
  const { compose, story } = await stepProject(t, { ...MIGRATED, migrate: 'image: "ok:exit-20000", restart: "no"' })
  await compose('restart')
  t.same(story(), ['migrate starts', 'migrate ends', 'web is stopped', 'web starts'])
})

t.test('restart takes the dependents that ask for it, after their dependency, unless --no-deps', async (t) => {
  const { compose, story } = await stepProject(t, {
    db: SERVER,
    app: `${SERVER}, ${follows('db')}`,
    admin: `${SERVER}, links: [app]`,
    report: `${SERVER}, depends_on: [db]`,
  })
  t.match(await compose('restart', '--no-deps', 'db'), { exitCode: 0 })
  t.same(starts(story()), ['db'])
  t.match(await compose('restart', 'db'), { exitCode: 0 })
  t.same(starts(story()), ['db', 'db', 'app', 'admin'])
})

t.test('an orphan that holds the data of a renamed database is no reason to refuse', async (t) => {
  const db = `${SERVER}, command: [postgres], volumes: ["data:/var/lib/postgresql/data"]`
  const { compose, write, story } = await stepProject(t, { db, other: SERVER })
  write({ pg: db, other: SERVER })
  t.match(await compose(...UP, 'pg'), { exitCode: 1, stderr: 'Nothing was changed' })
  t.match(await compose(...UP, '--remove-orphans', 'pg'), { exitCode: 0 })
  t.same(story(), ['db is stopped', 'pg starts'])
})

t.test('up removes no orphan if it refuses, and removes it before a renamed service starts', async (t) => {
  const web = `${SERVER}, ports: [{target: 80, published: 8080, mode: host}]`
  const { compose, write, story, running } = await stepProject(t, { web, other: SERVER })
  write({ site: web, other: SERVER })
  for (const words of [['typo'], ['--scale', 'typo=2']])
    t.match(await compose(...UP, '--remove-orphans', ...words), { exitCode: 1, stderr: 'no such service: typo' })
  write({ site: web, other: `${SERVER}, deploy: {labels: {io.swarmctl.affinity: wrong}}` })
  t.match(await compose(...UP, '--remove-orphans'), { exitCode: 1, stderr: 'affinity' })
  t.same([story(), running()], [[], ['other', 'web']])
  write({ site: web, other: SERVER })
  t.match(await compose(...UP, '--remove-orphans', 'site'), { exitCode: 0 })
  t.same(running(), ['other', 'site'])
})

t.test('a migration that is named alone has the spec that a whole up gives it', async (t) => {
  const { compose, served } = await stepProject(t, MIGRATED)
  for (const words of [[...UP, 'migrate'], UP])
    t.match(await compose(...words), { exitCode: 0, stdout: 'is unchanged' })
  t.notOk(served.cluster.store.byName('service', 'shop_migrate')?.spec.Labels?.['io.swarmctl.image-volumes'])
})

t.test('a change that replaces no task does not wait for a completed migration to run again', async (t) => {
  const { up, write, story } = await stepProject(t, MIGRATED)
  write({ ...MIGRATED, migrate: `${MIGRATED.migrate}, deploy: {placement: {constraints: [node.id==n1]}}` })
  t.match(await up(), { exitCode: 0 })
  t.same(story(), [])
})
