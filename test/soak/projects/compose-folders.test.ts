// Projects whose data stays in the folders that the real Docker Compose had, on three hosts with a disk of their own each.

import t, { type Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { type ComposeInstallation, WITHOUT_COMPOSE } from '../../e2e/support/compose-installation.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { ownDisks } from '../support/own-disks.ts'
import { ownCluster } from '../support/own-lab.ts'

const OPTIONS = { skip: WITHOUT_COMPOSE, timeout: 900_000 }
const WAIT_MS = 180_000
const UP = 'swarmctl up --resolve-image never'
const BOX =
  'image: busybox, pull_policy: never, init: true, command: sleep 9999, deploy: {update_config: {monitor: 1s}}'

const cluster = await ownCluster(t, { workers: 2 })
t.setTimeout(3_600_000)
const [n1, n2] = cluster.lab.hosts as [LabHost, LabHost]
const { srv, checkout } = await ownDisks(t, cluster.lab.hosts)

async function movedIn(t: Test, name: string, files: Readonly<Record<string, string>>): Promise<ComposeInstallation> {
  const project = checkout(t, name, files)
  t.teardown(() => n1.swarmctl(['down', '-p', name]))
  await project.type('docker compose up -d && docker compose stop -t 0')
  return project
}

function nodesOf(project: ComposeInstallation, service: string): Promise<string> {
  return project.type(`swarmctl service ps --filter desired-state=running --format '{{.Node}}' ${service} | xargs`)
}

t.test('all replicas, readers and commands share the folder, also after a move', OPTIONS, async (t) => {
  const shop = await movedIn(t, 'shop', {
    'compose.yaml': `services:
      web: {${BOX}, volumes: [./uploads:/uploads, ./acme.json:/acme.json, ./empty:/empty]}
      cdn: {${BOX}, volumes: ["./uploads/public:/public:ro"]}`,
    'uploads/public/a': 'a',
    'acme.json': '{}',
  })
  const said = await shop.type(UP)
  t.match(said, `stays in the folder ${shop.folder}/uploads, on n1`)
  t.notMatch(said, /does not exist|Filling|lacks changes|is not used|It moves if/)
  await shop.type('swarmctl service scale shop_web=3 shop_cdn=3')
  t.equal(`${await nodesOf(shop, 'shop_web')} ${await nodesOf(shop, 'shop_cdn')}`, 'n1 n1 n1 n1 n1 n1')
  await shop.type(`swarmctl compose exec -T web sh -c 'echo b >/uploads/public/b; echo key >/acme.json'`)
  t.equal(await shop.type('cat uploads/public/b acme.json'), 'b\nkey', 'the host sees the writes')
  t.notMatch(await shop.type(UP), /lacks changes|stay in their/, 'they are no edits')

  const drain = await shop.attempt('swarmctl node update --availability drain --detach=false n1')
  t.match(drain, { code: 1, stderr: 'volume move' })
  await shop.type(`swarmctl volume move n1/${shop.folder}/uploads n2`)
  await shop.type('swarmctl node update --availability active n1')
  await shop.type(UP)
  t.equal(`${await nodesOf(shop, 'shop_web')} ${await nodesOf(shop, 'shop_cdn')}`, 'n2 n2')
  t.equal(await shop.type('swarmctl compose run --rm -T -v ./uploads/public:/x cdn cat /x/b'), 'b')
  t.equal(await shop.type('swarmctl compose exec -T web cat /acme.json'), 'key')
})

t.test('another checkout keeps the folder, names its edits and sends them', OPTIONS, async (t) => {
  const files = {
    'compose.yaml': `services: {app: {${BOX}, volumes: [./config:/config, ./app.db:/app.db]}}`,
    'config/settings': 'old',
  }
  const server = await movedIn(t, 'wiki', { ...files, 'app.db': 'rows' })
  await server.type(UP)
  await server.type(`swarmctl compose exec -T app sh -c 'echo written >/config/own'`)
  const laptop = checkout(t, 'laptop/wiki', files, n2)
  t.notMatch(await laptop.type(UP), /lacks changes|Updating/, 'a fresh checkout changes nothing')
  t.match(await laptop.type(`echo new >config/settings; ${UP}`), /lacks changes in .\/config: settings.*--send/s)
  t.match(await laptop.type(`${UP} --send ./config`), /Sent 1 file .* kept in n1\//)
  t.equal(await server.type('cat config/settings config/own'), 'new\nwritten')
  await laptop.type(`echo more rows >app.db; ${UP} --send ./app.db`)
  t.equal(await server.type('swarmctl compose exec -T app cat /app.db'), 'more rows')

  await laptop.type(`swarmctl down; ${UP}`)
  t.equal(await laptop.type('swarmctl compose exec -T app cat /config/own'), 'written', 'the place outlives down')
  const renamed = await laptop.attempt(`sed -i s,./config:,./conf:, compose.yaml; mv config conf; ${UP}`)
  t.match(renamed, { code: 1, stderr: `has its data in the path ${server.folder}/config` })

  await server.type(`swarmctl down; mv ../wiki ../wiki2`)
  server.folder += '2'
  t.match(await server.attempt(`${UP} -p wiki`), { code: 1, stderr: 'has been renamed' })
  await server.type(`mv ../wiki2 ../wiki; cd ../wiki; rm -r config; ${UP}`)
  server.folder = server.folder.slice(0, -1)
  t.equal(await server.type('swarmctl compose exec -T app ls /config; ls config'), '', 'a deleted folder starts empty')
})

t.test('a first up from another checkout takes the folder of the node', OPTIONS, async (t) => {
  const file = { 'compose.yaml': `services: {db: {${BOX}, volumes: [./data:/data]}}` }
  const server = await movedIn(t, 'crm', { ...file, 'data/rows': 'live' })
  const laptop = checkout(t, 'laptop/crm', { ...file, 'data/rows': 'test' }, n2)
  t.match(await laptop.type(UP), `./data of this checkout is not used: the data stays in ${server.folder}/data on n1`)
  t.equal(await laptop.type('swarmctl compose exec -T db cat /data/rows 2>/dev/null'), 'live')
})

t.test(
  'another project in the checkout neither runs on the folder nor copies it while it is written',
  OPTIONS,
  async (t) => {
    const blog = await movedIn(t, 'blog', {
      'compose.yaml': `services: {db: {${BOX}, volumes: [./data:/data]}}`,
      'data/rows': 'live',
    })
    for (const name of ['staging', 'fresh']) t.teardown(() => n1.swarmctl(['down', '-p', name]))
    const beside = await blog.attempt(`docker compose start; ${UP} -p staging`)
    t.match(beside, { code: 1, stderr: 'runs this folder as the project blog' })
    await blog.type(`docker compose stop -t 0; ${UP}`)
    t.match(await blog.attempt(`${UP} -p staging`), { code: 1, stderr: 'has the live data of blog_db' })
    const deploy = await blog.attempt('swarmctl stack deploy --resolve-image never -c compose.yaml other')
    t.match(deploy, { code: 1, stderr: 'has the live data of blog_db' })
    await blog.type(`${UP} -p fresh --leave-volume ${blog.folder}/data`)
    t.equal(await blog.type('swarmctl compose -p fresh exec -T db ls /data'), '')
    await blog.type(`swarmctl compose stop; ${UP} -p staging; swarmctl compose start`)
    await blog.type(`swarmctl compose -p staging exec -T db sh -c 'echo test >>/data/rows'; echo more >data/more`)
    t.equal(await blog.type('cat data/rows'), 'live')
    t.notMatch(await blog.type(`${UP} -p staging`), 'lacks changes')
  },
)

t.test('a deployer has exactly these mounts, and a link does not widen them', OPTIONS, async (t) => {
  const app = await movedIn(t, 'app', {
    'compose.yaml': `services:
      db: {${BOX}, volumes: [./data:/data]}
      dev: {${BOX}, volumes: [./site:/site, ./site/cache:/cache]}`,
    'data/sub/rows': 'live',
    'site/index': 'x',
  })
  await app.type(`${UP}; swarmctl user create ci --role deployer --stack app`)
  const asCi = 'swarmctl --as ci up --resolve-image never'
  await app.type(`sed -i '/db:/s/9999/9997/' compose.yaml; ${asCi} db`)
  const below = await app.attempt(`sed 's#data:/data#&, ./data/sub:/sub#' compose.yaml >x.yaml; ${asCi} -f x.yaml db`)
  t.match(below, { code: 1, stderr: 'rule bind-mount' })
  const change = `sed -i s/9999/9998/ compose.yaml; ${asCi}`
  t.match(await app.attempt(change), { code: 1, stderr: `stack allow app --folder ${app.folder}/site` })
  await app.type(`swarmctl stack allow app --folder ${app.folder}/site; ${change}`)

  await app.type('swarmctl compose stop db; mv data ../app-data; ln -s ../app-data data')
  await app.attempt('swarmctl service scale --detach app_db=1')
  const refusal = async (): Promise<boolean> =>
    (await app.type('swarmctl service ps --no-trunc app_db')).includes(`now leads to ${srv}/app-data`)
  await waitFor('the node refuses the link', refusal, WAIT_MS)
  await app.type(`${UP} --use-volume ${app.folder}/data`)
  t.equal(await app.type('swarmctl compose exec -T db cat /data/sub/rows'), 'live')
})
