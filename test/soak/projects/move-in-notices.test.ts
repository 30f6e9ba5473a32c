// What `up` and `compose` say about a project that moves in, with the real Compose. Each advice is followed as it is printed.

import t from 'tap'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir } from '../../../lab/layout.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { ComposeInstallation, WITHOUT_COMPOSE } from '../../e2e/support/compose-installation.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'

const place = { name: LAB_NAME, dir: defaultLabDir(LAB_NAME) }
t.setTimeout(1_200_000)
t.teardown(() => Lab.down(place))
const cluster = await Cluster.form(await Lab.up({ ...place, managers: 1, workers: 1 }), 'swarmd')
const [manager, server] = [cluster.lab.host('n1'), cluster.lab.host('n2')]
const OPTIONS = { skip: WITHOUT_COMPOSE, timeout: 300_000 }
const BOX = 'image: busybox, pull_policy: never, stop_grace_period: 1s, deploy: {update_config: {monitor: 1s}}'
const UP = 'swarmctl up -q --resolve-image never'

t.test('restart, exec and run name an edit, and the command sends it and restarts', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'edits', server, manager)
  const compose = (version: number): string => `services: {app: {${BOX}, environment: {V: ${version}}, secrets: [key],
    volumes: [./config:/c, './a.conf:/a:ro'], command: [sh, -c, 'cat /c/* /a /run/secrets/key >/tmp/loaded; exec pause']}}
secrets: {key: {file: key}}`
  const loaded = (): Promise<string> => user.type('swarmctl compose exec -T app cat /tmp/loaded')
  user.write({ 'compose.yaml': compose(1), 'config/app.ini': '1', 'a.conf': '1', key: '1' })
  await user.type(UP)
  user.write({ 'config/app.ini': '2' })
  t.equal(await loaded(), '111', 'a script gets only the output of its command')
  const advice = /lacks changes in .\/config: app.ini.*\n.* run: (.*)/
  for (const words of ['exec app true', 'run --pull never app true', 'up -d --force-recreate'])
    t.match(await user.type(`swarmctl compose ${words}`), advice, words)
  await user.type(advice.exec(await user.type('swarmctl compose restart app'))?.[1] ?? 'false')
  t.equal(await loaded(), '211')

  user.write({ key: '2' })
  t.notMatch(await user.type('swarmctl compose restart'), /lacks|not arrived/)
  t.equal(await loaded(), '212')
  user.write({ 'compose.yaml': compose(2), 'a.conf': '2' })
  const files = /have not arrived: .\/a.conf\n.* run: (.*)/
  t.match(await user.type('swarmctl compose exec app true'), files)
  await user.type(files.exec(await user.type('swarmctl compose restart'))?.[1] ?? 'false')
  t.equal(await loaded(), '222')
})

t.test('exec does not list a large data folder, but restart does', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'photos', server, manager)
  user.write({ 'compose.yaml': `services: {app: {${BOX}, volumes: [./photos:/p]}}`, 'photos/index': '1' })
  await user.type(`seq -f photos/%g 10000 | xargs touch; ${UP}`)
  user.write({ 'photos/index': '22' })
  t.notMatch(await user.type('swarmctl compose exec app true'), 'photos')
  t.match(await user.type('swarmctl compose restart app'), './photos')
})

t.test('restart sends an edit beside an orphan and from a pipe, and restarts beside Compose', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'untidy', server, manager)
  const app = `app: {${BOX}, volumes: ['./a.conf:/a:ro']}`
  user.write({
    'compose.yaml': `services: {${app}, db: {${BOX}, volumes: [./data:/d]}}`,
    'a.conf': '1',
    'data/row': '',
  })
  await user.type(UP)
  for (const line of ['swarmctl compose restart', 'cat compose.yaml | swarmctl compose -p untidy -f - restart app']) {
    user.write({ 'compose.yaml': `services: {${app}}`, 'a.conf': line })
    await user.type(line)
    t.equal(await user.type('swarmctl compose exec -T app cat /a'), line)
  }
  const labels = ['project=untidy', 'config-hash=1'].flatMap((label) => ['-l', `com.docker.compose.${label}`])
  await server.docker(['run', '-d', '--name', 'left', ...labels, 'busybox', 'pause'])
  user.write({ 'a.conf': '2' })
  t.match(await user.type('swarmctl compose restart app'), 'restart with the settings and files of their last up')
  await server.docker(['rm', '-f', 'left'])
})

