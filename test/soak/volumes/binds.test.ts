// Bind mounts on real engines. Each host of the lab has its own /etc, so a folder there exists on one node only.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { shell, VolumeLab } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(900_000)
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)
const LABELS = { 'io.swarmctl.pull-policy': 'never' }

/** @returns the warnings */
async function stack(verb: 'plan' | 'deploy', file: object): Promise<string> {
  const path = join(n1.paths.dir, 'stack.yml')
  writeFileSync(path, JSON.stringify(file))
  const detach = verb === 'deploy' ? ['--detach'] : []
  const { code, stderr } = await n1.swarmctl(['stack', verb, ...detach, '--resolve-image', 'never', '-c', path, 'app'])
  if (code !== 0 && code !== 2) throw new Error(stderr)
  return stderr
}

function service(...volumes: readonly string[]): object {
  const command = ['sh', '-c', 'echo row >>/data/rows; exec pause']
  return { image: 'busybox', command, volumes, stop_grace_period: '1s', deploy: { labels: LABELS } }
}

/** The rows that the running task reads. */
async function rowsOn(host: LabHost): Promise<number> {
  const { Status } = await lab.runningOn('app_db', host)
  const read = ['exec', Status.ContainerStatus?.ContainerID ?? '', 'sh', '-c', 'sleep 0.3; wc -l </data/rows']
  return Number(await cluster.docker(host, ...read))
}

async function status(): Promise<string> {
  return (await n1.swarmctl(['status'])).stdout
}

t.test('a replica waits for its folder, stays with it, and says so when a constraint sends it away', async (t) => {
  t.setTimeout(600_000)
  const file = { services: { db: service('/etc/app-db:/data', '/var/run/docker.sock:/var/run/docker.sock') } }
  // A plan leaves out a node that answers late.
  const everywhere = /bind source \/etc\/app-db does not exist on nodes n1.*n3, so its tasks wait/
  await cluster.waitFor('the warning of the plan', async () => everywhere.test(await stack('plan', file)), 300_000)
  await stack('deploy', file)
  await lab.task('app_db', ({ Status }) => Status.Err?.includes('bind source path does not exist on 3 nodes'))
  t.match(await lab.swarmctl('why app_db'), 'create /etc/app-db there')
  await shell(n3, 'mkdir /etc/app-db')
  t.equal(await rowsOn(n3), 1)
  t.match(await stack('plan', file), /does not exist on nodes n1.*n2, so its tasks do not run there/)

  for (const host of [n1, n2]) await shell(host, 'mkdir /etc/app-db')
  t.equal(await stack('plan', file), '')
  await lab.swarmctl('service update --force --update-monitor 1s app_db')
  t.equal(await rowsOn(n3), 2, 'an update')
  await n3.powerOff()
  await lab.task('app_db', ({ Status }) => Status.Err?.includes('node n3, which has the directory /etc/app-db'))
  await n3.boot()
  t.equal(await rowsOn(n3), 3, 'a power cut')

  await lab.swarmctl('node update --availability drain n3')
  await lab.until('status', async () => (await status()).includes('n3//etc/app-db'))
  await lab.swarmctl('service update --constraint-add node.hostname==n2 app_db')
  t.equal(await rowsOn(n2), 1)
  await lab.until('status', async () => (await status()).includes('app_db has left its data in /etc/app-db on node n3'))
  t.comment(await status())
  await lab.swarmctl('node update --availability active n3')
  const { NodeID } = await cluster.swarmState(n3)
  await lab.swarmctl(`service update --constraint-rm node.hostname==n2 --constraint-add node.id==${NodeID} app_db`)
  t.equal(await rowsOn(n3), 4, 'the way back')
  await lab.swarmctl('volume rm n2//etc/app-db')
  t.notMatch(await status(), 'has left its data')
  t.equal(await shell(n2, 'cat /etc/app-db/rows'), 'row\n', 'dismissing deletes no file')
})

