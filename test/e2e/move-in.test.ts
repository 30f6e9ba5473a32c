// A project that Docker Compose has run on a node goes on in the cluster with all its data. soak/move-in.test.ts has the other ways.

import t from 'tap'
import { ComposeInstallation, WITHOUT_COMPOSE } from './support/compose-installation.ts'
import { freshCluster } from './support/fresh-cluster.ts'
import { shell } from './support/volume-lab.ts'

const cluster = await freshCluster(t, { workers: ['n2'], outside: ['n3'] })
const [manager, server] = [cluster.lab.host('n1'), cluster.lab.host('n2')]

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

t.test('the data of four kinds of mounts moves in, and outlives an update', { skip: WITHOUT_COMPOSE }, async (t) => {
  t.setTimeout(300_000)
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
  t.match(await user.type('swarmctl compose up -d'), /lacks changes in .\/site: page\..*--send .\/site/s)
  t.equal(await user.type(`swarmctl compose ${READ}`), 'old new old new old new old new')
  await user.type('swarmctl compose up -d --send ./site')
  t.equal(await user.type(`swarmctl compose exec -T db sh -c 'echo $VERSION $(cat /site/*)'`), '2 second old new')
})
