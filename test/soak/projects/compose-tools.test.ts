// `compose cp`, `top`, `kill -s` and `build` do the same under the real Docker Compose and on a cluster, where the tasks are on a worker.
// After a move, the names of Compose's containers work on cluster.sock.

import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import { fromConda } from '../../../lab/image-sources.ts'
import { Lab } from '../../../lab/lab.ts'
import { defaultLabDir, projectRoot } from '../../../lab/layout.ts'
import { CLUSTER_SOCKET } from '../../../src/cli/docker/address.ts'
import { shell } from '../../e2e/support/volume-lab.ts'
import { ask } from '../../support/api-client.ts'
import { TwinProject } from './twin-project.ts'

const composeProgram = fromConda('docker-compose')
if (!composeProgram) {
  t.plan(0, 'there is no Docker Compose: run "scripts/deps.sh --tests"')
  process.exit(0)
}

const LONG = { timeout: 600_000 }
const FAST = 'update_config: {monitor: 1s}'
const BOX = 'image: busybox, pull_policy: never, init: true'

const name = process.env.SWARMCTL_E2E_NAME ?? 'e2ecomposetools'
const dir = defaultLabDir(name)
t.setTimeout(1_800_000)
const root = mkdtempSync(join(projectRoot, `.build/${name}-`))
t.teardown(async () => {
  await Lab.down({ name, dir })
  rmSync(root, { recursive: true })
})
const lab = await Lab.up({ name, dir, managers: 1, workers: 2 })
const [manager, worker, laptop] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]
const places = { laptop, manager, composeProgram, root }
await laptop.stopSwarmd()
await swarmctl(`swarm init --advertise-addr ${manager.address}`)
await swarmctl(`swarm join --token ${await swarmctl('swarm join-token -q worker')} ${manager.address}:2377`, worker)

async function swarmctl(line: string, host = manager): Promise<string> {
  const { code, stdout, stderr } = await host.swarmctl(line.split(' '))
  if (code !== 0) throw new Error(`swarmctl ${line}: exit code ${code}: ${stdout}${stderr}`)
  return stdout.trim()
}

const tree = (path: string): string =>
  `find ${path} | sort | while read -r f; do echo $(stat -c '%n %u:%g %A %F' "$f"; readlink "$f" || [ ! -f "$f" ] || md5sum < "$f"); done`

t.test('cp, top and kill -s reach the tasks of another node', LONG, async (t) => {
  const project = new TwinProject(places, 'tools')
  const deploy = `${FAST}, placement: {constraints: [node.hostname==n2]}`
  project.write({
    'compose.yaml': `services:
  web: {${BOX}, command: [sh, -c, "trap 'echo again >/reloaded' HUP; mkdir /in; while :; do sleep .2; done"], deploy: {replicas: 2, ${deploy}}}
  user: {${BOX}, user: "65534", command: sleep 9999, deploy: {${deploy}}}
  once: {${BOX}, restart: "no", command: [sh, -c, "echo result >/result"], volumes: [out:/out], deploy: {${deploy}}}
volumes: {out: }`,
    'site/a.txt': { content: 'a', mode: 0o640, owner: 1234 },
    'site/sub/empty': '',
    [`site/sub/${'ü'.repeat(70)}`]: { content: Buffer.alloc(3_000_000, 'big'), owner: 3_000_000 },
    'site/link': { link: 'a.txt' },
    'to-site': { link: 'site' },
  })
  t.teardown(() => project.down())
  await project.up()
  const copies = [
    'site web:/in',
    'site web:/in/renamed',
    'site/. web:in/contents',
    'site/sub/. web:/in',
    'site/a.txt web:/in/b.txt',
    'site/link web:/in/kept-link',
    '-L site/link web:/in/followed',
    '--follow-link to-site web:/in',
    'to-site/ web:/in/slash',
    'compose.yaml web:/in/site/link',
    '--index 2 site/a.txt web:/in/second',
    '--all site/a.txt web:/in/all',
    '--archive site/a.txt user:/tmp/mine',
    'site/a.txt once:/out',
    'web:/in/site out',
    'web:/in/site out/renamed',
    'web:/in/site/. out/contents',
    'web:/in/site/sub/. out',
    'web:/in/site/sub/ out/slash/',
    'web:/in/b.txt out',
    'web:in/b.txt out/c.txt',
    'web:/in/site/link out/kept-link',
    '-L web:/in/site/link out/contents/sub',
    '--index 2 web:/in/second out',
    'once:/result out',
    'once:/out/a.txt out/from-volume',
  ]
  const refused = [
    'site web:/in/b.txt',
    'site/a.txt web:/in/absent/',
    'site/a.txt web:/absent/a',
    'absent web:/in',
    'web:/in/absent out',
    'web:/in/site out/c.txt',
    'web:/in/b.txt out/absent/',
    'web:/in/b.txt out/absent/b',
    '--index 3 web:/in out',
    'web:/in user:/tmp',
    'site out',
    '- web:/in/b.txt',
  ]
  const seen = await project.script(`exec </dev/null; mkdir out
    until [ -z "$($COMPOSE ps -q once)" ]; do sleep .2; done
    ${[...copies, ...refused].map((line) => `$COMPOSE cp ${line} 2>/dev/null; echo "$? ${line}"`).join('\n')}
    tar -c site/a.txt | $COMPOSE cp --index 1 - web:/in/renamed
    $COMPOSE cp web:/in/site/sub - | tar -t | wc -l
    ${tree('out')}
    cat >list <<'END'\n${tree('/in /tmp')}\nEND
    for i in 1 2; do $COMPOSE exec -T --index $i web sh <list; done; $COMPOSE exec -T user stat -c %u /tmp/mine
    ids=$($COMPOSE ps -q); $COMPOSE kill --signal HUP web
    for i in 1 2; do $COMPOSE exec -T --index $i web sh -c 'until cat /reloaded 2>/dev/null; do sleep .1; done'; done
    [ "$ids" = "$($COMPOSE ps -q)" ] && echo same containers
    $COMPOSE kill -s NONSENSE web; echo $?
    $COMPOSE top | head -1 | xargs; $COMPOSE top web | awk '/docker-init/ {print $1, $2}'`)
  t.strictSame(seen.swarmctl, seen.compose)
  const codes = [...copies.map((line) => `0 ${line}`), ...refused.map((line) => `1 ${line}`)]
  t.strictSame(seen.compose.slice(0, codes.length), codes)
  t.strictSame(seen.compose.slice(-7, -4), ['again', 'again', 'same containers'])
  const lost = await project.attempt('swarmctl', ['compose', 'cp', 'site', 'once:/tmp'])
  t.match(lost, { code: 1, stderr: /the next container would lack "\/tmp\/site"/ })
  const piped = await project.script(`tar -c site/a.txt | $COMPOSE cp - web:/tmp 2>/dev/null
    for i in 1 2; do $COMPOSE exec -T --index $i web cat /tmp/site/a.txt </dev/null 2>/dev/null; done`)
  t.strictSame(piped.swarmctl, ['aa'], 'every replica gets an archive from standard input')
  const running =
    await project.script(`$COMPOSE run --rm -T user sh -c 'until cat /tmp/go 2>/dev/null; do sleep .1; done' </dev/null &
    until $COMPOSE top user | grep -q /tmp/go; do sleep .2; done; $COMPOSE cp --all --archive site/a.txt user:/tmp/go; wait`)
  t.strictSame(running, { compose: ['a'], swarmctl: ['a'] }, 'top and --all include the container of a run')
})

