// A label's name may hold any character. No message passes on one that colours a terminal or forges a line.

import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { fixedPart, SETTINGS } from '../../src/api/settings/table.ts'
import { swarmctl } from '../cli/compose-run.ts'
import { serveSwarm } from '../support/served-api.ts'
import { quickOrFull } from '../support/soak.ts'

const FORGERY = '\u001b[31m\nforged'
const TRAEFIK = {
  'traefik.enable': 'true',
  'traefik.http.routers.a.rule': 'Host(`a.test`)',
  'traefik.http.services.a.loadbalancer.server.port': '80',
}
/** `*` stands for the forgery. */
const ALL_NAMES: readonly string[] = [
  ...SETTINGS.filter(({ pattern }) => pattern).map((setting) => `${fixedPart(setting)}*`),
  ...['*', 'io.swarmctl.*', 'io.swarmctl.http.*', 'io.swarmctl.container.*', 'io.swarmctl.copies*', '* *'],
  ...['io.swarmclt.publish.*', 'io.swarmctl.docker-socket*', 'swarm.cronjob.*', 'com.docker.*', 'traefik.*'],
  ...['traefik.http.routers.*.rule', 'traefik.http.routers.*.middlewares', 'traefik.http.routers.a.*'],
  ...['traefic.http.routers.*.rule', 'traefik.http.x.*.middlewares', 'traefik.http.middlewares.*.nonsense'],
  'traefik.http.services.*.loadbalancer.server.port',
]
const NAMES = quickOrFull(['io.swarmctl.*', 'traefik.*'], ALL_NAMES)

const { folder, socket, cluster } = await serveSwarm(t)
const file = join(folder, 'shop', 'compose.yaml')
mkdirSync(join(folder, 'shop'))
const leaks = new Set<string>()
const counts = { escaped: 0, services: 0 }

async function run(line: string, ...last: readonly string[]): Promise<void> {
  const environment = { HOME: folder, DOCKER_HOST: `unix://${socket}` }
  const { stdout, stderr } = await swarmctl([...line.split(' '), ...last], environment, 'data')
  const lines = `${stdout}\n${stderr}`.split('\n')
  for (const text of lines) if (text.includes('\u001b') || text.startsWith('forged')) leaks.add(`${line}: ${text}`)
  if (/\\u001b|\\x1b/.test(stderr)) counts.escaped++
}

await run('network create -d overlay --ingress ingress')
await run('swarm update --label-add io.swarmctl.http.traefik-labels=on')
await run('user create ci --role deployer --stack shop')
const nodeId = cluster.store.list('node')[0]?.id ?? ''

function writeProject(own: object, container: object, objects: object = {}): void {
  const web = { image: 'busybox', labels: container, volumes: ['v:/v'], deploy: { replicas: 0, labels: own } }
  writeFileSync(
    file,
    JSON.stringify({
      services: { web },
      volumes: { v: { labels: objects } },
      networks: { default: { labels: objects } },
    }),
  )
}

t.test('no command prints the control characters of a label’s name', async (t) => {
  for (const pattern of NAMES) {
    const name = pattern.replaceAll('*', FORGERY)
    const label = `${name}=x`
    for (const flag of ['--label', '--container-label'])
      await run(
        `service create -d --no-resolve-image --replicas 0 --name s${counts.services++}`,
        flag,
        label,
        'busybox',
      )
    await run('node update --label-add', label, nodeId)
    await run('node update --label-rm', `${name}y`, nodeId)
    await run('swarm update --label-rm', `${name}y`)
    await run('swarm update --label-add', label)
    const odd = { [name]: '{{.Task.ID}}' }
    const projects = [
      [{ ...TRAEFIK, ...odd }, {}],
      [{ 'io.swarmctl.http': 'http://b.test:80', ...odd }, {}],
      [{}, odd],
      [{}, {}, odd],
      [{ [name]: [] }, {}],
    ] as const
    for (const [own, container, objects] of projects) {
      writeProject(own, container, objects)
      await run('--as ci stack plan --resolve-image never -c', file, 'shop')
      await run('stack plan --resolve-image never -c', file, 'shop')
      await run('up -d --dry-run --resolve-image never -f', file)
    }
    writeProject(projects[0][0], {})
    await run('stack deploy -d --resolve-image never -c', file, 'shop')
    for (const report of ['status', 'why shop_web', 'route ls', 'route inspect a.test']) await run(report)
  }
  t.same([...leaks], [])
  t.ok(counts.escaped > 5 * NAMES.length, `${counts.escaped} messages name such a label`)
})
