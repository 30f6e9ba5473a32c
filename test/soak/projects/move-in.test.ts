// Installations of the real Docker Compose move to a cluster, and keep their data and their versions.

import { renameSync } from 'node:fs'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { ComposeInstallation, WITHOUT_COMPOSE } from '../../e2e/support/compose-installation.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { Registry, trustRegistry } from '../../e2e/support/registry.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { shell } from '../../e2e/support/volume-lab.ts'

const WAIT_MS = 180_000
const OPTIONS = { timeout: 600_000, skip: WITHOUT_COMPOSE }
const FAST = 'stop_grace_period: 1s, deploy: {update_config: {monitor: 1s}}'
const BOX = `image: busybox, pull_policy: never, ${FAST}`

const name = LAB_NAME
t.setTimeout(1_800_000)
const lab = await namedLab(t, name, { managers: 1, workers: 2, engineArgs: trustRegistry(name) })
const [n1, n2, laptop] = lab.hosts as [LabHost, LabHost, LabHost]
const cluster = await Cluster.form(lab, 'swarmd', (host) => (host === laptop ? 'outside' : host.role))
const registry = await Registry.start(lab, 'secret')

function installation(t: { teardown(handler: () => unknown): void }, project: string, host: LabHost) {
  const user = new ComposeInstallation(t, project, host, n1)
  user.env = registry.loggedIn()
  t.teardown(() => n1.swarmctl(['down', '-p', project]))
  return user
}

const inDb = (script: string): string => `compose exec -T db sh -c '${script}'`

t.test('data keeps its image until a pull, and a service without data gets the newest', OPTIONS, async (t) => {
  const user = installation(t, 'versions', n2)
  const publish = (version: string): Promise<string> => registry.publish(laptop, 'db:latest', version)
  const image = await publish('15')
  user.write({
    'compose.yaml': `services: {db: {image: "${image}", ${FAST}, volumes: [rows:/rows]}, web: {image: "${image}", ${FAST}}}\nvolumes: {rows: }`,
  })
  const versions = (): Promise<string> =>
    user.type('for s in db web; do swarmctl compose exec -T $s cat /text; done | xargs')
  await user.type(`docker compose up -d; docker ${inDb('echo row > /rows/a')}; docker compose stop`)
  await publish('16')
  t.match(await user.type('swarmctl compose up -d'), /Image of versions_db: \S+ stays at .* The registry has/)
  t.equal(await versions(), '15 16')
  await publish('17')
  await user.type('swarmctl compose down; swarmctl compose up -d')
  t.equal(await versions(), '15 17', 'also after down')
  await user.type('swarmctl compose pull db')
  t.equal(await versions(), '15 17', 'a pull alone replaces nothing')
  await user.type('swarmctl compose up -d')
  t.equal(await versions(), '17 17')
  t.match(await user.type('swarmctl compose up -d'), /is unchanged/)

  const more = `{absent: {image: "${registry.address}/absent", depends_on: [db]}, built: {image: "${registry.address}/built", build: .}}`
  user.write({ 'compose.override.yaml': `services: ${more}` })
  t.match(await user.attempt('swarmctl compose pull --ignore-buildable'), {
    code: 1,
    stderr: /^(?!.*built).*absent: /s,
  })
  t.match(await user.type('swarmctl compose pull --include-deps --ignore-pull-failures absent'), /db: is up to date/)
  t.equal(await user.type('swarmctl compose pull --policy missing db; swarmctl compose pull --quiet web'), '')
})

t.test('volumes of an engine that is no node move only on request, and again after a trial', OPTIONS, async (t) => {
  const user = installation(t, 'away', laptop)
  user.write({ 'compose.yaml': `services: {db: {${BOX}, volumes: [rows:/a, /b]}}\nvolumes: {rows: }` })
  const [write, read] = [inDb('echo row | tee -a /a/rows /b/rows; chown 70 /a/rows'), inDb('cat /a/* /b/* | xargs')]
  await user.type(`docker compose up -d; docker ${write}`)
  t.match(await user.type('swarmctl compose up --dry-run'), /away_rows starts empty, although .* --take-volumes/)
  t.match(await user.attempt('swarmctl compose up -d --take-volumes'), { code: 1, stderr: /docker compose stop/ })
  await user.type('docker compose stop; swarmctl compose up -d --take-volumes')
  t.equal(await user.type(`swarmctl ${read}; swarmctl ${inDb('stat -c %u /a/rows')}`), 'row row\n70')

  await user.type(`swarmctl compose down; docker compose start; docker ${write}; docker compose stop`)
  t.match(await user.attempt('swarmctl compose up -d'), { code: 1, stderr: /Compose has run on .*--use-volume/s })
  await user.type('swarmctl compose up -d --take-volumes')
  t.equal(await user.type(`swarmctl ${read}`), 'row row row row')

  await user.type(`swarmctl compose down; docker compose start; docker ${write}; docker compose down`)
  t.match(await user.attempt('swarmctl compose up -d'), { code: 1, stderr: /Compose may have run on/ })
  await user.type('swarmctl compose up -d --use-volume away_rows; swarmctl compose down')
  t.match(await user.type('swarmctl compose up -d'), /is newer, add --take-volumes/)
})

