// `swarmctl up` and `down` on real processes, judged by what a client gets.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'

const LONG = { timeout: 300_000 }

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2eup'
const dir = defaultLabDir(name)
t.setTimeout(900_000)
t.teardown(() => Lab.down({ name, dir }))
const folder = mkdtempSync(join(tmpdir(), 'swarmctl-up-'))
t.teardown(() => rmSync(folder, { recursive: true }))
// Mounts of a part of a volume need Engine 26.
const lab = await Lab.up({ name, dir, managers: 1, workers: 1, engines: { n1: 'sid', n2: 'sid' } })
const cluster = await Cluster.form(lab)
const n1 = lab.host('n1')

function write(path: string, text: string): void {
  mkdirSync(dirname(join(folder, path)), { recursive: true })
  writeFileSync(join(folder, path), text)
}

async function swarmctl(...words: readonly string[]): Promise<string> {
  const { code, stdout, stderr } = await n1.swarmctl(words, { cwd: folder, timeoutMs: 120_000 })
  if (code !== 0) throw new Error(`swarmctl ${words.join(' ')}: ${stdout}${stderr}`)
  return stdout
}

const get = (path: string, port = 8080) => lab.client(['curl', '-sf', '-m5', `http://${n1.address}:${port}/${path}`])
const page = (path: string): Promise<string> => cluster.waitFor(path, async () => (await get(path)).stdout, 60_000)
const inside = (service: string, script: string): Promise<string> => swarmctl('exec', service, 'sh', '-c', script)
const tasks = (): Promise<string> => swarmctl('stack', 'ps', '-q', 'shop')

write('site/index.html', 'first')
write('data/rows', 'seed\n')
write('app.db', 'one\n')
write(
  'compose.yaml',
  `name: shop
x-busybox: &busybox
  image: busybox
  pull_policy: never
  init: true
  networks: [shop.net]
  deploy: {update_config: {monitor: 1s}}
services:
  web:
    <<: *busybox
    command: httpd -f -h /www
    container_name: front
    ports: ["8080:80", "127.0.0.1:8081:80"]
    volumes: [./site:/www/site:ro, ./data:/www/data, ./data/inner:/inner, ./app.db:/www/app.db, /www/cache]
  client:
    <<: *busybox
    command: sleep 3600
    links: ["web:linked"]
    depends_on: {setup: {condition: service_completed_successfully}}
  setup: {<<: *busybox, command: "true"}
networks:
  shop.net: {driver: bridge}
`,
)

t.test('up waits until the project serves, and prints where', LONG, async (t) => {
  const output = await swarmctl('up')
  t.match(output, new RegExp(`is live\\n\\nshop_web +${n1.address}:8080 .*\\nshop_web +127.0.0.1:8081 `))
  t.equal(await page('site/'), 'first')
  t.equal(await page('data/rows'), 'seed\n')
  t.not((await get('site/', 8081)).code, 0, 'a port on 127.0.0.1 is closed to other machines')
  for (const host of ['web', 'front', 'linked', 'web.shop_shop.net'])
    t.equal(await inside('shop_client', `wget -qO- http://${host}/site/`), 'first', host)
})

t.test('an unchanged up restarts nothing', LONG, async (t) => {
  const before = await tasks()
  t.match(await swarmctl('up'), /is unchanged since release 1\n/)
  t.equal(await tasks(), before)
})

t.test('data outlives an update, a drain, down and up, and files follow the project', LONG, async (t) => {
  await inside(
    'shop_web',
    'echo row >> /www/data/rows; echo kept > /www/cache/a; echo inner > /inner/a; echo two >> /www/app.db',
  )
  const pages = () => Promise.all(['site/', 'data/rows', 'cache/a', 'data/inner/a', 'app.db'].map(page))
  const expected = ['second', 'seed\nrow\n', 'kept\n', 'inner\n', 'one\ntwo\n']
  write('site/index.html', 'second')
  write('data/rows', 'must not arrive\n')
  await swarmctl('up')
  t.same(await pages(), expected)

  const places = async (): Promise<readonly string[]> =>
    (
      await swarmctl(
        'service',
        'ps',
        '-f',
        'desired-state=running',
        '--format',
        '{{.Node}} {{.CurrentState}}',
        'shop_web',
      )
    ).split('\n')
  const [node = ''] = (await places()).join(' ').split(' ')
  await swarmctl('node', 'update', '--availability', 'drain', node)
  await cluster.waitFor(
    'web runs on the other node',
    async () => (await places()).some((line) => line.includes(' Running') && !line.startsWith(node)),
    120_000,
  )
  t.same(await pages(), expected)

  await swarmctl('down')
  // The next `up` may run in a fresh checkout, which has no data.
  for (const path of ['data', 'app.db']) rmSync(join(folder, path), { recursive: true })
  t.not((await get('site/')).code, 0)
  await swarmctl('up')
  t.same(await pages(), expected)
})

t.test('up builds an image, and a dry run knows the built one', LONG, async (t) => {
  write('built/Dockerfile', 'FROM busybox\nCOPY text /www/text\nCMD ["httpd", "-f", "-h", "/www"]\n')
  write('built/text', 'built')
  write(
    'built/compose.yaml',
    'services: {app: {build: ., init: true, ports: ["8082:80"], deploy: {update_config: {monitor: 1s}}}}',
  )
  const up = (...flags: readonly string[]): Promise<string> => swarmctl('up', '-f', 'built/compose.yaml', ...flags)
  await up()
  t.equal((await get('text', 8082)).stdout, 'built')
  t.match(await up('--dry-run'), /nothing to do/)
  t.match(await up(), /is unchanged since release 1\n/)
})

t.test("up refuses beside Compose, keeps an image's volume, and starts a stopped task", LONG, async (t) => {
  await swarmctl('node', 'update', '--availability', 'active', 'n2')
  write('db/Dockerfile', 'FROM busybox\nVOLUME /rows\nCMD ["httpd", "-f", "-h", "/etc"]\n')
  write(
    'db/compose.yaml',
    'services: {db: {build: ., init: true, restart: "no", ports: ["8083:80"], deploy: {update_config: {monitor: 1s}, placement: {constraints: [node.hostname==n2]}}}}',
  )
  const up = (...flags: readonly string[]) =>
    n1.swarmctl(['up', '-f', 'db/compose.yaml', ...flags], { cwd: folder, timeoutMs: 120_000 })
  const docker = async (...words: readonly string[]) => (await lab.host('n2').docker(words)).stdout.trim()
  const labels = ['-l', 'com.docker.compose.project=db', '-l', 'com.docker.compose.config-hash=1']
  const old = await docker('run', '-d', '--pull', 'never', '--network', 'none', ...labels, 'busybox', 'sleep', '300')
  t.match(await up(), { code: 1, stderr: /runs the project db on n2.*docker compose stop/ })
  t.notMatch(await swarmctl('service', 'ls'), 'db_db')
  t.match(await up('--dry-run'), { code: 0, stderr: /docker compose stop/ })
  await docker('kill', old)

  t.notMatch((await up()).stderr, /anonymous volume/)
  await inside('db_db', 'echo row > /rows/a')
  await docker('kill', await docker('ps', '-q', '-f', 'name=db_db'))
  await cluster.waitFor(
    'the plan starts db',
    async () => (await up('--dry-run')).stdout.includes('starts its ended'),
    60_000,
  )
  t.match(await up(), { code: 0 })
  t.equal(await inside('db_db', 'cat /rows/a'), 'row\n')
  t.equal((await get('passwd', 8083)).code, 0)
})
