// What a running task writes to a mounted file of its project outlives everything that replaces the task.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import type { TaskJson } from '../../../src/api/responses/docker-json.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { FILE_TIMEOUT_MS, LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { shell, VolumeLab } from '../../e2e/support/volume-lab.ts'
import { startAppendOnlyStore } from '../../support/backup-stores.ts'

t.setTimeout(FILE_TIMEOUT_MS)
const cluster = await Cluster.form(await namedLab(t, LAB_NAME, { managers: 1, workers: 1 }))
const lab = new VolumeLab(cluster)
const n1 = lab.host('n1')
const root = mkdtempSync(join(projectRoot, '.build/project-'))
t.teardown(() => rmSync(root, { recursive: true }))

/** The entry point changes a file at each start, and the program writes one when it stops. */
const SCRIPT = `echo started >> /conf.d/entry; trap 'cat /stop >> /users; exit' TERM; sleep 1000 & wait`

class Project {
  readonly #stack: string

  constructor(stack: string) {
    this.#stack = stack
    this.save({ users: 'ann\n', 'conf.d/entry': '', 'conf.d/a': 'a1\n', 'conf.d/old': '' })
  }

  save(files: Readonly<Record<string, string>>): void {
    for (const [name, text] of Object.entries(files)) {
      const path = join(root, this.#stack, name)
      mkdirSync(dirname(path), { recursive: true })
      writeFileSync(path, text)
    }
  }

  compose({ version = 1, replicas = 1, order = 'stop-first', others = {}, top = {} } = {}): void {
    const app = {
      ...{ image: 'busybox', pull_policy: 'never', command: ['sh', '-c', SCRIPT], environment: { V: version } },
      volumes: ['./users:/users', './conf.d:/conf.d'],
      deploy: { replicas, update_config: { monitor: '2s', order } },
    }
    this.save({ 'compose.yaml': JSON.stringify({ services: { app, ...others }, ...top }) })
  }

  line(words: string): string {
    return `${words} -f ${join(root, this.#stack, 'compose.yaml')}`
  }

  run(words: string): Promise<string> {
    return lab.swarmctl(this.line(words))
  }

  /** Waits until the slot has one task, which runs and is not `before`. */
  async task(
    slot = 1,
    before = '',
  ): Promise<{ readonly id: string; readonly host: LabHost; readonly container: string }> {
    const filters = encodeURIComponent(JSON.stringify({ service: [`${this.#stack}_app`] }))
    const { ID, NodeID, Status } = await lab.until('one running task', async () => {
      const all = await cluster.api<TaskJson[]>(n1, 'GET', `/tasks?filters=${filters}`)
      const own = all.filter((one) => one.Slot === slot && one.Status.State === 'running')
      return own.length === 1 && own[0]!.ID !== before && own[0]!.DesiredState === 'running' && own[0]
    })
    const host = NodeID === (await cluster.swarmState(n1)).NodeID ? n1 : lab.host('n2')
    return { id: ID, host, container: Status.ContainerStatus?.ContainerID ?? '' }
  }

  /** The words that the script prints. */
  async inside(script: string, slot = 1): Promise<string> {
    const { host, container } = await this.task(slot)
    return (await cluster.docker(host, 'exec', container, 'sh', '-c', script)).trim().split(/\s+/).join(' ')
  }
}

t.test(
  'a write outlives a kill, a power cut, updates, a drain and down; what the entry point does is not kept',
  async (t) => {
    const shop = new Project('shop')
    shop.compose()
    await lab.swarmctl('node update --availability pause n1')
    await shop.run('up')
    await lab.swarmctl('service update --force shop_app')
    t.equal(await shop.inside('cat /conf.d/entry'), 'started')
    t.equal(await lab.swarmctl('volume ls -q'), '', 'an unchanged mount has no volume')

    const first = await shop.task()
    await shop.inside('echo bob >> /users; mkdir /conf.d/new; echo b > /conf.d/new/b; rm /conf.d/old; sync')
    await first.host.powerOff()
    await first.host.boot()
    const second = await shop.task(1, first.id)
    t.equal(await shop.inside('cat /users /conf.d/new/b /conf.d/entry; ls /conf.d'), 'ann bob b started a entry new')

    await lab.swarmctl('service update --force shop_app')
    const third = await shop.task(1, second.id)
    await shop.inside('echo cy >> /users')
    await cluster.docker(third.host, 'kill', third.container)
    await shop.task(1, third.id)
    t.equal(await shop.inside('cat /users'), 'ann bob cy')

    await lab.swarmctl('node update --availability active n1')
    await lab.swarmctl('service update --force shop_app')
    for (const [version, order] of [
      [2, 'stop-first'],
      [3, 'start-first'],
    ] as const) {
      await shop.inside(`echo ${order} > /stop`)
      shop.compose({ version, order })
      await shop.run('up')
    }
    const all = 'ann bob cy stop-first start-first'
    await lab.until('the last write of the old task has arrived', async () => (await shop.inside('cat /users')) === all)

    await shop.inside('echo drain > /stop')
    await lab.swarmctl('node update --availability drain n2')
    await lab.runningOn('shop_app', n1)
    t.equal(await shop.inside('cat /users /conf.d/entry'), `${all} drain started`)
    await lab.swarmctl('node update --availability active n2')

    await shop.run('down')
    await shop.run('up')
    t.equal(await shop.inside('cat /users'), `${all} drain`)
    t.match(
      await lab.swarmctl('compose', '-f', join(root, 'shop/compose.yaml'), 'run', '-T', 'app', 'cat', '/users'),
      'drain',
    )
    await shop.run('down')
  },
)

t.test('written files go on after down beside other data, and become data only with a choice', async (t) => {
  const both = new Project('both')
  both.compose()
  await both.run('up')
  both.save({ users: 'zed\n' })
  t.notMatch((await n1.swarmctl(both.line('up').split(' '))).stderr, 'did not say', 'no file is an answer too')
  await both.inside('echo new > /conf.d/b')
  await lab.volume('both_app.written.1')
  const top = { 'x-swarmctl': { mounts: { './conf.d': 'data' } } }
  both.compose({ top })
  await t.rejects(both.run('up'), /compose .*cp app:\/conf.d\/\. \.\/conf.d\n.*--leave-volume both_app.written.1/)
  await lab.swarmctl(`compose -p both cp app:/conf.d/. ${join(root, 'both/conf.d')}`)
  await both.run('up --leave-volume both_app.written.1')
  t.equal(await both.inside('cat /conf.d/b'), 'new')
  await both.run('down')
  await both.run('up')
  await both.run('down')
})

t.test('a first write at the very end of a drained task follows it', async (t) => {
  const late = new Project('late')
  late.compose()
  await late.run('up')
  const { host } = await late.task()
  await late.inside('echo last > /stop')
  await lab.swarmctl(`node update --availability drain ${host.name}`)
  await lab.volume('late_app.written.1', ({ Node, State }) => Node !== host.name && State === 'in use')
  await lab.until('the task has the file', async () => (await late.inside('cat /users').catch(String)) === 'ann last')
  t.pass('the write is kept')
  await lab.swarmctl(`node update --availability active ${host.name}`)
  await late.run('down')
})

t.test(
  'up refuses another version of a written file until a side is chosen, and a rollback takes that back',
  async (t) => {
    const blog = new Project('blog')
    blog.compose({ replicas: 2 })
    await blog.run('up')
    await lab.swarmctl('user create dev --role deployer --stack blog')
    await blog.inside('echo bob >> /users; echo b > /conf.d/b')
    await blog.inside('echo eve >> /users', 2)
    const both = async (): Promise<string> =>
      `${await blog.inside('cat /users')}; ${await blog.inside('cat /users', 2)}`

    blog.save({ users: 'zed\n' })
    t.match(
      await lab.refusal(blog.line('--as dev up')),
      /has changed \.\/users.*--send \.\/users.*--use-volume blog_app\.written\.1/s,
    )
    blog.save({ users: 'ann\n', 'conf.d/a': 'a2\n' })
    await blog.run('--as dev up')
    t.equal(await blog.inside('cat /conf.d/a /conf.d/b'), 'a2 b', 'another file of the folder is no conflict')
    t.equal(await both(), 'ann bob; ann eve')

    blog.save({ users: 'zed\n' })
    await blog.run('--as dev up --send ./users')
    t.equal(await both(), 'zed; zed')
    t.match(await blog.run('up'), /is unchanged/)
    await lab.swarmctl('stack rollback blog')
    t.equal(await both(), 'ann bob; ann eve')

    await blog.run('--as dev up --use-volume blog_app.written.1')
    t.equal(await both(), 'ann bob; ann eve')
    t.match(await blog.run('up'), /is unchanged/)
    await blog.run('down')
    blog.save({ users: 'third\n' })
    t.match(await lab.refusal(blog.line('up')), 'has changed ./users')
  },
)

t.test('a failed release takes its writes with it, and a backup has the others', async (t) => {
  const wiki = new Project('wiki')
  wiki.compose()
  await wiki.run('up')
  await wiki.inside('echo bob >> /users')
  // It fails once the new task of `app` has written.
  const check = {
    ...{ image: 'busybox', pull_policy: 'never', command: 'sleep 1000', stop_signal: 'SIGKILL', depends_on: ['app'] },
    healthcheck: { test: 'false', interval: '1s', retries: 1 },
  }
  wiki.compose({ version: 2, others: { check } })
  const failing = lab.refusal(wiki.line('up --first-start 15s --rollback-on-failure'))
  await lab.until('app is up', async () => (await lab.swarmctl('service ls')).includes('wiki_check'))
  await wiki.inside('echo broken > /users')
  await failing
  t.equal(await wiki.inside('echo $V; cat /users'), '1 ann bob')

  const store = await startAppendOnlyStore(cluster.lab, join(root, 'store'))
  t.teardown(() => store.kill())
  await lab.swarmctl('backup init', ...store.args)
  await wiki.inside('echo cy >> /users')
  await lab.swarmctl('backup run')
  await wiki.inside('echo later >> /users')
  await lab.swarmctl('backup restore wiki_app.written.1')
  t.equal(await wiki.inside('cat /users'), 'ann bob cy')
  await wiki.run('down')
})

t.test('a path that x-swarmctl.mounts calls files loses its changes, and too large a file is a problem', async (t) => {
  const demo = new Project('demo')
  demo.compose({ top: { 'x-swarmctl': { mounts: { './users': 'files' } } } })
  t.match(await demo.run('up'), /users .*changes there are lost with the task/)
  await demo.inside('echo bob >> /users; truncate -s 65M /conf.d/large; ln -s /etc/hostname /conf.d/link')
  await lab.until('status names the file', async () => (await n1.swarmctl(['status'])).stdout.includes('/conf.d/large'))
  await lab.swarmctl('service update --force demo_app')
  t.equal(await demo.inside('cat /users; readlink /conf.d/link'), 'ann /etc/hostname')
  await demo.run('down')
  for (const host of cluster.lab.hosts)
    await lab.until(
      'the copies are gone',
      async () => (await shell(host, `find ${host.paths.engineData}/swarmd-task-files -name state.json`)) === '',
    )
})
