// A project that Docker Compose has run on a node goes on in the cluster with all its data, and can go back. soak/projects/move-in.test.ts has the
// other ways.

import t, { type Test } from 'tap'
import { loadImages } from '../../lab/engine-api.ts'
import { buildImages } from '../../lab/images.ts'
import type { LabHost, Target } from '../../lab/lab-host.ts'
import { quickOrFull, soakTest, variants } from '../support/soak.ts'
import { CarriedProject } from './support/carried-project.ts'
import { Cluster } from './support/cluster.ts'
import { followComposeGuide } from './support/compose-guide.ts'
import { ComposeInstallation, WITHOUT_COMPOSE } from './support/compose-installation.ts'
import { bareLab, leaveAll } from './support/fresh-cluster.ts'
import { shell } from './support/volume-lab.ts'

/** tap writes into the options of a test, so each gets its own. */
const options = () => ({ skip: WITHOUT_COMPOSE, timeout: 900_000 })

const lab = await bareLab(t)
const [n1, n2, n3] = lab.hosts as [LabHost, LabHost, LabHost]

/** @param roles of the first hosts; the others stay outside */
const form = (...roles: readonly LabHost['role'][]): Promise<Cluster> =>
  Cluster.form(lab, 'swarmd', (host) => roles[lab.hosts.indexOf(host)] ?? 'outside')

t.test('the guide, as it stands', options(), async (t) => {
  const hosts = quickOrFull([n1], lab.hosts)
  const archive = await buildImages(undefined, 'compose')
  await Promise.all(hosts.map((host) => loadImages(host.paths.engineSocket, archive)))
  t.teardown(async () => {
    for (const host of hosts) await host.docker(['rmi', 'postgres:15-alpine', 'nginx:alpine'], { to: 'engine' })
  })
  for (const { title, server, roles } of variants([
    { title: 'on one server', server: n1, roles: ['manager'] },
    { title: 'on the manager of two new workers', server: n1, roles: ['manager', 'worker', 'worker'] },
    { title: 'on a worker', server: n2, roles: ['manager', 'worker', 'worker'] },
  ])) {
    await leaveAll(lab)
    await t.test(title, options(), (t) =>
      followComposeGuide(t, { server, manager: n1, formCluster: () => form(...roles) }),
    )
  }
})

t.test('Compose cannot start a project that has moved, until down', options(), async (t) => {
  await leaveAll(lab)
  await form('manager')
  const user = new ComposeInstallation(t, 'guarded', n1, n1)
  t.teardown(() => user.attempt('set +e; swarmctl down --lift-guard; docker compose down'))
  user.write({
    'compose.yaml': 'services: {db: {image: busybox, pull_policy: never, stop_grace_period: 1s}}',
  })
  await user.type('docker compose up -d; docker compose kill; swarmctl up -d; docker network prune -f')
  for (const line of ['docker restart guarded-db-1', 'docker compose run --rm db true'])
    t.match(await user.attempt(line), { code: 1, stderr: /not found|configuration-only/ }, line)
  t.match(await user.type('swarmctl down'), /Docker Compose can start the project again on n1/)
  await user.type('docker start guarded-db-1')
})

const NETWORKS = ['nets_default', 'nets_back', 'nets-edge']
const NETS = `services:
  app:
    image: busybox
    pull_policy: never
    ports: ["8081:80"]
    networks: [default, back, edge]
    deploy: {mode: global, update_config: {monitor: 1s}}
networks:
  back: {ipam: {config: [{subnet: 172.28.5.0/24}]}}
  edge: {name: nets-edge, attachable: true}
`

/**
 * @param others nodes on which Compose has never run
 * @param to the socket that Compose uses
 */
async function sharesNames(t: Test, server: LabHost, others: readonly LabHost[], to: Target): Promise<void> {
  const userOn = (host: LabHost): ComposeInstallation => {
    const one = new ComposeInstallation(t, 'nets', host, host)
    one.env = host.clientEnv(to)
    return one
  }
  const [user, neighbours] = [userOn(server), others.map(userOn)]
  t.teardown(async () => {
    await user.attempt('swarmctl down')
    for (const one of [user, ...neighbours]) await one.attempt('docker compose down')
  })
  for (const one of [user, ...neighbours]) one.write({ 'compose.yaml': NETS })
  const inspect = `network inspect -f '{{.Name}} {{.Driver}}' ${NETWORKS.join(' ')}`
  const all = (driver: string): string => NETWORKS.map((name) => `${name} ${driver}`).join('\n')

  await user.type('docker compose up -d; docker compose stop')
  t.match(await user.attempt('swarmctl network create -d overlay nets_back'), { code: 1, stderr: /already exists/ })
  await user.type('swarmctl up')
  t.match(await user.type('swarmctl up'), /is unchanged/)
  t.equal(await user.type(`swarmctl ${inspect}`), all('overlay'))
  t.equal(await user.type("swarmctl network ls -f name=nets_back --format '{{.Driver}}' | sort"), 'null\noverlay')
  t.match(await user.attempt('swarmctl network rm nets_back'), { code: 1, stderr: /in use by service/ })
  for (const host of others) {
    const docker = async (...words: string[]) => (await host.docker(words, { to: 'swarmd' })).stdout
    const shown = await docker('network', 'inspect', '-f', '{{.Name}} {{len .Containers}}', 'nets_back')
    t.equal(shown, 'nets_back 1\n', `${host.name} knows the network by its name`)
    t.match(await docker('ps', '--filter', 'network=nets_back'), /nets_app\./)
  }

  await user.type('swarmctl down')
  const started = await Promise.all([
    user.attempt('docker compose start'),
    ...neighbours.map((one) => one.attempt('docker compose up -d')),
  ])
  for (const { code, stderr } of started) t.equal(code, 0, 'Compose runs at once', { stderr })
  for (const one of [user, ...neighbours]) t.equal(await one.type(`docker ${inspect}`), all('bridge'))
}