t.test("a node's namesake with the same labels and time does not hide Compose's volume", OPTIONS, async (t) => {
  const [earlier, user] = [installation(t, 'twin', n2), installation(t, 'twin', laptop)]
  const both = [earlier, user]
  for (const one of both)
    one.write({ 'compose.yaml': `services: {db: {${BOX}, volumes: [rows:/a]}}\nvolumes: {rows: }` })
  await earlier.type(`docker compose up -d; docker ${inDb('echo old > /a/rows')}; docker compose down`)
  await user.type(`docker compose up -d; docker ${inDb('echo new > /a/rows')}; docker compose stop`)
  // An engine reports the time at which the volume's folder, or the one above it, last changed.
  const inspect = (field: string): string => `docker volume inspect -f '{{.${field}}}' twin_rows`
  const touch = `data=$(${inspect('Mountpoint')}); touch $data $data/..; ${inspect('CreatedAt')}`
  const areEqual = async (): Promise<boolean> =>
    new Set(await Promise.all(both.map((one) => one.type(touch)))).size === 1
  await cluster.waitFor('equal times', areEqual, WAIT_MS)
  await user.type('swarmctl compose up -d --take-volumes')
  t.equal(await user.type(`swarmctl ${inDb('cat /a/rows')}`), 'new')
})

t.test('a forgotten --take-volumes or -p is named, and can be made up for', OPTIONS, async (t) => {
  const user = installation(t, 'late', laptop)
  user.write({ 'compose.yaml': `services: {db: {${BOX}, volumes: [rows:/a]}}\nvolumes: {rows: }` })
  await user.type('docker compose -p prod create')
  t.match(await user.type('swarmctl compose up --dry-run'), /as the project prod.* add -p prod/)
  t.match(await user.attempt('swarmctl compose up -d'), { code: 1, stderr: /has run these files as the project prod/ })
  await user.type(
    `docker compose up -d; docker ${inDb('echo row > /a/rows')}; docker compose stop; swarmctl compose up -d`,
  )
  t.match(await user.attempt('swarmctl compose up -d --take-volumes'), {
    code: 1,
    stderr: /late_rows\. First run `swarmctl -H \S+ down`/,
  })
  await user.type('swarmctl down; swarmctl compose up -d --take-volumes')
  t.match(await user.type('swarmctl compose up -d --take-volumes'), /is unchanged/)
  t.equal(await user.type(`swarmctl ${inDb('cat /a/rows')}`), 'row')
})

t.test("Compose's volume and a namesake that has moved away need a choice", OPTIONS, async (t) => {
  const user = installation(t, 'back', n2)
  user.write({ 'compose.yaml': `services: {db: {${BOX}, volumes: [rows:/a]}}\nvolumes: {rows: }` })
  await user.type(
    `docker compose up -d; docker ${inDb('echo first > /a/rows')}; docker compose stop; swarmctl compose up -d`,
  )
  await user.type('swarmctl volume move back_rows n1; swarmctl down --lift-guard')
  await user.type(`docker compose start; docker ${inDb('echo second > /a/rows')}; docker compose stop`)
  t.match(await user.attempt('swarmctl compose up -d'), { code: 1, stderr: /volume use n2\/back_rows/ })
  await user.type('swarmctl volume use n2/back_rows; swarmctl compose up -d')
  t.equal(await user.type(`swarmctl ${inDb('cat /a/rows')}`), 'second')
})

