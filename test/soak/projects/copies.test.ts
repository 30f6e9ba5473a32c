// `up --data-from` on three managers, while a customer orders from production. The cases type docs/guides/copies.md and
// postgres-upgrade.md, and go on with the project that the first one deploys. MIB sets the size of a further upload.

import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import { newPostgres } from '../../../lab/image-sources.ts'
import { PROXY_IMAGE } from '../../../lab/images.ts'
import { type LabHost, swarmctlLauncher } from '../../../lab/lab-host.ts'
import { productNode } from '../../../lab/product-node.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { ComposeInstallation, WITHOUT_COMPOSE } from '../../e2e/support/compose-installation.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { shell, useXfs } from '../../e2e/support/volume-lab.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { startAppendOnlyStore } from '../../support/backup-stores.ts'
import { blocksOf } from '../support/guide-reader.ts'
import { ownDisks } from '../support/own-disks.ts'
import { Customer, copiesGuide, ordersOf, SHOP_FILES } from './copied-shop.ts'

const WAIT_MS = 240_000
const MIB = Number(process.env.MIB ?? 100)
/** Each volume of a copy goes to another node than its source's. */
const ELSEWHERE = { DB_NODE: 'n3', WEB_NODE: 'n1' }
const upgradeGuide = blocksOf('docs/guides/postgres-upgrade.md')
/** tap writes into the options of a test, so each gets its own. */
const options = (skip: string | false = false) => ({ skip, timeout: 1_200_000 })

t.setTimeout(3_600_000)
// A path inside a volume needs Docker Engine 26.
const engines = { n1: 'trixie' } as const
const lab = await namedLab(t, LAB_NAME, { managers: 3, workers: 0, images: 'compose', engines })
const [n1, n2] = lab.hosts as [LabHost, LabHost]
// The database's node takes reflink clones, and must stay paused until the other node is too.
await useXfs(n2)
for (const images of ['compose', 'https'] as const) await lab.loadImages(images)
const cluster = await Cluster.form(lab)
await cluster.swarmctl(n1, 'swarm', 'update', '--label-add', `io.swarmctl.http.image=${PROXY_IMAGE}`)
const store = await startAppendOnlyStore(lab, join(n1.paths.dir, 'store'))
t.teardown(() => store.kill())
await cluster.swarmctl(n1, 'backup', 'init', ...store.args)

const customer = new Customer(n1)
const shop = checkout(t, {})
const copier = checkout(t, ELSEWHERE)
await shop.type(`mkdir uploads; head -c ${MIB}M /dev/urandom >uploads/catalogue; swarmctl up`)
await shop.type(`swarmctl compose exec -T db psql -c 'create table orders (n int)' </dev/null`)
await answers('shop')

/** A checkout without the uploads. */
function checkout(test: Pick<Test, 'teardown'>, env: NodeJS.ProcessEnv, manager = n1): ComposeInstallation {
  const user = new ComposeInstallation(test, 'shop', manager, manager)
  user.write(SHOP_FILES)
  user.env = env
  return user
}

function answers(project: string): Promise<unknown> {
  return waitFor(`${project} takes an order`, async () => (await customer.order(project)) === '', WAIT_MS)
}

/** Types the commands of a block, and checks that each line of its output is printed, but for numbers. */
async function typeBlock(t: Test, user: ComposeInstallation, block: string): Promise<string> {
  const lines = block.trimEnd().split('\n')
  const prompted = lines.filter((line) => line.startsWith('$ ')).map((line) => line.slice(2))
  const printed = await user.type(`exec </dev/null\n${(prompted.length > 0 ? prompted : lines).join('\n')}`)
  t.comment(printed)
  const plain = (text: string): string =>
    text
      .replace(/\(.* ago\)/g, '')
      .replace(/[\d.]+(?:[KMG]i)?B?/g, '0')
      .replace(/ +/g, ' ')
  const shown = prompted.length > 0 ? lines.filter((line) => !line.startsWith('$ ') && line !== '…') : []
  t.same(
    shown.filter((line) => !plain(printed).includes(plain(line))),
    [],
    'the guide has this output',
  )
  return printed
}

