// Which services, networks, secrets and volumes a command of `swarmctl compose` acts on. The twin compares the same rule with Compose.
// biome-ignore-all lint/suspicious/noTemplateCurlyInString: they are the projects' variables

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { Labels } from '../../src/api/spec.ts'
import { STACK_LABEL } from '../../src/api/stacks/stack-plan.ts'
import { newVolume } from '../../src/manager/volumes/claims/binding.ts'
import { ask } from '../support/api-client.ts'
import { ServedCluster } from '../support/served-cluster.ts'
import { variants } from '../support/soak.ts'
import type { Ran } from './compose-run.ts'

const OK = 'image: ok, pull_policy: never'
const MAIN = `services:
  db: {${OK}, volumes: ["data:/data", "shared:/shared", /cache], networks: [back], secrets: [pw]}
  web: {${OK}, volumes: ["data:/data", "uploads:/uploads", "outside:/outside"], environment: {KEY: "\${KEY:?}"}}
  tools: {${OK}, profiles: [debug], volumes: ["dumps:/dumps"]}
volumes: {data: , shared: , uploads: , dumps: , outside: {external: true, name: shop_outside}}
networks: {back: }
secrets: {pw: {file: ./pw}}
`
const TESTS = `services:
  tests: {${OK}, volumes: ["shared:/shared", "reports:/reports", /tmp/work], networks: [default, own], secrets: [token]}
volumes: {shared: , reports: }
networks: {own: }
secrets: {token: {file: ./pw}}
`

/** Deploys both files with all profiles. Commands run in the project's folder, without the variable that `up` needs. */
async function shop(t: Test) {
  const served = await ServedCluster.start(t)
  const { store } = served.cluster
  const [root, before] = [join(served.folder, 'shop'), process.cwd()]
  mkdirSync(root)
  for (const [name, text] of Object.entries({ 'compose.yaml': MAIN, 'test.yaml': TESTS, pw: 'x' }))
    writeFileSync(join(root, name), text)
  process.chdir(root)
  t.teardown(() => process.chdir(before))
  const compose = (line: string, environment = {}): Promise<Ran> =>
    served.swarmctl(['compose', ...line.split(' ')], { environment })
  const must = async (line: string, environment = {}): Promise<Ran> => {
    const ran = await compose(line, environment)
    t.equal(ran.exitCode, 0, `${line}: ${ran.stderr}`)
    return ran
  }
  const names = (objects: readonly { spec: { Name?: string } }[]): readonly string[] =>
    objects.flatMap(({ spec: { Name = '' } }) => (Name.startsWith('shop_') ? Name.slice(5) : [])).sort()
  const addVolume = (name: string, Labels: Labels, usedAt = ''): Promise<number> => {
    const fields = {
      spec: { Name: name, Labels },
      nodeId: 'n1',
      storage: 'plain',
      presence: 'present',
      usedAt,
    } as const
    return served.cluster.write([{ kind: 'create', object: newVolume(name, fields) }])
  }
  await addVolume('shop_outside', { [STACK_LABEL]: 'shop' })
  await must('--profile debug up -d', { KEY: 'k' })
  await must('-f test.yaml up -d')
  return {
    served,
    compose,
    must,
    addVolume,
    stopped: () => names(store.list('service').filter(({ stopped }) => stopped)),
    left: (kind: 'service' | 'network' | 'secret') => names(store.list(kind)),
    /** The volumes that the command tries to delete. Only a real node can do that. */
    doomed: async (line: string, environment = { KEY: 'k' }): Promise<readonly string[]> => {
      const { stdout, stderr } = await compose(line, environment)
      const found = `${stdout}${stderr}`.matchAll(/(?:Removing|remove) volume (?:shop_)?(\S+)/g)
      return [...new Set([...found].map(([, name = '']) => name))].sort()
    },
  }
}

t.test('without names, a command takes the services of its files and active profiles', async (t) => {
  const { must, stopped, left, served } = await shop(t)
  await must('stop')
  t.same(stopped(), ['db', 'web'])
  await must('-f test.yaml kill')
  await must('stop tools')
  await must('start')
  t.same(stopped(), ['tests', 'tools'])
  const tasks = (): readonly string[] => served.cluster.store.list('task').map(({ id }) => id)
  const before = tasks()
  await must('restart')
  t.equal(tasks().filter((id) => !before.includes(id)).length, 2)
  await must('restart db')
  await must('rm -f')
  t.same(left('service'), ['db', 'tests', 'tools', 'web'])
  await must('rm -f', { COMPOSE_PROFILES: 'debug' })
  t.same(left('service'), ['db', 'tests', 'web'])
  await must('-f test.yaml kill --remove-orphans')
  t.same(stopped(), ['db', 'tests', 'web'])
})