t.test(
  'a stopped project never starts on the older of a folder and its volume without a choice',
  OPTIONS,
  async (t) => {
    const user = installation(t, 'trial', laptop)
    user.write({ 'compose.yaml': `services: {db: {${BOX}, volumes: [./db:/d]}}`, 'db/rows': 'first\0' })
    const read = (): Promise<string> => user.type(`swarmctl ${inDb('tr -d "\\0" < /d/rows')}`)
    await user.type(`swarmctl compose up -d; swarmctl ${inDb('printf "trial\\0" > /d/rows')}; swarmctl compose down`)
    user.write({ 'db/rows': 'real\0' })
    const refusal = { code: 1, stderr: /volume has changed too.*--send .\/db.*--use-volume trial_dir-db/s }
    t.match(await user.attempt('swarmctl compose up -d'), refusal)
    t.match(await user.attempt('swarmctl compose run db true'), refusal)
    t.equal((await user.attempt('swarmctl compose run --use-volume trial_dir-db db cat /d/rows')).stdout, 'trial\0')
    user.write({ 'db/rows': 'real\0\0' })
    await user.type('swarmctl up --resolve-image never --send ./db')
    t.equal(await read(), 'real')
    t.match(await user.type('swarmctl volume ls'), /trial_dir-db\S* +n\d +kept/, "the trial's data is kept")

    await user.type(`swarmctl ${inDb('printf "newest\\0" > /d/rows')}; swarmctl compose down`)
    renameSync(user.folder, `${user.folder}-renamed`)
    user.folder += '-renamed'
    t.match(await user.attempt('swarmctl compose up -d'), { code: 1, stderr: /add "name: trial"/ })
    t.match(await user.attempt('swarmctl compose up --dry-run --leave-volume trial_dir-db --node n2'), {
      code: 0,
      stdout: /on n2, filled/,
    })
    await user.type('echo "\nname: trial" >> compose.yaml; swarmctl compose up -d')
    t.equal(await read(), 'newest')
  },
)

t.test('a service and its new volume go to the node where its absolute path has files', OPTIONS, async (t) => {
  // Each host has its own /etc.
  await shell(n1, 'mkdir /etc/media')
  await shell(n2, 'mkdir /etc/media; echo film > /etc/media/film')
  const user = installation(t, 'media', laptop)
  user.write({
    'compose.yaml': `services: {db: {${BOX}, volumes: [/etc/media:/m, ./db:/d]}, player: {${BOX}, volumes: ["/etc/media:/m:ro"]}}`,
    'db/rows': 'row\n',
  })
  await user.type('swarmctl compose up -d')
  t.equal(
    await user.type(`swarmctl ${inDb('cat /m/* /d/*')}; swarmctl compose exec -T player ls /m`),
    'film\nrow\nfilm',
  )
})

t.test("an image's own volume follows a drain, and outlives down", OPTIONS, async (t) => {
  const user = installation(t, 'keeper', laptop)
  user.write({
    'compose.yaml': `services: {db: {build: ., ${FAST}}}`,
    Dockerfile: 'FROM busybox\nVOLUME /rows\n',
  })
  await user.type(`swarmctl compose up -d; swarmctl ${inDb('echo row > /rows/a')}`)
  const place = (): Promise<string> => user.type("swarmctl compose ps --status running --format '{{.Node}}'")
  const first = await place()
  await user.type(`swarmctl node update --availability drain ${first}`)
  await cluster.waitFor('the move', async () => !['', first].includes(await place()), WAIT_MS)
  t.equal(await user.type(`swarmctl ${inDb('cat /rows/a')}`), 'row')
  await user.type(`swarmctl node update --availability active ${first}; swarmctl compose down; swarmctl compose up -d`)
  t.equal(await user.type(`swarmctl ${inDb('cat /rows/a')}`), 'row')
})

