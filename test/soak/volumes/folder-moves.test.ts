// `volume move` of real folders: what arrives, what is kept, and what the nodes refuse before anything changes.

import { existsSync, readdirSync, readFileSync } from 'node:fs'
import { join } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { mustDocker } from '../../e2e/support/registry.ts'
import { shell } from '../../e2e/support/volume-lab.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { ownCluster } from '../support/own-lab.ts'
import { HostDisks } from './host-disks.ts'

const DEADLINE_MS = 180_000
const LONG = { timeout: 900_000 }

const cluster = await ownCluster(t, { workers: 2 })
const [n1, n2, n3] = cluster.lab.hosts as [LabHost, LabHost, LabHost]
const disks = new HostDisks(t)
const { srv } = disks
for (const host of cluster.lab.hosts) await disks.mount(host)
const swarmctl = (line: string): Promise<string> => cluster.swarmctl(n1, ...line.split(' '))
const move = (path: string, from = n2, to = n3) =>
  n1.swarmctl(['volume', 'move', `${from.name}/${join(srv, path)}`, to.name], { timeoutMs: DEADLINE_MS })
const bind = (path: string, more = ''): string => `--mount type=bind,src=${join(srv, path)},dst=/data${more}`
const running = async (host: LabHost, prefix: string): Promise<readonly string[]> =>
  (await mustDocker(host, ['ps', '--format', '{{.Names}}', '-f', `name=^${prefix}`])).split('\n').filter(Boolean).sort()

/** Starts the services on n2, and waits until the cluster knows the folder. */
async function deploy(path: string, services: Readonly<Record<string, string>>): Promise<void> {
  await swarmctl('node update --availability pause n3')
  for (const [name, flags] of Object.entries(services))
    await swarmctl(
      `service create -q --no-resolve-image -l io.swarmctl.pull-policy=never --init --update-monitor 1s --name ${name} ${flags} busybox sleep 9999`,
    )
  await swarmctl('node update --availability active n3')
  await waitFor('the record', () => swarmctl(`volume inspect n2/${join(srv, path)}`), DEADLINE_MS)
}

function renamed(host: LabHost, parent: string, prefix: string): Promise<string> {
  const find = async () => readdirSync(disks.of(host, parent)).find((name) => name.startsWith(prefix))
  return waitFor(`${host.name} has ${prefix}*`, find, DEADLINE_MS).then((name) => disks.of(host, join(parent, name)))
}

await swarmctl('node update --availability pause n1')

t.test('a folder moves with its volume, and with the services that bind a parent or a part', LONG, async (t) => {
  await shell(
    n2,
    `mkdir -p ${srv}/home/wiki/pages/old; cd ${srv}/home; chown 1200:1300 .; chmod 710 .; cd wiki; chown 33:34 .; chmod 2750 .
    echo text >pages/one; chown 1000:1001 pages/one; chmod 640 pages/one; ln pages/one hard; ln -s /etc/passwd soft; truncate -s 1G holes
    python3 -c "import os; os.setxattr('pages/one', 'user.tag', b'x'); os.setxattr('.', 'user.top', b'y')"`,
  )
  const look = `cd ${srv}/home; stat -c '%u %g %a' .; cd wiki; find . -printf '%p %y %U %G %m %n %T@ %l\\n' | sort; du -k holes
    python3 -c "import os; print(os.getxattr('pages/one', 'user.tag'), os.getxattr('.', 'user.top'))"`
  const before = await shell(n2, look)
  await deploy('home/wiki/pages', {
    wiki_all: bind('home/wiki'),
    wiki_pages: `${bind('home/wiki/pages')} --mount src=wiki_index,dst=/index`,
    wiki_reader: bind('home/wiki/pages/old', ',ro'),
  })
  await swarmctl('exec wiki_pages -- touch /index/terms')
  t.match(await n1.swarmctl(['volume', 'move', 'wiki_index', 'n3']), {
    code: 1,
    stderr: `\`swarmctl volume move n2/${srv}/home/wiki`,
  })

  const moved = await move('home/wiki/pages/')
  t.comment(moved.stderr + moved.stdout)
  t.match(moved, {
    code: 0,
    stderr: `${srv}/home/wiki, wiki_index`,
    stdout: `keeps the old one as ${srv}/home/wiki.moved-`,
  })
  t.equal(await shell(n3, look), before)
  await waitFor('all run on n3', async () => (await running(n3, 'wiki_')).length === 3, DEADLINE_MS)
  t.same(
    [await running(n2, 'wiki_'), await swarmctl('exec wiki_pages -- ls /index').then((out) => out.trim())],
    [[], 'terms'],
  )
  const kept = await renamed(n2, 'home', 'wiki.moved-')
  t.notOk(existsSync(disks.of(n2, 'home/wiki')))

  await shell(n2, `mkdir ${srv}/home/wiki; echo other >${srv}/home/wiki/own`)
  t.match(await move('home/wiki', n3, n2), {
    code: 0,
    stdout: `What node n2 had there is kept as ${srv}/home/wiki.replaced-`,
  })
  t.equal(await shell(n2, look), before)
  t.same(readdirSync(await renamed(n2, 'home', 'wiki.replaced-')), ['own'])
  const keptOnN3 = await renamed(n3, 'home', 'wiki.moved-')

  await cluster.reset('wiki_')
  await swarmctl(`volume rm --force n2/${srv}/home/wiki`)
  await swarmctl('volume prune --force')
  for (const path of [kept, keptOnN3, disks.of(n2, 'home/wiki')])
    t.equal(readFileSync(join(path, 'hard'), 'utf8'), 'text\n')
})

