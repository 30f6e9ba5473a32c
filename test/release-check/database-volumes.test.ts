// Outside a project, a database keeps the data in its image's `VOLUME`: also one that the last release has started, and on a worker of it.

import { rm, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../lab/lab-host.ts'
import { readState } from '../../lab/state.ts'
import { Cluster } from '../e2e/support/cluster.ts'
import { bareLab } from '../e2e/support/fresh-cluster.ts'
import { mustDocker } from '../e2e/support/registry.ts'
import { LAST_RELEASE, releasedBuild } from '../support/released-build.ts'

const WAIT_MS = 180_000
const LONG = { timeout: 900_000 }
const SERVER = `printf '#!/bin/sh\\nmkdir -p $PGDATA; exec sleep 9999\\n' >/bin/postgres; chmod +x /bin/postgres`
const IMAGES = { 'store:17': ['/pg/data', '/pg/data'], 'store:18': ['/pg', '/pg/18'] }

t.setTimeout(3_000_000)
const lab = await bareLab(t)
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]
const current = readState(lab.dir)?.hosts[0]?.swarmd ?? {}
const released = { ...current, program: join(await releasedBuild(LAST_RELEASE), 'swarmd.mjs') }
for (const host of lab.hosts) {
  await host.restartSwarmd(released)
  await mustDocker(host, ['run', '--name', 'base', '--network', 'none', 'busybox', 'sh', '-c', SERVER])
  for (const [image, [volume, directory]] of Object.entries(IMAGES)) {
    const changes = [`VOLUME ${volume}`, `ENV PGDATA=${directory}`, 'CMD ["postgres"]']
    await mustDocker(host, ['commit', ...changes.flatMap((change) => ['--change', change]), 'base', image])
  }
}
const cluster = await Cluster.form(lab, 'swarmd', (host) => (host === n1 ? 'manager' : 'worker'))
const swarmctl = (line: string): Promise<string> => cluster.swarmctl(n1, ...line.split(' '))

function create(name: string, flags = '--init', command = ''): Promise<string> {
  const offline = '--no-resolve-image -l io.swarmctl.pull-policy=never --update-monitor 1s --restart-delay 1s'
  return swarmctl(
    `service create -q --name ${name} --stop-grace-period 1s ${offline} ${flags} store:17 ${command}`.trim(),
  )
}

async function deploy(): Promise<string> {
  const file = join(lab.dir, 'shop.yml')
  await writeFile(
    file,
    'services: {db: {image: "store:17", init: true, pull_policy: never, deploy: {update_config: {monitor: 1s}}}}',
  )
  try {
    return await swarmctl(`stack deploy --resolve-image never -c ${file} shop`)
  } finally {
    await rm(file)
  }
}

/** The node and id of the service's running task. */
function taskOf(service: string, unlike = ''): Promise<string> {
  return cluster.waitFor(
    `a task of ${service}`,
    async () => {
      const lines = await swarmctl(
        `service ps -f desired-state=running --format {{.Node}},{{.ID}},{{.CurrentState}} ${service}`,
      )
      const task = /^(.*),Running/m.exec(lines)?.[1]
      return task !== unlike && task
    },
    WAIT_MS,
  )
}

async function files(service: string): Promise<string> {
  await taskOf(service)
  return (await swarmctl(`exec ${service} -- ls /pg/data`)).trim()
}

function write(service: string): Promise<string> {
  return swarmctl(`exec ${service} -- touch /pg/data/rows`)
}

async function crash(service: string): Promise<void> {
  const task = await taskOf(service)
  const host = lab.hosts.find(({ name }) => task.startsWith(`${name},`))!
  await mustDocker(host, ['kill', (await mustDocker(host, ['ps', '-q', '-f', `name=^${service}\\.`])).trim()])
  await taskOf(service, task)
}

function untilListed(volume: string): Promise<unknown> {
  return cluster.waitFor(`the volume ${volume}`, async () => (await swarmctl('volume ls')).includes(volume), WAIT_MS)
}

async function only(host: LabHost): Promise<void> {
  for (const { name } of lab.hosts)
    await swarmctl(`node update --availability ${name === host.name ? 'active' : 'pause'} ${name}`)
}

