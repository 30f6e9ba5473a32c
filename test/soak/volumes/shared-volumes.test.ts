// Services that share volumes, on real engines: they start on one node, come together and leave it together with their data, and a
// one-shot service runs once through all that.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { VolumeLab } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(600_000)
const lab = new VolumeLab(cluster)

async function deploy(services: object): Promise<void> {
  const file = join(cluster.lab.host('n1').paths.dir, 'stack.yml')
  writeFileSync(file, JSON.stringify({ services, volumes: { va: {}, vb: {}, dumps: {} } }))
  await lab.swarmctl(`stack deploy --resolve-image never -c ${file} app`)
}

function onWorker(
  script: string,
  volumes: readonly string[],
  deploy: object = { update_config: { monitor: '1s' } },
): object {
  return {
    image: 'busybox',
    pull_policy: 'never',
    stop_grace_period: '1s',
    command: ['sh', '-c', script],
    volumes,
    deploy: { placement: { constraints: ['node.role==worker'] }, ...deploy },
  }
}

function services(version: string): object {
  return {
    init: { ...onWorker(`echo ${version} >>/a/runs`, ['va:/a']), restart: 'no' },
    a: { ...onWorker('exec pause', ['va:/a']), depends_on: { init: { condition: 'service_completed_successfully' } } },
    b: onWorker('test -e /b/rows || echo rows >/b/rows; exec pause', ['vb:/b']),
  }
}

const JOINERS = {
  backup: onWorker('cat /a/runs /b/rows >/dumps/last', ['va:/a:ro', 'vb:/b:ro', 'dumps:/dumps'], {
    mode: 'replicated-job',
  }),
  viewer: {
    ...onWorker('exec pause', ['va:/a:ro', 'dumps:/dumps:ro']),
    depends_on: { backup: { condition: 'service_completed_successfully' } },
  },
}

const nodeOf = async (volume: string): Promise<string> =>
  (await lab.volume(`app_${volume}`, ({ State }) => State === 'in use')).Node
const read = (service: string, path: string): Promise<string> => lab.swarmctl(`exec app_${service}.1 -- cat ${path}`)

async function allRunOn(name: string): Promise<void> {
  for (const service of ['a', 'b', 'viewer']) await lab.runningOn(`app_${service}`, cluster.lab.host(name))
}

t.test('volumes that a backup job joins come together, and leave their node together', async (t) => {
  t.setTimeout(600_000)
  await deploy(services('v1'))
  t.not(await nodeOf('va'), await nodeOf('vb'), 'nothing joins them yet')
  await deploy({ ...services('v1'), ...JOINERS })
  const first = await nodeOf('va')
  await allRunOn(first)
  t.equal(await read('viewer', '/dumps/last'), 'v1\nrows\n', 'the job has read both volumes')

  const second = first === 'n2' ? 'n3' : 'n2'
  await lab.swarmctl(`node update --availability drain ${first}`)
  await allRunOn(second)
  t.equal(await read('viewer', '/dumps/last'), 'v1\nrows\n', 'the volume of the job has moved too')

  await cluster.lab.host(second).powerOff()
  await lab.task('app_a', ({ Status }) => Status.Err?.startsWith(`waiting for node ${second}`))
  await cluster.lab.host(second).boot()
  await allRunOn(second)
  await deploy({ ...services('v1'), ...JOINERS })
  t.equal(await read('a', '/a/runs'), 'v1\n', 'a move, a drain, a reboot and an unchanged deploy do not run `init`')
  await deploy({ ...services('v2'), ...JOINERS })
  t.equal(await read('a', '/a/runs'), 'v1\nv2\n', 'a new spec does')
})