t.test('a single file moves without its neighbours', LONG, async (t) => {
  await shell(
    n2,
    `mkdir ${srv}/proxy; cd ${srv}/proxy; echo keys >acme.json; echo x >neighbour; chown 7:8 acme.json; chmod 600 acme.json`,
  )
  await deploy('proxy/acme.json', { proxy_one: bind('proxy/acme.json') })
  t.match(await move('proxy/acme.json'), { code: 0 })
  await waitFor('it runs on n3', async () => (await running(n3, 'proxy_')).length === 1, DEADLINE_MS)
  t.equal(
    await shell(n3, `cd ${srv}/proxy; ls; stat -c '%u %g %a' acme.json; cat acme.json`),
    'acme.json\n7 8 600\nkeys\n',
  )
  t.equal(readFileSync(await renamed(n2, 'proxy', 'acme.json.moved-'), 'utf8'), 'keys\n')
  await cluster.reset('proxy_')
})

t.test('a refusal stops no task, and leaves nothing on the target', LONG, async (t) => {
  const shop = `${srv}/disk/shop`
  await shell(n2, `mkdir -p ${shop}/part; head -c 20M /dev/urandom >${shop}/rows`)
  await deploy('disk/shop', { shop_db: bind('disk/shop') })
  const [tasks, files] = [await running(n2, 'shop_'), readdirSync(disks.of(n3))]
  const isRefused = async (stderr: RegExp): Promise<void> => {
    const refusal = await move('disk/shop')
    t.match(refusal, { code: 1, stdout: /^$/, stderr }, refusal.stderr.trim())
  }
  for (const host of [n2, n3]) {
    await mustDocker(host, [
      'run',
      '-d',
      '--pull=never',
      '--name=plain',
      '--network=none',
      '-v',
      `${shop}/part:/x:ro`,
      'busybox',
      'sleep',
      '9999',
    ])
    await isRefused(new RegExp(`on node ${host.name}, the container plain, which is no task`))
    await mustDocker(host, ['rm', '-f', 'plain'])
  }
  await shell(n2, `mount -t tmpfs none ${shop}/part`)
  await isRefused(/on node n2, .*part is a mount point.*`swarmctl volume use n3\//)
  await shell(n2, `umount ${shop}/part`)
  await shell(n3, `rm -r ${srv}/disk/shop; mount -t tmpfs -o size=8m none ${srv}/disk`)
  await isRefused(/on node n3, the data needs 20.*has room for/)
  await shell(n3, `umount ${srv}/disk; rmdir ${srv}/disk`)
  t.same([await running(n2, 'shop_'), readdirSync(disks.of(n3))], [tasks, files])
  await cluster.reset('shop_')
})