t.test("the advice to share another project's folder works", OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'loader', server, manager)
  user.write({
    'compose.yaml': `services: {app: {${BOX}, volumes: [./downloads:/d]}}`,
    'downloads/first': '1',
    '../player/compose.yaml': `services: {app: {${BOX}, volumes: [../loader/downloads:/d]}}`,
  })
  await user.type(`${UP}; swarmctl compose exec -T app touch /d/second`)
  const { stderr } = await user.attempt(`cd ../player; ${UP}`)
  t.match(stderr, 'Nothing was changed')
  user.write({ '../player/compose.override.yaml': /^ {2}services:\n.*external: true}\n/ms.exec(stderr)?.[0] ?? '' })
  await user.type(`cd ../player; ${UP}`)
  t.equal(await user.type('cd ../player; swarmctl compose exec -T app ls /d'), 'first\nsecond')
})

t.test('after docker compose down, ports stay on their node, and no edit starts on other data', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'gone', server, manager)
  const compose = (service: string, folder: string, path: string): Readonly<Record<string, string>> => ({
    'compose.yaml': `services: {${service}: {${BOX}, ports: ['5432:5432'],
      volumes: [rows:/r, ./${folder}:/f, '${user.folder}-${path}:/p']}}
volumes: {rows: {}}`,
  })
  user.write({ ...compose('db', 'pg', 'a'), 'pg/row': '1', '../gone-a/row': '1' })
  await user.type('docker compose up -d; docker compose exec -T db touch /r/row; docker compose down')
  t.match(await user.type(UP), 'gone_db opens its port 5432/tcp only on n2, as under Compose')

  user.write(compose('db', 'pg', 'b'))
  t.match(await user.attempt(`mkdir ../gone-b; ${UP}`), { code: 1, stderr: /No node has files in \S+gone-b/ })
  await user.type(`cp ../gone-a/row ../gone-b; ${UP}`)

  user.write(compose('main', 'rows', 'b'))
  const renamed = await user.attempt(`swarmctl down -p gone; mv pg rows; ${UP}`)
  t.match(renamed, { code: 1, stderr: 'has been renamed to ./rows, but its newer data is in the volume gone_dir-pg' })
})

t.test('the plan names an unhealthy container and a lost proxy, and how Compose retires', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'site', server, manager)
  const compose = (network: string, check: string): string => `services:
  well: {${BOX}, networks: [front], volumes: [rows:/d], healthcheck: {test: 'true', interval: 1s}}
  sick: {${BOX}, healthcheck: ${check}}
networks: {front: {external: true, name: ${network}}}
volumes: {rows: {}}`
  const failing = "{test: 'false', interval: 1s, retries: 1}"
  user.write({ 'compose.yaml': compose('front', failing) })
  await user.type(`docker network create front; docker run -d --name proxy --network front busybox
    docker compose up -d; docker compose exec -T well touch /d/row
    until docker compose ps | grep -q unhealthy; do sleep 0.2; done`)
  const { stderr } = await user.attempt(UP)
  t.match(stderr, /site-sick-1 is unhealthy.*\n.*site_well will lose proxy, .* front on n2.*\n.*docker compose stop/)
  const stopped = await user.attempt(`docker compose stop; ${UP} --dry-run`)
  t.same(stopped.stderr.match(/\S+ \w+ unhealthy/g), ['site-sick-1 was unhealthy'])

  user.write({ 'compose.yaml': compose('shared', '{disable: true}'), 'old.yaml': compose('front', failing) })
  const first = await user.type(`swarmctl network create -d overlay --attachable shared; ${UP}`)
  t.notMatch(first, /unhealthy under Compose/)
  t.match(first, /cannot hold for site_well on n2.* disable the systemd units/)
  const { stderr: twice } = await user.attempt(`docker rm site-well-1; docker compose -f old.yaml up -d well; ${UP}`)
  await user.type(/`(docker kill site-well-1)`/.exec(twice)?.[1] ?? 'false')
  await user.type('docker compose down')
  t.equal(await user.type('swarmctl compose exec -T well ls /d; docker compose ps -aq'), 'row')
  t.notMatch(await user.type(UP), /guard/)
})

t.test('a neighbour on a network of the cluster is not lost', OPTIONS, async (t) => {
  const user = new ComposeInstallation(t, 'joined', manager, manager)
  user.env = { DOCKER_HOST: `unix://${manager.paths.swarmdSocket}` }
  user.write({ 'compose.yaml': `services: {app: {${BOX}}}\nnetworks: {default: {external: true, name: both}}` })
  await user.type(`swarmctl network create -d overlay --attachable both
    docker run -d --name beside --network both busybox; docker compose up -d`)
  t.notMatch(await user.type(`${UP} --dry-run`), /will lose/)
})