/** @param least the orders that production had confirmed before the copy was asked for */
async function checkOrders(t: Test, project: string, least: readonly number[]): Promise<void> {
  const { rows, files } = await ordersOf(copier, project)
  const lacking = (wanted: readonly number[], found: readonly number[]) => wanted.filter((one) => !found.includes(one))
  t.same(lacking(least, rows), [], `${project} has the earlier orders`)
  t.same(lacking(rows, files), [], `each of its ${rows.length} orders has its file`)
  t.ok(files.length - rows.length <= 1, 'and its files are no newer than its rows')
  t.same(customer.failures, [], 'production has lost no request')
}

async function remove(t: Test, project: string): Promise<void> {
  await copier.type(`swarmctl down -p ${project} --volumes`)
  t.notMatch(await copier.type('swarmctl volume ls -q'), project)
}

/** Starts `up` in the background of the user's shell, and returns once the fill runs. `up.code` gets its exit code. */
async function beginCopy(user: ComposeInstallation, manager: LabHost, project: string): Promise<void> {
  const up = `'${productNode}' '${swarmctlLauncher}' -H unix://${manager.paths.swarmdSocket} up -p ${project} --data-from shop`
  await user.type(`(set +e; ${up} & echo $! >up.pid; wait $!; echo $? >up.code) >up.log 2>&1 </dev/null &
    until grep -q 'Creating service' up.log 2>/dev/null || [ -e up.code ]; do sleep 0.05; done`)
}

t.test('staging has one moment of production, keeps its data, and gets new data on request', options(), async (t) => {
  const tasks = await shop.type('swarmctl stack ps -q shop')
  // Production's own checkout has an outdated ./uploads.
  const user = checkout(t, ELSEWHERE)
  user.folder = shop.folder
  let before = [...customer.confirmed]
  await customer.whileOrdering(() => typeBlock(t, user, copiesGuide('## Staging')))
  await checkOrders(t, 'staging', before)
  await answers('staging')
  const own = await ordersOf(user, 'staging')

  t.match(await user.type('swarmctl up -p staging --data-from shop'), 'The copy staging keeps its data')
  t.match(await typeBlock(t, user, copiesGuide('To let it out')), 'The copy staging may reach')
  t.notMatch(await user.type('swarmctl compose -p staging stop; swarmctl up -p staging'), /\.\/uploads|WARNING/)
  t.same(await ordersOf(user, 'staging'), own)
  t.match(await user.type('swarmctl compose -p staging logs db'), 'ready to accept connections')

  before = [...customer.confirmed]
  await customer.whileOrdering(() => typeBlock(t, user, copiesGuide("To get today's data again")))
  await checkOrders(t, 'staging', before)
  await remove(t, 'staging')
  t.equal(await shop.type('swarmctl stack ps -q shop'), tasks, "production's tasks are the same")
})

t.test('CI deploys a preview on every push, from a checkout without the data', options(), async (t) => {
  const ci = checkout(t, { ...ELSEWHERE, NUMBER: '42' })
  const before = [...customer.confirmed]
  await customer.whileOrdering(() => typeBlock(t, ci, copiesGuide('## A preview')))
  await checkOrders(t, 'pr-42', before)
  await answers('pr-42')
  const own = await ordersOf(ci, 'pr-42')
  ci.write({ order: `${SHOP_FILES.order}# the second push\n` })
  await typeBlock(t, ci, copiesGuide('## A preview'))
  t.same(await ordersOf(ci, 'pr-42'), own)
  await typeBlock(t, ci, copiesGuide('When the pull request is closed'))
  t.notMatch(await ci.type('swarmctl volume ls -q; ls'), /pr-42|^uploads/m)
})

