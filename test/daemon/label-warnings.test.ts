// Mistyped settings through swarmctl and the API: every command that writes labels warns once, and a stored label blocks nothing.

import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { volumeLines } from '../../src/manager/volumes/advice/problems.ts'
import { swarmctl } from '../cli/compose-run.ts'
import { UNSTORED } from '../support/objects.ts'
import { serveSwarm } from '../support/served-api.ts'

const { folder, socket, cluster } = await serveSwarm(t)
const run = (line: string) => swarmctl(line.split(' '), { HOME: folder, DOCKER_HOST: `unix://${socket}` }, 'data')
await run('network create -d overlay --ingress ingress')
const nodeId = cluster.store.list('node')[0]?.id
const CREATE = 'service create -d --no-resolve-image --name'

async function warnings(line: string, exitCode = 0): Promise<readonly string[]> {
  const ran = await run(line)
  t.equal(ran.exitCode, exitCode, `${line}: ${ran.stderr}`)
  return ran.stderr.split('\n').filter((text) => text.includes('has no effect'))
}

t.test('each command that writes labels warns once', async (t) => {
  for (const [line, expected] of Object.entries({
    [`${CREATE} a --label io.swarmctl.htp=a.test busybox`]: 'did you mean io.swarmctl.http?',
    [`${CREATE} b --container-label io.swarmctl.drain=1s busybox`]:
      'on a container: set it on a service. In a Compose file, it goes into deploy.labels',
    [`${CREATE} c --mount src=v,dst=/v,volume-label=io.swarmclt.copies=1 busybox`]: 'did you mean io.swarmctl.copies?',
    [`${CREATE} d --label io.swarmctl.http=d.test --label io.swarmctl.basic-auth=u busybox`]: 'the routes are open',
    'service update -d --label-add io.swarmctl.drian=1s a': 'did you mean io.swarmctl.drain?',
    'network create -d overlay --label io.swarmctl.drain=1s n': 'on a network: set it on a service',
    [`node update --label-add io.swarmctl.clean-up=24h ${nodeId}`]: 'on a node: set it on the cluster',
    'secret create --label io.swarmctl.colour=red s -': 'there is no such setting',
    'swarm update --label-add io.swarmclt.rebalance=on-join': 'did you mean io.swarmctl.rebalance?',
  })) {
    const said = await warnings(line)
    t.match(said, [expected], line)
    t.equal(said.length, 1, line)
  }
  t.same(await warnings('service scale -d a=2'), [], 'stored labels have had their warning')
})

t.test('plan and deploy name the object, once', async (t) => {
  const file = join(folder, 'shop.yml')
  writeFileSync(
    file,
    `services: {web: {image: busybox, networks: [back], deploy: {labels: {io.swarmctl.htp: a.test}}}}
networks: {back: {labels: {io.swarmctl.drain: 1s}}}`,
  )
  const expected = [
    'network shop_back: label io.swarmctl.drain has no effect on a network: set it on a service',
    'service shop_web: label io.swarmctl.htp has no effect: did you mean io.swarmctl.http?',
  ]
  t.same(await warnings(`stack plan --resolve-image never -c ${file} shop`, 2), expected)
  t.same(await warnings(`stack deploy -d --resolve-image never -c ${file} shop`), expected)
})

t.test('a refused name is refused with the nearest one, unless it is stored already', async (t) => {
  for (const [label, meant] of Object.entries({ 'http.alow': 'http.allow', 'container.shm': 'container.shm-size' })) {
    const { stderr } = await run(`${CREATE} e --label io.swarmctl.${label}=1 busybox`)
    t.match(stderr, `(did you mean io.swarmctl.${meant}?)`)
  }
  const service = cluster.store.byName('service', 'd')!
  const future = { 'io.swarmctl.http.future': '1', 'io.swarmctl.container.future': '1' }
  const Mounts = [
    { Type: 'volume', Source: 'v', Target: '/v', VolumeOptions: { Labels: { 'io.swarmctl.copy-future': '1' } } },
  ] as const
  const { Labels, TaskTemplate } = service.spec
  const spec = {
    ...service.spec,
    Labels: { ...Labels, ...future },
    TaskTemplate: { ...TaskTemplate, ContainerSpec: { ...TaskTemplate?.ContainerSpec, Mounts } },
  }
  cluster.apply([{ kind: 'update', object: { ...service, spec }, expectedVersion: service.meta.version }])
  t.has(await run('service scale -d d=0'), { exitCode: 0 })
  t.match(await run('service update -d --label-add io.swarmctl.http.future=2 d'), {
    exitCode: 1,
    stderr: /no such option/,
  })
})

t.test('why names a mistyped label of a volume that was created on an engine', async (t) => {
  const spec = { Name: 'data', Labels: { 'io.swarmctl.copys': '1' } }
  const place = {
    nodeId: nodeId ?? '',
    storage: 'plain',
    presence: 'present',
    stamp: '',
    usedAt: '',
    sizeBytes: 1,
  } as const
  const lists = { slots: [], copies: [], leftBehind: [], copyRequests: [] }
  const lines = volumeLines(cluster.store, { kind: 'volume', id: 'data', meta: UNSTORED, spec, ...place, ...lists }, 0)
  t.equal(lines[0], 'volume data: label io.swarmctl.copys has no effect: did you mean io.swarmctl.copies?')
})

t.test('completion offers the settings of the scope, and then their values', async (t) => {
  const offered = async (line: string) => (await run(`__complete ${line}`)).stdout.match(/^[^\t\n]+/gm)
  t.same(
    await offered('service create --label io.swarmctl.http.tls-'),
    ['ca', 'name', 'verify'].map((name) => `io.swarmctl.http.tls-${name}=`),
  )
  t.same(await offered('service create -l io.swarmctl.aff'), [
    'io.swarmctl.affinity=client',
    'io.swarmctl.affinity=none',
  ])
  t.same(await offered('service update --label-add=io.swarmctl.volumes=s'), ['--label-add=io.swarmctl.volumes=stay'])
  t.same(await offered('service update --label-add io.swarmctl.http.req'), ['io.swarmctl.http.request-header.'])
  t.same(await offered('swarm update --label-rm io.swarmctl.ho'), ['io.swarmctl.host-access'])
  t.same(await offered('service create --label io.swarmctl.ho'), null)
})