soakTest("Compose's networks and the project's do not block each other", options(), async (t) => {
  await leaveAll(lab)
  await form('manager', 'worker')
  await sharesNames(t, n1, [n2], 'engine')
})

soakTest("nor do they on a follower, or if Compose uses swarmd's socket", options(), async (t) => {
  await leaveAll(lab)
  await form('manager', 'manager', 'worker')
  await sharesNames(t, n2, [n1, n3], 'swarmd')
})

const composeFile = (version: number): string => `services:
  db:
    image: moved-keeper
    pull_policy: never
    environment: {VERSION: ${version}}
    volumes: [named:/named, /anonymous, ./site:/site]
    deploy: {update_config: {monitor: 1s}}
volumes: {named: {driver: local}}
`
const PLACES = '/named /anonymous /of-image /site'
const READ = `exec -T db sh -c 'for d in ${PLACES}; do cat $d/rows; done | xargs'`
const append = (row: string): string => `exec -T db sh -c 'for d in ${PLACES}; do echo ${row} >> $d/rows; done'`

soakTest('the data of four kinds of mounts moves in, and outlives an update', options(), async (t) => {
  await leaveAll(lab)
  await form('manager', 'worker')
  const [manager, server] = [n1, n2]
  const user = new ComposeInstallation(t, 'moved', server, manager)
  t.teardown(async () => {
    await user.type(
      'swarmctl down; docker compose down -v; swarmctl volume rm -f $(swarmctl volume ls -q | grep moved_)',
    )
    for (const host of [manager, server]) await host.docker(['rmi', 'moved-keeper'])
  })
  for (const host of [manager, server]) {
    const docker = `docker -H unix://${host.paths.engineSocket}`
    await shell(
      host,
      `c=$(${docker} create busybox); ${docker} commit -c 'VOLUME /of-image' $c moved-keeper; ${docker} rm $c`,
    )
  }
  user.write({ 'compose.yaml': composeFile(1), 'site/page': 'first\n' })
  await user.type(`docker compose up -d; docker compose ${append('old')}`)
  t.match(await user.attempt('swarmctl compose up -d'), { code: 1, stderr: /on n2.* `docker compose stop`/ })

  const plan = await user.type('docker compose stop; swarmctl compose up -d')
  t.match(plan, /Volume moved_named is used where it is: on n2/)
  t.match(plan, /Volume moved_anon-db.of-image.1 is copied from an anonymous volume of moved-db-1 on n2 \(\d/)
  t.equal(await user.type(`swarmctl compose ${READ}`), 'old old old old')

  await user.type(`swarmctl compose ${append('new')}`)
  user.write({ 'compose.yaml': composeFile(2), 'site/page': 'second\n' })
  t.notMatch(await user.type('swarmctl compose up -d'), '--send', 'the edited folder is the data')
  t.equal(await user.type(`swarmctl compose ${READ}`), 'old new old new old new old new')
  t.equal(await user.type(`swarmctl compose exec -T db sh -c 'echo $VERSION $(cat /site/*)'`), '2 second old new')
})

soakTest('x-swarmctl.mounts carries a folder into a volume, and back', options(), async (t) => {
  await leaveAll(lab)
  await form('manager')
  const user = new CarriedProject(t, 'carried', n1, n1)
  user.choose()
  await user.runUnderCompose()
  await user.up()
  user.choose({ './pgdata': 'data' })
  t.match(
    await user.up('--dry-run'),
    /into the volume carried_dir-pgdata, while these services are stopped: carried_db/,
  )
  t.equal(await user.addRow('folder'), 'compose folder')

  t.match(await user.up(), /The outdated \S+pgdata is kept as \S+pgdata.moved-/)
  t.equal(await user.addRow('volume'), 'compose folder volume')
  t.match(await user.type('ls'), /^compose.yaml\npgdata.moved-\S+$/)
  t.match(await user.attempt('swarmctl stack rollback carried'), { code: 1, stderr: /whose data is in the volume/ })
  user.choose()
  t.match(await user.up(), /is unchanged/, 'a key that disappears changes nothing')

  user.choose({ './pgdata': 'folder' })
  await user.up()
  await user.addRow('back')
  t.equal(await user.type('xargs < pgdata/rows'), 'compose folder volume back')
  t.match(
    await user.type("swarmctl volume ls --format '{{.Name}} {{.State}}'"),
    /^\S+\/pgdata in use\n\S+moved-\S+ kept$/,
  )
  await user.type('swarmctl volume rm --force $(swarmctl volume ls -q | grep moved-)')
})
