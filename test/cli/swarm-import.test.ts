// `swarm import` against swarmd's API over real stores: what one cluster has is made in another, once, and stacks are there what their
// files say. Contents of secrets need engines: test/e2e/swarm-import.test.ts.

import { existsSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { projectRoot } from '../../lab/layout.ts'
import { nodeInfoOf } from '../../src/manager/placement/cluster-map.ts'
import { updateTo } from '../../src/manager/store/types.ts'
import { folderTies } from '../../src/manager/tasks/folder-ties.ts'
import { slotOf } from '../../src/manager/tasks/mount-settings.ts'
import { volumeFilter } from '../../src/manager/volumes/placement/volume-filter.ts'
import { asDockerEngine } from '../support/as-docker-engine.ts'
import { aNode, aTask, statusOf } from '../support/objects.ts'
import { serveSwarm } from '../support/served-api.ts'
import { type Ran, swarmctl } from './compose-run.ts'

type Test = Pick<typeof t, 'teardown'>

async function serve(test: Test, Hostname = 'n1', isEngine = false) {
  const { folder, socket, cluster } = await serveSwarm(test)
  const description = { Hostname }
  cluster.apply([
    { kind: 'create', object: aNode('worker', { spec: { Role: 'worker', Availability: 'active' }, description }) },
  ])
  const environment = { HOME: folder, DOCKER_HOST: isEngine ? await asDockerEngine(test, socket) : `unix://${socket}` }
  const run = (words: readonly string[], stdin = ''): Promise<Ran> => swarmctl(words, environment, stdin)
  return {
    cluster,
    run,
    path: (name: string) => join(folder, name),
    write: (name: string, text: string) => {
      writeFileSync(join(folder, name), text)
      return join(folder, name)
    },
    must: async (...words: readonly string[]) => {
      const { exitCode, stdout, stderr } = await run(words)
      if (exitCode !== 0) throw new Error(`${words.join(' ')}: ${exitCode} ${stderr}`)
      return stdout
    },
  }
}

const STACK = `services:
  web:
    image: "nginx:1"
    secrets: [key]
    configs: [{source: page, target: /index.html, mode: 0440}]
    networks: {front: {aliases: [www]}}
    ports: [{target: 80, published: 8080, mode: host}]
    environment: {A: "1"}
    healthcheck: {test: "true", interval: 3s}
    volumes: ["data:/data"]
    deploy: {replicas: 2, labels: {x: y}, placement: {constraints: [node.labels.ssd == yes]}, update_config: {order: start-first}}
  agent: {image: "agent:1", deploy: {mode: global}}
  migrate: {image: "job:1", deploy: {mode: replicated-job}}
networks: {front: {attachable: true, driver_opts: {encrypted: ""}}}
volumes: {data: }
secrets: {key: {file: ./key.txt}}
configs: {page: {file: ./page.html}}
`

/** A cluster with a stack, and things of no stack. */
async function source(test: Test) {
  const cluster = await serve(test)
  const key = cluster.write('key.txt', 'hidden')
  cluster.write('page.html', '<p>Hello\n')
  const stack = cluster.write('stack.yml', STACK)
  await cluster.must('stack', 'deploy', '-d', '--resolve-image', 'never', '-c', stack, 'shop')
  await cluster.must('network', 'create', '-d', 'overlay', '--subnet', '10.9.8.0/24', 'plain')
  await cluster.must(
    ...['service', 'create', '-d', '--no-resolve-image', '--name', 'alone'],
    ...['--network', 'plain', '--network', 'shop_front', '--secret', 'shop_key', 'busybox'],
  )
  await cluster.must('swarm', 'update', '--task-history-limit', '3')
  await cluster.must('node', 'update', '--label-add', 'ssd=yes', 'n1')
  const file = cluster.path('swarm.yml')
  await cluster.must('swarm', 'import', '--no-secrets', '-o', file)
  return { ...cluster, key, stack, file }
}

t.test('what one cluster has is made in another, once, and its stack is what its file says', async (t) => {
  const from = await source(t)
  const to = await serve(t)
  t.equal(statSync(from.file).mode & 0o777, 0o600, 'for its owner alone')
  const apply = ['swarm', 'import', '--apply', from.file, '--secret', `shop_key=${from.key}`, '-d', '--yes']
  const first = await to.run(apply)
  t.equal(first.exitCode, 0, first.stderr)
  t.match(first.stdout, /~ swarm default\n +~ Orchestration\.TaskHistoryRetentionLimit: 5 → 3/)
  t.match(first.stdout, /\+ Labels\.ssd: yes/)
  t.match(first.stdout, 'jobs shop_migrate: run again here')
  const made = [...first.stdout.matchAll(/^(?:Creating|Updating) .*$/gm)].map(([line]) => line.replace(/ \(id.*/, ''))
  t.strictSame(
    made.filter((line) => line.startsWith('Creating')),
    [
      ...['network plain', 'network shop_default', 'network shop_front', 'secret shop_key', 'config shop_page'],
      ...['service alone', 'service shop_agent', 'service shop_migrate', 'service shop_web'],
    ].map((what) => `Creating ${what}`),
  )

  const again = await to.run(apply)
  t.equal(again.exitCode, 0, again.stderr)
  t.match(again.stdout, /: nothing to do\./)
  t.notMatch(again.stdout, /Creating|Updating/)

  const plan = await to.run(['stack', 'plan', '--resolve-image', 'never', '-c', from.stack, 'shop'])
  t.match(plan.stdout, /nothing to do/)
  t.equal(plan.exitCode, 0)
  const copy = to.path('copy.yml')
  await to.must('swarm', 'import', '--no-secrets', '-o', copy)
  t.equal(readFileSync(copy, 'utf8'), readFileSync(from.file, 'utf8'), 'the copy has the same file')
})

t.test('an import that was interrupted goes on where it was', async (t) => {
  const from = await source(t)
  const to = await serve(t)
  await to.must('network', 'create', '-d', 'overlay', '--subnet', '10.9.8.0/24', 'plain')
  await to.must('secret', 'create', 'shop_key', from.key)
  const { exitCode, stdout, stderr } = await to.run(['swarm', 'import', '--apply', from.file, '-d', '-y'])
  t.equal(exitCode, 0, stderr)
  t.notMatch(stdout, /Creating (network plain|secret)/)
  t.equal(to.cluster.store.list('network').filter(({ spec }) => spec.Name === 'plain').length, 1)
  t.equal(to.cluster.store.list('service').length, 4)
})

t.test('it asks first, and changes nothing without a yes', async (t) => {
  const from = await source(t)
  const to = await serve(t)
  const words = ['swarm', 'import', '--apply', from.file, '-d']
  const lacking = await to.run(words)
  t.equal(lacking.exitCode, 1)
  t.match(lacking.stderr, '  --secret shop_key=FILE\nNothing was changed.')
  words.push('--secret', `shop_key=${from.key}`)
  const refused = await to.run(words, 'n\n')
  t.equal(refused.exitCode, 1)
  t.match(refused.stdout, /\+ service shop_web[\s\S]*Make these changes\? \[y\/N\] $/)
  t.equal(refused.stderr, 'Nothing was changed.\n')
  t.equal(to.cluster.store.list('service').length, 0)
  t.equal((await to.run(words, 'y\n')).exitCode, 0)
  t.equal(to.cluster.store.list('service').length, 4)
})

t.test('one service comes with what it needs, and a stack with all that is its own', async (t) => {
  const from = await source(t)
  const names = async (...only: readonly string[]) => {
    const text = await from.must('swarm', 'import', '--no-secrets', ...only.flatMap((each) => ['--only', each]))
    return [...text.matchAll(/^ {2}(?! )([\w.-]+):$/gm)]
      .map(([, name]) => name)
      .filter((name) => !/^(n\d|Spec)/.test(name!))
  }
  t.strictSame((await names('service=alone')).slice(-4), ['plain', 'shop_front', 'shop_key', 'alone'])
  t.strictSame((await names('stack=shop')).slice(-6), [
    ...['shop_front', 'shop_key', 'shop_page', 'shop_agent', 'shop_migrate', 'shop_web'],
  ])
  const { stderr } = await from.run(['swarm', 'import', '--no-secrets', '--only', 'stack=none'])
  t.equal(stderr, 'no such stack: none\n')
})

t.test('flags of one half are refused in the other, and a passphrase is never guessed', async (t) => {
  const { run, write } = await source(t)
  const says = async (...words: readonly string[]) => (await run(['swarm', 'import', ...words])).stderr
  t.equal(await says('--yes'), '--yes is for --apply\n')
  t.equal(await says('--quiet'), '--quiet is for --apply\n')
  t.equal(await says('--apply', 'x', '--image', 'y'), '--image has no meaning beside --apply\n')
  t.equal(await says('--apply', 'x', '--output', 'y'), '--output has no meaning beside --apply\n')
  t.match(await says(), 'use --passphrase-file')
  t.match(await says('--passphrase-file', write('empty', '\n')), 'no passphrase was given')
  t.match(await says('--passphrase-file', 'absent'), /^open absent: no such file or directory/)
  t.match(await says('--apply', 'absent.yml'), /^open absent\.yml: no such file or directory/)
})

t.test('services come with the registry’s credentials, and are waited for as long as one wants', async (t) => {
  const from = await source(t)
  const to = await serve(t)
  const flags = ['--secret', `shop_key=${from.key}`, '--yes', '--with-registry-auth', '--timeout', '10ms']
  const { exitCode, stderr } = await to.run(['swarm', 'import', '--apply', from.file, ...flags])
  t.equal(exitCode, 1)
  t.match(stderr, /^not converged after 10ms:\n {2}alone: /m)
  t.match(
    await to.run(['swarm', 'import', '--apply', from.file, ...flags]),
    { exitCode: 1, stdout: /nothing to do/, stderr: /^not converged after 10ms:/m },
    'a second run waits too',
  )
  const services = to.cluster.store.list('service')
  t.strictSame(
    services.map(({ registryAuth }) => Buffer.from(registryAuth, 'base64url').toString()),
    services.map(() => '{}'),
  )
})

/** A cluster in which the service db has run on n1. */
async function withData(test: Test) {
  const from = await serve(test)
  await from.must('service', 'create', '-d', '--no-resolve-image', '--name', 'db', '--mount', 'src=data,dst=/d', 'db:1')
  const { id } = from.cluster.store.byName('service', 'db')!
  const task = aTask('task1', id, { serviceName: 'db', nodeId: 'worker', status: statusOf('running') })
  from.cluster.apply([{ kind: 'create', object: task }])
  const file = from.path('swarm.yml')
  const { stderr } = await from.run(['swarm', 'import', '-o', file])
  return { file, stderr }
}

t.test('the file says where data is, and the import tells the cluster and does not wait for that node', async (t) => {
  const { file, stderr } = await withData(t)
  t.match(stderr, 'Note: node n1 has data of db\n')
  t.match(readFileSync(file, 'utf8'), /^format: 2\n[\s\S]*^places:\n {2}db\.1: n1\n/m)
  const to = await serve(t, 'n3')
  const applied = await to.run(['swarm', 'import', '--apply', file, '--yes', '--timeout', '1ms'])
  t.strictSame([applied.exitCode, applied.stderr], [0, ''])
  t.match(applied.stdout, 'Creating service db\nService db waits for its data on n1, not in this cluster yet\n')
  t.match(
    to.cluster.store.volumesOfSlot('db', 1).map(({ spec }) => spec.Name),
    ['data'],
  )
  const again = await to.run(['swarm', 'import', '--apply', file, '--yes'])
  t.strictSame([again.exitCode, again.stderr], [0, ''])
  t.match(again.stdout, 'nothing to do')
})

t.test('the export names a volume that is deleted with its task', async (t) => {
  const { must, run } = await serve(t)
  await must('service', 'create', '-d', '--no-resolve-image', '--name', 'db', '--mount', 'dst=/data', 'db:1')
  t.match((await run(['swarm', 'import'])).stderr, 'Note: service db: the volume at /data has no name')
})

t.test('a network in the subnet of the ingress network gets a free one, and keeps it', async (t) => {
  const to = await serve(t)
  await to.must('network', 'create', '-d', 'overlay', '--ingress', '--subnet', '10.0.0.0/24', 'ingress')
  await to.must('network', 'create', '-d', 'overlay', '--subnet', '10.0.2.0/23', 'here')
  const network = (third: number): string =>
    `{IPAM: {Config: [{Subnet: 10.0.${third}.0/24, Gateway: 10.0.${third}.1}]}}`
  const file = to.write('swarm.yml', `format: 2\nnetworks: {first: ${network(0)}, second: ${network(1)}}\n`)
  const apply = ['swarm', 'import', '--apply', file, '--yes']
  t.match(await to.must(...apply), 'network first: gets 10.0.4.0/24')
  const subnet = '{{range .IPAM.Config}}{{.Subnet}}{{end}}'
  t.equal(await to.must('network', 'inspect', '-f', subnet, 'first', 'second'), '10.0.4.0/24\n10.0.1.0/24\n')
  t.match(await to.must(...apply), 'nothing to do')
})

t.test('a Docker Swarm, in which slots do not return, gets a constraint instead, and keeps it', async (t) => {
  const { file } = await withData(t)
  const to = await serve(t, 'n3', true)
  const { exitCode, stdout, stderr } = await to.run(['swarm', 'import', '--apply', file, '--yes', '--timeout', '1ms'])
  t.equal(exitCode, 0, stderr)
  t.match(stdout, 'db: pinned to its data on n1')
  const { TaskTemplate } = to.cluster.store.byName('service', 'db')!.spec
  t.strictSame(TaskTemplate?.Placement?.Constraints, ['node.hostname == n1'])
  t.match(await to.must('swarm', 'import', '--apply', file), 'nothing to do')
})

t.test('a file of format 1 is imported whole, with a warning about its data', async (t) => {
  const to = await serve(t)
  to.cluster.addIngress()
  const file = join(projectRoot, 'test/cli/golden/import-format-1.yml')
  const passphrase = ['--passphrase-file', to.write('passphrase', 'kept\n')]
  const { exitCode, stderr } = await to.run(['swarm', 'import', '--apply', file, ...passphrase, '-d', '--yes'])
  t.equal(exitCode, 0, stderr)
  t.match(stderr, /^Warning: the file does not say which node has the data of db, which may start on an empty/)
  const { store } = to.cluster
  t.strictSame(
    (['service', 'network', 'secret', 'config'] as const).flatMap((kind) =>
      store
        .list(kind)
        .map(({ spec }) => spec.Name ?? '')
        .toSorted(),
    ),
    [
      ...['db', 'shop_a', 'shop_b', 'site', 'web', 'front', 'ingress', 'shop_default'],
      ...['kept_secret', 'shop_s', 'kept_config'],
    ],
  )
})

t.test('a secret that cannot be read fails the export, unless a flag allows that', async (t) => {
  const { must, run, write, path } = await serve(t)
  await must('secret', 'create', '--template-driver', 'golang', 'filled', write('text', 'x'))
  const words = ['swarm', 'import', '-o', path('swarm.yml'), '--passphrase-file', write('passphrase', 'p\n')]
  const failed = await run(words)
  t.equal(failed.exitCode, 1)
  t.match(failed.stderr, /^Secret filled could not be read: it is a template.*\nNo file was written/)
  t.notOk(existsSync(path('swarm.yml')))
  const skipped = await run([...words, '--skip-unread-secrets'])
  t.equal(skipped.exitCode, 0)
  t.match(skipped.stderr, 'Secret filled could not be read')
  t.ok(existsSync(path('swarm.yml')))
})

t.test('a replica whose node has yet to join does not start on the volume of another replica', async (t) => {
  const to = await serve(t)
  const TaskTemplate = { ContainerSpec: { Image: 'db:1', Mounts: [{ Type: 'volume', Source: 'data', Target: '/d' }] } }
  const db = { TaskTemplate, Mode: { Replicated: { Replicas: 2 } } }
  const file = to.write('db.yml', `format: 2\nplaces: {db.1: n1, db.2: n2}\nservices: {db: ${JSON.stringify(db)}}\n`)
  await to.must('swarm', 'import', '--apply', file, '--yes', '-d')
  const { store } = to.cluster
  const { id, spec } = store.byName('service', 'db')!
  const tasks = [1, 2].map((slot) => aTask(`task${slot}`, id, { serviceName: 'db', slot, spec: spec.TaskTemplate! }))
  to.cluster.apply(tasks.map((object) => ({ kind: 'create', object })))
  const n1 = nodeInfoOf(store.get('node', 'worker')!, store)
  t.strictSame(
    tasks.map((task) => volumeFilter(store, task, [])?.check(n1)),
    [true, false],
  )
})

t.test(
  'a replica waits for the node with its folder, but not for one with its logs or an unwanted folder',
  async (t) => {
    const to = await serve(t)
    const binding = (Source: string, Target: string, Labels = {}): string =>
      JSON.stringify({
        Labels,
        TaskTemplate: { ContainerSpec: { Image: 'app:1', Mounts: [{ Type: 'bind', Source, Target }] } },
      })
    const services = [
      `wiki: ${binding('/srv/wiki/', '/data')}`,
      `web: ${binding('/srv/logs', '/var/log/web')}`,
      `cache: ${binding('/srv/cache', '/data', { 'io.swarmctl.binds': 'anywhere' })}`,
    ]
    const file = to.write(
      'f.yml',
      `format: 2\nplaces: {wiki.1: n2, web.1: n2, cache.1: n2}\nservices: {${services.join()}}\n`,
    )
    const { stdout, stderr } = await to.run(['swarm', 'import', '--apply', file, '--yes', '-d'])
    t.match(stdout, 'wiki: starts only with its data on n2')
    t.match(stderr, 'cache, web may start on another node')
    const { store } = to.cluster
    const ties = (name: string) =>
      folderTies(store, slotOf(store.byName('service', name)!, 1)).map(({ record }) => [
        record.nodeId,
        record.spec.Name,
      ])
    t.strictSame(['wiki', 'web', 'cache'].map(ties), [[['n2', '/srv/wiki']], [], []])

    const node = store.get('node', 'worker')!
    const BindSources = { '/srv/wiki': 'network' } as const
    to.cluster.apply([updateTo({ ...node, description: { ...node.description, BindSources } })])
    t.strictSame(ties('wiki'), [], 'nor for a folder that another node has on a share')
  },
)