// On a busy machine, a restart of swarmd can take so long that its node counts as down.
await swarmctl('swarm update --dispatcher-heartbeat 2m')

t.test('tasks of the last release take their data along', LONG, async (t) => {
  const services = ['shop_db', 'crashed', 'drained', 'moved']
  await only(n2)
  await deploy()
  for (const name of services.slice(1)) await create(name)
  for (const name of services) await write(name)
  const state = (): Promise<readonly string[]> =>
    Promise.all([...services.map((name) => taskOf(name)), swarmctl('service inspect -f {{.Spec}} shop_db')])
  const before = await state()
  await swarmctl('swarm update --label-add io.swarmctl-rollout.hold=1')
  for (const host of [n2, n1]) await host.restartSwarmd(current)
  await cluster.waitFor('a leader', async () => (await n1.swarmctl(['node', 'ls'])).stdout.includes('Leader'), WAIT_MS)
  await swarmctl('cluster upgrade --finish')
  for (const name of ['shop_anon-db', ...services.slice(1).map((one) => `anon-${one}`)])
    await untilListed(`${name}.pg.data.1`)
  await deploy()
  t.same(await state(), before, 'neither the upgrade nor an unchanged deployment changes a task or the spec')

  await swarmctl('node update --availability active n1')
  await crash('crashed')
  t.equal(await files('crashed'), 'rows', 'after a crash')
  await swarmctl('stack rm shop')
  await deploy()
  t.equal(await files('shop_db'), 'rows', 'after stack rm')
  await swarmctl('volume move anon-moved.pg.data.1 n1')
  t.match([await files('moved'), await taskOf('moved')], ['rows', /^n1,/], 'after a move')
  await swarmctl('node update --detach=false --availability drain n2')
  for (const name of services)
    t.match([await files(name), await taskOf(name)], ['rows', /^n1,/], `${name} after a drain`)
  await swarmctl('service rm crashed moved')
})

t.test('a worker of the last release mounts the data, and keeps new data in a stack', LONG, async (t) => {
  await swarmctl('node update --availability active n3')
  await swarmctl('volume move anon-drained.pg.data.1 n3')
  t.match([await files('drained'), await taskOf('drained')], ['rows', new RegExp(`^${n3.name},`)])
  await only(n3)
  await create('old_db', '-l com.docker.stack.namespace=old --env PGDATA=/pg/data', 'postgres')
  await write('old_db')
  await untilListed('old_anon-db.pg.data.1')
  await crash('old_db')
  t.equal(await files('old_db'), 'rows')
  await swarmctl('service rm drained old_db')
})

t.test('a new service keeps its data, also for a successor of its name', LONG, async (t) => {
  await only(n1)
  await create('db', '--update-order start-first')
  await create('web', '--init', 'sleep 9999')
  for (const name of ['db', 'web']) {
    await write(name)
    await swarmctl(`service update -q --no-resolve-image --force ${name}`)
  }
  t.same([await files('db'), await files('web')], ['rows', ''], 'another program gets a fresh volume')
  for (const [flags, expected] of [
    ['-l io.swarmctl.image-volumes=drop', ''],
    ['-l io.swarmctl.database=none', ''],
    ['--init', 'rows'],
  ] as const) {
    await swarmctl('service rm db')
    await create('db', flags)
    t.equal(await files('db'), expected, flags)
  }
})

t.test('an image that moves the directory fails the update, and the old task runs on', LONG, async (t) => {
  const task = await taskOf('db')
  const update = 'service update -q --no-resolve-image --image store:18'
  await t.rejects(swarmctl(`${update} db`))
  t.match(
    await swarmctl('service ps --no-trunc db'),
    'service db has its data in /pg/data (volume anon-db.pg.data.1), but the new server',
  )
  t.same([await taskOf('db'), await files('db')], [task, 'rows'])
  await swarmctl(`${update} --mount-add type=volume,src=pg18,dst=/pg db`)
  t.equal((await swarmctl('exec db -- ls /pg')).trim(), '18', 'the way out works')
})