t.test('up deploys what build has made, also with --no-build', LONG, async (t) => {
  const project = new TwinProject(places, 'built')
  project.write({
    'compose.yaml': `services:
  app: {build: ., init: true, command: sleep 9999, deploy: {${FAST}}}
  plain: {${BOX}, command: sleep 9999, depends_on: [app], deploy: {${FAST}}}`,
    Dockerfile: 'FROM busybox\nARG WORD=none\nENV WORD=$WORD\n',
  })
  t.teardown(() => project.down())
  const seen = await project.script(`exec </dev/null; word() { $COMPOSE exec -T app printenv WORD; }
    { $COMPOSE build --quiet --no-cache --build-arg WORD=one && $COMPOSE up -d --no-build; } >&2; word
    WORD=two $COMPOSE build --with-dependencies --build-arg WORD plain >&2; word
    $COMPOSE up -d >&2; word`)
  t.strictSame(seen, { compose: ['one', 'one', 'two'], swarmctl: ['one', 'one', 'two'] })
})

t.test('after a move, the names of the containers mean the tasks on cluster.sock', LONG, async (t) => {
  const folder = join(root, 'shop')
  const file = join(folder, 'compose.yaml')
  const service = (more: string): string =>
    `{${BOX}, command: [sh, -c, "echo $$(hostname); exec sleep 9999"], deploy: {${FAST}, placement: {constraints: [node.hostname==n2]}}, ${more}}`
  mkdirSync(folder)
  writeFileSync(
    file,
    `services:\n  db: ${service('container_name: shop-db')}\n  web: ${service('')}\n  vpn: ${service('container_name: vpn, network_mode: host')}`,
  )
  const engine = `unix://${manager.paths.engineSocket}`
  await shell(
    manager,
    `export DOCKER_HOST=${engine}; ${composeProgram} -f ${file} up -d && ${composeProgram} -f ${file} stop`,
  )
  t.match(
    await swarmctl(`up --resolve-image never -f ${file}`),
    /names: shop-db, shop-web-1, vpn\n.*\n {2}docker -H \S+cluster.sock exec (shop-db|vpn) COMMAND$/,
  )
  const docker = (line: string): Promise<string> =>
    shell(manager, `docker -H unix://${CLUSTER_SOCKET} ${line}`).then((text) => text.trim())
  const owner = (container: string): Promise<string> => docker(`inspect -f '{{.Name}}' ${container}`)
  t.match(
    [await owner('shop-db'), await owner('shop-web-1'), await owner('vpn')],
    [/^\/shop_db\.1/, /^\/shop_web\.1/, /^\/shop_vpn\.1/],
  )
  const hostname = await docker('exec shop_db hostname')
  for (const line of ['exec shop-db hostname', 'logs shop-db', 'cp shop-db:/etc/hostname - | tar -xO'])
    t.equal(await docker(line), hostname, line)
  t.match(await docker('top shop-web-1'), 'sleep 9999')
  await t.rejects(docker('start shop-db'), /network .* not found/, 'start means Compose’s container, which is guarded')
  await docker('rm shop-db')
  await docker('run -d --name shop-db busybox sleep 9999')
  t.equal(await owner('shop-db'), '/shop-db', 'a running container keeps its name')
  await docker('rm -f shop-db')
  t.equal(await docker('exec shop-db hostname'), hostname, 'rm has taken that container, and left the task')
  await ask(manager.paths.swarmdSocket, 'DELETE', '/swarmd/stacks/shop/releases')
  t.match(await owner('vpn'), /^\/shop_vpn\.1/, 'without the stored names, Compose’s container tells the service')
  await swarmctl('service scale shop_web=0')
  await t.rejects(docker('cp shop-web-1:/etc/hostname -'), /no task of shop_web is running/)
})
