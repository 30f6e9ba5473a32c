// Teams that share a cluster: what they may share, and what refusals and warnings advise.

import { execFile } from 'node:child_process'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { promisify } from 'node:util'
import t from 'tap'
import { diffSpecs } from '../../src/api/specs/spec-diff.ts'
import { deployerApi, type Extra, FILE, serviceOf } from '../support/deployer-api.ts'
import { network } from '../support/deployer-cases.ts'
import { DOCKER_CLIENTS } from '../support/docker-clients.ts'
import { variants } from '../support/soak.ts'

const api = await deployerApi(t)
const { admin, ci, cluster } = api
const file = join(api.folder, 'shop.yml')
const DEPLOY = ['stack', 'deploy', '--detach', '--resolve-image', 'never', '-c', file, 'shop']
const create = async (name: string, extra: Extra, stack = 'shop'): Promise<string> =>
  (await ci.ask('POST', '/services/create', { body: serviceOf(stack, name, extra) })).text
const allow = async (...words: readonly string[]): Promise<string> =>
  (await admin.swarmctl('stack', 'allow', ...words)).stderr

await t.test('an operator restarts and scales a service with unsorted lists, and nothing else changes', async (t) => {
  writeFileSync(
    file,
    `services:
  app:
    image: app:1
    volumes: ["uploads:/u", "cache:/c"]
    ports: ["91:91", "90:90"]
    environment: [Z=1, A=1]
    secrets: [z, a]
    configs: [z, a]
    networks: [z, a]
    extra_hosts: ["z:192.0.2.2", "a:192.0.2.1"]
    dns: [192.0.2.2, 192.0.2.1]
    dns_search: [z.test, a.test]
    cap_add: [SYS_TIME, NET_ADMIN]
    ulimits: { nproc: 9, nofile: 9 }
    sysctls: [net.z=1, net.a=1]
    deploy: { placement: { constraints: [node.role==worker, node.labels.a==1] } }
volumes: { uploads: {}, cache: {} }
networks: { z: {}, a: {} }
secrets: { z: { file: shop.yml }, a: { file: shop.yml } }
configs: { z: { file: shop.yml }, a: { file: shop.yml } }`,
  )
  t.match(await admin.swarmctl(...DEPLOY), { code: 0 })
  const container = () => cluster.store.byName('service', 'shop_app')!.spec.TaskTemplate?.ContainerSpec
  const before = container()
  const operator = await api.user('ops', { role: 'operator', stacks: ['shop'] })
  const env = { DOCKER_HOST: `unix://${operator.socket}`, DOCKER_CONFIG: api.folder }
  const docker = variants(DOCKER_CLIENTS).map(
    (path) =>
      (...words: string[]) =>
        promisify(execFile)(path, words, { env }),
  )
  for (const [at, run] of [operator.swarmctl, ...docker].entries())
    for (const flag of ['--force', `--replicas=${at + 2}`]) {
      t.notMatch((await run('service', 'update', '--detach', flag, 'shop_app')).stderr, /Error|may not/)
      t.same(diffSpecs(before, container()), [])
    }
})

await t.test("the names of Traefik's routers and services belong to one stack", async (t) => {
  const labels = {
    'traefik.http.services.news.loadbalancer.server.port': '80',
    'traefik.http.routers.news.priority': '1',
  }
  await api.make('service', serviceOf('blog', 'news', { labels }))
  for (const [label, value] of [
    ['services.News.loadbalancer.server.port', '80'],
    ['services.blog-web.loadbalancer.server.port', '80'],
    ['routers.news.priority', '2'],
    ['routers.shop-x.service', 'news@swarm'],
  ] as const)
    t.match(await create('x', { labels: { [`traefik.http.${label}`]: value } }), /Traefik's http .* begins with shop-/)
  for (const service of ['api@internal', 'billing@file'])
    t.match(await create('x', { labels: { 'traefik.http.routers.shop-x.service': service } }), /is of no stack/)
  t.match(await create('x', { labels: { 'traefik.http.services.shop-x.loadbalancer.server.port': '80' } }), '"ID"')
})

await t.test('an allowed secret or config can be used, but not removed', async (t) => {
  const [SecretID, ConfigID] = [
    await api.make('secret', { Name: 'key', Data: 'eA==' }),
    await api.make('config', { Name: 'ca', Data: 'eA==' }),
  ]
  const container = {
    Secrets: [{ File: FILE, SecretID, SecretName: 'key' }],
    Configs: [{ File: { ...FILE, Name: 'ca' }, ConfigID, ConfigName: 'ca' }],
  }
  t.notMatch(await create('user', { container }), '"ID"')
  t.equal(await allow('shop', '--secret', 'key', '--config', 'ca'), '')
  for (const path of ['/secrets/key', '/configs/ca']) t.equal((await ci.ask('DELETE', path)).status, 403)
  t.match(await create('user', { container }), '"ID"')
  t.match((await admin.swarmctl('stack', 'disallow', 'shop', '--secret', 'key')).stderr, 'still uses the secret key')
  t.match((await admin.swarmctl('stack', 'disallow', 'shop', '--config', 'ca')).stderr, 'still uses the config ca')
})

await t.test('a refusal says how the user can help himself, and names first what no exception allows', async (t) => {
  t.match((await ci.swarmctl('secret', 'create', 'shop_new', file)).stderr, '--label com.docker.stack.namespace=shop')
  t.match(await create('y', { labels: { 'io.swarmctl.htp': 'a.example.com' } }), /did you mean io.swarmctl.http\?/i)
  t.match(await create('y', {}, 'Shop'), 'Your stacks: shop')
  await allow('shop', '--network', 'front')
  t.match(await create('web', network('front', 'web')), 'Rename the service')
  writeFileSync(
    file,
    'services: { a: { image: a, ports: ["70:70"] }, b: { image: b, volumes: ["/srv/b:/b"], cap_add: [NET_ADMIN] } }',
  )
  t.match((await ci.swarmctl(...DEPLOY)).stderr, /NET_ADMIN.*Only an admin/)
})

await t.test('stack allow warns of an unknown stack, and of ports and hosts of others', async (t) => {
  t.equal(await allow('shpo', '--port', '7000-7009'), 'stack shpo has no service and no user yet\n')
  t.equal(await allow('shop', '--port', '7001'), 'stack shpo may also use port 7001/tcp\n')
  t.equal(await allow('shop', '--port', '8081'), 'service blog_web already uses port 8081/tcp\n')
  t.equal(await allow('shop', '--host', '*.example.com'), 'service blog_web already uses host *.example.com\n')
})

await t.test('short names for a password hide the value of a label', async (t) => {
  await api.make('service', serviceOf('shop', 'db', { labels: { 'db.pass': 'x', DB_PWD: 'x', bypass: 'x' } }))
  t.match((await ci.ask('GET', '/services/shop_db')).json, {
    Spec: { Labels: { 'db.pass': '<hidden>', DB_PWD: '<hidden>', bypass: 'x' } },
  })
})