t.test("a project's name without a file means the deployed project", async (t) => {
  const { must, compose, stopped, left, served } = await shop(t)
  await must('-p shop -f test.yaml stop')
  t.same(stopped(), ['tests'])
  await must('-p shop start', { COMPOSE_FILE: 'compose.yaml' })
  t.same(stopped(), [], 'as in Compose, COMPOSE_FILE does not count then')
  await must('-p shop -f gone.yaml ps')
  await must('-p shop -f gone.yaml stop web')
  await must('-p shop stop')
  t.same(stopped(), ['db', 'tests', 'tools', 'web'])
  process.chdir(served.folder)
  t.match(await compose('start'), { exitCode: 1, stderr: 'no compose.yaml' })
  t.match(await compose('-p shop start wbe'), { exitCode: 1, stderr: 'no such service: wbe' })
  for (const verb of ['rm -sf', 'kill', 'down -v']) await must(`-p shop ${verb} gone`)
  await must('start', { COMPOSE_PROJECT_NAME: 'shop' })
  t.same(stopped(), [])
  await must('down', { COMPOSE_PROJECT_NAME: 'shop' })
  t.same(left('service'), [])
})

t.test("down leaves another file's services with what they use, until --remove-orphans", async (t) => {
  const { must, left, served } = await shop(t)
  t.match(await must('down'), { stderr: 'Leaving shop_tests' })
  t.same([left('service'), left('network'), left('secret')], [['tests'], ['default', 'own'], ['token']])
  t.ok(served.cluster.store.releasesOf('shop').length > 0)
  await must('down --remove-orphans=false', { COMPOSE_REMOVE_ORPHANS: '1' })
  t.same(left('service'), ['tests'])
  await must('down', { COMPOSE_REMOVE_ORPHANS: '1' })
  t.same([left('service'), left('network'), left('secret')], [[], [], []])
})

for (const [line, volumes] of variants(
  Object.entries({
    '-f test.yaml down -v': ['anon-tests.tmp.work.1', 'reports'],
    '-f test.yaml rm -sfv': ['anon-tests.tmp.work.1'],
    'down -v': ['anon-db.cache.1', 'data', 'uploads'],
    'down -v --remove-orphans': ['anon-db.cache.1', 'data', 'shared', 'uploads'],
    'down -v web': ['uploads'],
    'down -v tools': ['dumps'],
    '-p shop down -v db tests': ['anon-db.cache.1', 'anon-tests.tmp.work.1', 'reports', 'shared'],
  }),
))
  t.test(`\`${line}\` deletes ${volumes.join(', ')}`, async (t) => {
    t.same(await (await shop(t)).doomed(line), volumes)
  })

t.test('beside `-p`, COMPOSE_FILE still keeps the volumes of other files', async (t) => {
  const environment = { KEY: 'k', COMPOSE_FILE: 'test.yaml' }
  t.same(await (await shop(t)).doomed('-p shop down -v', environment), ['anon-tests.tmp.work.1', 'reports'])
})

t.test("`-p shop down -v` deletes the project's volumes, but no folder's, external or unknown one", async (t) => {
  const { doomed, addVolume, served } = await shop(t)
  const ofCompose = { 'com.docker.compose.project': 'shop' }
  await addVolume('taken', ofCompose, '2026-01-01T10:00:00Z')
  await addVolume('never-used', ofCompose)
  await addVolume('shop_dir-pg', { [STACK_LABEL]: 'shop' })
  await addVolume('shop_blog_data', { [STACK_LABEL]: 'shop_blog' })
  process.chdir(served.folder)
  const own = 'anon-db.cache.1 anon-tests.tmp.work.1 data dumps reports shared taken uploads'
  t.same(await doomed('-p shop down -v'), own.split(' '))
})

t.test('`-p shop down -v` changes nothing if it cannot read which volumes the file in its folder keeps', async (t) => {
  const { compose, left } = await shop(t)
  t.match(await compose('-p shop down -v'), { exitCode: 1, stderr: 'KEY' })
  t.same(left('service'), ['db', 'tests', 'tools', 'web'])
})

t.test('kill ends the one-off commands of its services, and no others', async (t) => {
  const { must, left, served } = await shop(t)
  for (const name of ['db', 'tests'])
    await ask(served.socket, 'POST', `/swarmd/services/shop_${name}/one-offs/create`, { body: { Cmd: ['sh'] } })
  await must('kill')
  t.match(left('service').join(' '), /^db tests tests-run-\w+ tools web$/)
})

t.test('a command fails for a project that the user may not see', async (t) => {
  const { served, stopped } = await shop(t)
  await served.swarmctl(['user', 'create', '--role', 'deployer', '--stack', 'blog', 'dora'])
  for (const line of ['compose stop', 'compose kill', 'compose rm -sf', 'compose restart', 'compose down', 'down'])
    t.match(await served.swarmctl(['--as', 'dora', ...line.split(' ')]), {
      exitCode: 1,
      stderr: 'you have no rights for stack shop, but only for blog',
    })
  t.match(await served.swarmctl(['--as', 'dora', 'compose', '-p', 'blog', 'stop']), { exitCode: 0 })
  t.same(stopped(), [])
})