t.test('a service of the docker CLI goes to the node with its source', async (t) => {
  t.setTimeout(300_000)
  await shell(n2, 'touch /etc/app.conf')
  const create = 'service create --detach --no-resolve-image --label io.swarmctl.pull-policy=never --name app_web'
  const mount = '--mount type=bind,source=/etc/app.conf,target=/app.conf,readonly'
  await cluster.docker(n1, ...`${create} --replicas 3 ${mount} busybox pause`.split(' '))
  await lab.runningOn('app_web', n2)
  t.same((await cluster.docker(n1, 'service', 'ps', '--format', '{{.Node}}', 'app_web')).trim().split('\n'), [
    'n2',
    'n2',
    'n2',
  ])
})

t.test('a plan tells that a volume on a node keeps its options', async (t) => {
  t.setTimeout(300_000)
  const withSize = (size: string): object => ({
    services: { tmp: service('ram:/data') },
    volumes: { ram: { driver_opts: { type: 'tmpfs', device: 'tmpfs', o: `size=${size}` } } },
  })
  await cluster.docker(n2, ...'volume create -o type=tmpfs -o device=tmpfs -o o=size=1m app_ram'.split(' '))
  t.equal(await stack('plan', withSize('1m')), '')
  t.match(
    await stack('plan', withSize('2m')),
    'volume app_ram: it exists with another driver or other driver_opts on node n2',
  )
})

t.test('a renamed database starts only when its old self has ended', async (t) => {
  t.setTimeout(300_000)
  await shell(n2, 'mkdir /etc/app-rows')
  const create = (name: string): Promise<string> =>
    lab.swarmctl(
      `service create --detach --no-resolve-image --label io.swarmctl.pull-policy=never --name ${name} --stop-grace-period 5s --mount type=bind,source=/etc/app-rows,target=/d busybox sh -c`,
      `while :; do echo ${name} >>/d/log; sleep 0.1; done`,
    )
  await create('first')
  await lab.runningOn('first', n2)
  await lab.swarmctl('service rm first')
  await create('second')
  await lab.until(
    'the new one writes',
    async () => Number(await shell(n2, 'grep -c second /etc/app-rows/log || true')) > 5,
  )
  t.equal(await shell(n2, 'uniq /etc/app-rows/log'), 'first\nsecond\n')
  await lab.swarmctl('service rm second')
})

t.test('a service starts on a volume that was removed by name and restored by hand, and its copy stays', async (t) => {
  t.setTimeout(300_000)
  for (const name of ['n1', 'n3']) await lab.swarmctl(`node update --availability pause ${name}`)
  await lab.swarmctl(
    'service create --detach --no-resolve-image --label io.swarmctl.pull-policy=never --name restored --stop-grace-period 1s --mount source=rows,target=/d busybox sh -c',
    'echo row >>/d/rows; exec pause',
  )
  await lab.runningOn('restored', n2)
  for (const name of ['n1', 'n3']) await lab.swarmctl(`node update --availability active ${name}`)
  await lab.swarmctl('volume copy rows n3')
  await lab.volume('rows', ({ Copies }) => Copies.length > 0)
  await lab.swarmctl('service scale restored=0')
  await lab.until(
    'the volume is removed',
    async () => (await n2.docker(['volume', 'rm', 'rows'], { to: 'swarmd' })).code === 0,
  )
  const inVolume = (host: LabHost, name: string, command: string): Promise<string> =>
    cluster.docker(host, ...`run --rm --pull never --network none -v ${name}:/d busybox sh -c`.split(' '), command)
  await inVolume(n2, 'rows', 'echo restored >/d/rows')
  await lab.swarmctl('service scale restored=1')
  t.equal((await inVolume(n2, 'rows', 'cat /d/rows')).trim(), 'restored\nrow')
  const kept = await lab.volume(/^rows\.lost-/, ({ Node }) => Node === 'n3')
  t.equal((await inVolume(n3, kept.Name, 'cat /d/rows')).trim(), 'row')
})