t.test('the drill has the orders of the backup, and none after it', options(), async (t) => {
  const before = [...customer.confirmed]
  await customer.whileOrdering(() => shop.type('swarmctl backup run'))
  const most = customer.confirmed.length
  await answers('shop')
  const printed = await customer.whileOrdering(() => typeBlock(t, copier, copiesGuide('## A restore drill')))
  const count = Number(/^\d+$/m.exec(printed)?.[0])
  t.ok(count >= before.length && count <= most, `${count} orders lie between ${before.length} and ${most}`)
  t.notMatch(await copier.type('swarmctl volume ls -q'), 'drill')
  t.match(await copier.attempt(`swarmctl up -p drill --data-from shop --at '2 days ago'`), { code: 1 })
  t.notMatch(await copier.type('swarmctl stack ls; swarmctl volume ls -q'), 'drill')
})

t.test('the command outlasts a killed leader', options(), async (t) => {
  const leader = await cluster.leader()
  const follower = lab.hosts.find((host) => host !== leader)!
  const user = checkout(t, ELSEWHERE, follower)
  const before = [...customer.confirmed]
  const code = await customer.whileOrdering(async () => {
    await beginCopy(user, follower, 'elected')
    await leader.killSwarmd()
    t.notMatch(await user.type('cat up.log'), ': filled')
    await waitFor('another leader', async () => (await cluster.leader(follower)) !== leader, WAIT_MS)
    await leader.startSwarmd()
    return await user.type('until [ -s up.code ]; do sleep 0.2; done; cat up.code')
  })
  t.equal(code, '0', await user.type('tail -n 2 up.log'))
  await checkOrders(t, 'elected', before)
  await remove(t, 'elected')
})

t.test('the copy starts without its client', options(), async (t) => {
  const user = checkout(t, ELSEWHERE)
  const before = [...customer.confirmed]
  await customer.whileOrdering(async () => {
    await beginCopy(user, n1, 'alone')
    await user.type('kill -KILL $(cat up.pid)')
    const state = (): Promise<string> => user.type(`swarmctl stack inspect --format '{{.State}}' alone`)
    await waitFor('the release is live', async () => (await state()) === 'live', WAIT_MS)
  })
  await checkOrders(t, 'alone', before)
  await remove(t, 'alone')
})

t.test('a full disk starts no service, and the same command succeeds when there is room', options(), async (t) => {
  const full = join(n2.paths.engineData, 'swarmd-volumes/1/copies')
  const user = checkout(t, { DB_NODE: 'n1', WEB_NODE: 'n2' })
  const before = [...customer.confirmed]
  await shell(n2, `mkdir -p ${full}; mount -t tmpfs -o size=${Math.ceil(MIB * 0.9)}m tmpfs ${full}`)
  const failed = await customer.whileOrdering(() => user.attempt('swarmctl up -p full --data-from shop'))
  await shell(n2, `umount -l ${full}`)
  t.comment(failed.stdout + failed.stderr)
  t.match(failed, { code: 1, stderr: /space|room/ })
  t.notMatch(await user.type('swarmctl service ls'), 'full_')
  await customer.whileOrdering(() => user.type('swarmctl up -p full --data-from shop'))
  await checkOrders(t, 'full', before)
  await remove(t, 'full')
})

t.test(
  'a copy takes the folders that its source has kept from Compose, in the same checkout',
  options(WITHOUT_COMPOSE),
  async (t) => {
    const user = (await ownDisks(t, lab.hosts)).checkout(t, 'blog', {
      'compose.yaml': `services:
  app: {image: busybox, pull_policy: never, init: true, command: sleep 9999, deploy: {update_config: {monitor: 1s}},
    volumes: [./data:/data, ./data/inner:/inner, ./app.db:/app.db, ./kept:/kept]}
x-swarmctl: {mounts: {./kept: folder}}
`,
      'app.db': 'old\n',
      ...Object.fromEntries(['data/a', 'data/inner/b', 'kept/c'].map((name) => [name, 'old\n'])),
    })
    const FILES = '/data/a /inner/b /app.db /kept/c'
    const inApp = (project: string, script: string): Promise<string> =>
      user.type(`swarmctl compose -p ${project} exec -T app sh -c '${script}' </dev/null | xargs`)
    await user.type('docker compose up -d; docker compose stop; swarmctl up --node n1')
    await inApp('blog', `echo live | tee ${FILES}`)
    const printed = await user.type('swarmctl up -p second --data-from blog')
    t.comment(printed)
    t.match(printed, 'blog is kept on n1, and so is its copy')
    t.equal(await inApp('second', `cat ${FILES}`), 'live live live live')
    t.equal(await inApp('second', `echo test | tee ${FILES} >/dev/null; cat /data/inner/b`), 'test')
    t.match(await user.type('swarmctl up -p second'), /^Stack second is unchanged/)
    t.equal(await inApp('blog', `cat ${FILES}`), 'live live live live')
    await remove(t, 'second')
    await user.type('swarmctl down; docker compose down')
  },
)