t.test("a slow first start is not stopped, and a service in the host's network is placed", OPTIONS, async (t) => {
  const user = installation(t, 'slow', laptop)
  const check = 'healthcheck: {test: test -e /ready, interval: 1s, retries: 1}'
  user.write({
    'compose.yaml': `services:
  db: {${BOX}, ${check}, volumes: [rows:/rows], command: [sh, -c, "echo >> /rows/starts; sleep 15; touch /ready; exec pause"]}
  agent: {${BOX}, network_mode: host}
volumes: {rows: }`,
  })
  t.match(await user.type('swarmctl compose up -d'), /slow_agent +[\d.]+ +only on n\d, in the host's network/)
  t.equal(await user.type(`swarmctl ${inDb('wc -l < /rows/starts')}`), '1')
})

/** The command that follows these words in the last lines of a command. */
const advised = (output: string, words: string): string => new RegExp(`${words}.*?run[^:]*: (.*)`).exec(output)![1]!

t.test('a renamed project names the data that it has left, and the advice brings it back', OPTIONS, async (t) => {
  const user = installation(t, 'crm', n1)
  t.teardown(() => n1.swarmctl(['down', '-p', 'sales']))
  const file = `services: {db: {${BOX}, volumes: [./data:/data]}}`
  user.write({ 'compose.yaml': file })
  await user.type(`swarmctl up -q; swarmctl ${inDb('echo today > /data/rows')}; swarmctl down`)
  user.write({ 'compose.yaml': `name: sales\n${file}` })
  const output = await user.type('swarmctl up -q 2>&1 | tail -3')
  t.match(output, /^WARNING: sales_db starts on the new volume sales_dir-data .* crm_dir-data/)
  t.match(await user.type('swarmctl status || :'), /sales_db has started .* crm_dir-data/)
  await user.type(advised(output, 'To get that data back'))
  t.equal(await user.type(`swarmctl up -q >/dev/null; swarmctl ${inDb('cat /data/rows')}`), 'today')
  t.notMatch(await user.type('swarmctl status || :'), 'sales_db has started')
})

t.test(
  'another checkout names a folder of Compose that it cannot keep, and the advice brings its data back',
  OPTIONS,
  async (t) => {
    const user = installation(t, 'checkout', n1)
    const file = `name: checkout\nservices: {db: {${BOX}, volumes: [./data:/data]}}`
    user.write({
      'compose.yaml': file,
      'clone/compose.yaml': file.replace('./data', './rows'),
      'clone/rows/seed': 'seed',
    })
    await user.type(`docker compose up -d; docker ${inDb('echo today > /data/rows')}; docker compose stop`)
    t.notMatch(await user.type('swarmctl up --dry-run --require-compose-data 2>&1'), 'would start on the new volume')
    t.match(await user.attempt('cd clone; swarmctl up --require-compose-data'), { code: 3, stderr: /Compose had in/ })
    const output = await user.type('cd clone; swarmctl up -q 2>&1 | tail -3')
    t.match(output, /^WARNING: checkout_db starts .* that Compose had in \S+\/data on n1/)
    const isHinted = async () => (await user.type('swarmctl status || :')).includes('checkout_db has started')
    t.ok(await isHinted())
    await user.type('mv data away')
    await user.type(
      `timeout ${WAIT_MS / 1000} sh -c 'while swarmctl status | grep -q "checkout_db has started"; do sleep 1; done'`,
    )
    await user.type(`mv away data; ${advised(output, 'To get that data back')}`)
    t.equal(await user.type(`cd clone; swarmctl up -q >/dev/null; swarmctl ${inDb('cat /data/*')}`), 'today')
    t.notOk(await isHinted())
  },
)

t.test(
  'ports stay on the node of Compose through down and a deployer, until the label opens them',
  OPTIONS,
  async (t) => {
    const user = installation(t, 'ports', n2)
    const server = `image: "${await registry.publish(laptop, 'server:1', '1')}", ${FAST}, init: true, command: httpd -f -h /etc`
    const write = (ports: string): void =>
      user.write({
        'compose.yaml': `services: {db: {${server}, ports: [${ports}]}, host: {${server}, ports: [{target: 80, published: 5434, mode: host}]}}`,
      })
    const openOn = async (port: number): Promise<string> => {
      const answers = [n1, n2].map(async ({ name, address }) =>
        (await lab.client(['curl', '-sf', '-m2', `http://${address}:${port}/passwd`])).code === 0 ? [name] : [],
      )
      return (await Promise.all(answers)).flat().join()
    }
    const untilOpen = (...wanted: readonly string[]): Promise<unknown> =>
      cluster.waitFor(
        `5432, 5433 and 5434 are open on ${wanted.join(' ')}`,
        async () => (await Promise.all([5432, 5433, 5434].map(openOn))).join(' ') === wanted.join(' '),
        WAIT_MS,
      )
    write('"5432:80"')
    await user.type('docker compose up -d; docker compose stop')
    write('"5432:80", "5433:80"')
    const plan = await user.type('swarmctl up')
    t.match(plan, /ports_db +\S+:5432 +only on n2\nports_db +\S+:5433 +and on every other node/)
    await untilOpen('n2', 'n1,n2', 'n2')

    await n1.restartSwarmd({
      args: ['--tlsverify', '--host=tcp://0.0.0.0:2376'],
      env: { DOCKER_CERT_PATH: '/nonexistent' },
    })
    await cluster.waitFor('n1 leads', async () => (await user.attempt('swarmctl status')).code === 0, WAIT_MS)
    await user.type(`swarmctl user create --role deployer --stack ports ci; swarmctl stack allow ports --port 5432-5434
    swarmctl context export ci; docker context import ci ci.dockercontext; swarmctl down; docker compose down`)
    const deployerUp = (): Promise<string> => user.type(`'${process.execPath}' '${user.program}' --context ci up`)
    t.match(await deployerUp(), 'ports_db opens its port 5432/tcp only on n2')
    await untilOpen('n2', 'n1,n2', 'n2')

    await user.type(/`(swarmctl .*service update .* ports_db)`/.exec(plan)?.[1] ?? 'false')
    await deployerUp()
    t.ok(await untilOpen('n1,n2', 'n1,n2', 'n2'))
  },
)