t.test('stack deploy makes a copy of a stack', options(), async (t) => {
  const user = new ComposeInstallation(t, 'wiki', n1, n1)
  user.write({
    'wiki.yml': `services:
  app: {image: busybox, pull_policy: never, init: true, command: sleep 9999, volumes: [pages:/pages], deploy: {update_config: {monitor: 1s}}}
volumes: {pages: }
`,
  })
  const deploy = 'swarmctl stack deploy -c wiki.yml --resolve-image never'
  const page = (): Promise<string> => user.type('swarmctl exec draft_app -- cat /pages/p </dev/null')
  const write = (text: string) => user.type(`swarmctl exec wiki_app -- sh -c 'echo ${text} >/pages/p' </dev/null`)
  await user.type(`${deploy} wiki`)
  await write('first')
  await user.type(`${deploy} --data-from wiki draft`)
  await write('second')
  await user.type(`${deploy} --data-from wiki draft`)
  t.equal(await page(), 'first')
  await user.type(`${deploy} --data-from wiki --replace-data draft`)
  t.equal(await page(), 'second')
  await remove(t, 'draft')
  await user.type('swarmctl stack rm wiki')
})

const WITHOUT_17 = !newPostgres && 'there is no second PostgreSQL: run "scripts/deps.sh --soak"'
t.test('PostgreSQL is upgraded on a copy, then in production, and goes back', options(WITHOUT_17), async (t) => {
  await lab.loadImages('new-postgres')
  const version = (project: string): Promise<string> =>
    shop.type(`swarmctl compose -p ${project} exec -T db psql -Atc 'show server_version' </dev/null`)
  const old = readFileSync(join(shop.folder, 'compose.yaml'), 'utf8')
  const edits = [...upgradeGuide('Then give `db`').matchAll(/^-(.*)\n\+(.*)$/gm)]
  const edited = edits.reduce((text, [, from, to]) => text.replace(`\n${from}\n`, `\n${to}\n`), old)
  // The script's shell does not know the function of the user's.
  const launcher = `#!/bin/sh\nexec '${productNode}' '${swarmctlLauncher}' -H unix://${n1.paths.swarmdSocket} "$@"\n`
  shop.write({ 'upgrade.sh': upgradeGuide('Save the steps'), 'bin/swarmctl': launcher })
  await shop.type('chmod +x bin/swarmctl')
  shop.env = { PATH: `${shop.folder}/bin:${n1.clientEnv('engine').PATH}` }

  const before = [...customer.confirmed]
  await customer.whileOrdering(async () => {
    await typeBlock(t, shop, upgradeGuide('## Rehearse'))
    shop.write({ 'compose.yaml': edited })
    t.match(await shop.attempt('swarmctl up'), { code: 1, stderr: '--leave-volume shop_data' })
    await typeBlock(t, shop, upgradeGuide('Run it on the copy'))
  })
  await checkOrders(t, 'trial', before)
  await answers('trial')
  t.match(await version('shop'), /^15\./)

  await typeBlock(t, shop, upgradeGuide('## Upgrade production'))
  t.match(await version('shop'), /^17\./)
  const upgraded = [...customer.confirmed]
  await answers('shop')
  t.same((await ordersOf(shop, 'shop')).rows, customer.confirmed)

  shop.write({ 'compose.yaml': old })
  await typeBlock(t, shop, upgradeGuide('## Go back'))
  t.match(await version('shop'), /^15\./)
  t.same((await ordersOf(shop, 'shop')).rows, upgraded)
  await shop.type('swarmctl volume rm shop_data17')
})
