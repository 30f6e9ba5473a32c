// Tasks on the emulated Debian 13 with its SELinux policy and the manual's module, enforcing: a secret, the proxy, and data from a node
// without SELinux.

import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { PROXY_IMAGE } from '../../lab/images.ts'
import { projectRoot } from '../../lab/layout.ts'
import { must } from '../../lab/run.ts'
import { startAppendOnlyStore } from '../support/backup-stores.ts'
import { BootedWorker, until } from './booted-worker.ts'

const THERE = '--constraint node.hostname==booted'
/** with the password "open" */
const MD5_USER = 'bob:$apr1$abcdefgh$M6iygawm05mFb0y4lNi270'
const SERVER = 'trap exit TERM; mkdir /www; echo hello >/www/index.html; httpd -f -p 80 -h /www & wait'
const CONTAINER = /^system_u:system_r:container_t:s0:c\d+,c\d+/
const APPEND = 'echo second >>/data/folder/file; touch /data/folder/new; cat /data/folder/file'

const cluster = await BootedWorker.boot('selinux')
const { lab, machine, folder } = cluster
await machine.shell(`echo '{"selinux-enabled":true}' >/etc/docker/daemon.json; systemctl restart docker`)
await cluster.load('busybox')
const manual = readFileSync(join(projectRoot, 'docs/reference/nodes.md'), 'utf8')
// The policy's default is permissive, and must be so for the boot: it denies networkd the credential with the machine's address.
await machine.shell(
  'cat >swarmctl.cil; semodule -i swarmctl.cil; sysctl -qw kernel.printk_ratelimit=0; setenforce 1',
  /```cil\n([^`]+)/.exec(manual)?.[1],
)
await cluster.join()

cluster.test('a confined task reads its secret, and only labelled files of the host', async (t) => {
  writeFileSync(join(folder, 'secret'), 'sesame')
  await cluster.swarmctl(`secret create word ${folder}/secret`)
  await machine.shell('mkdir /srv/host; echo text >/srv/host/file; chcon -t container_file_t /srv/host')
  await cluster.create('confined', `${THERE} --secret word --mount type=bind,src=/srv/host,dst=/host`)
  t.match(await cluster.inTask('confined', 'cat /proc/1/attr/current'), CONTAINER)
  t.equal(await cluster.inTask('confined', 'cat /run/secrets/word'), 'sesame')
  await t.rejects(cluster.inTask('confined', 'cat /host/file'), /Permission denied/)
  await machine.shell('chcon -R -t container_file_t /srv/host')
  t.equal(await cluster.inTask('confined', 'cat /host/file'), 'text')
  await cluster.swarmctl('service rm confined')
})

cluster.test('the proxy serves HTTPS, and checks an MD5 password', async (t) => {
  await lab.loadImages('https')
  await cluster.load(PROXY_IMAGE)
  const settings = [`image=${PROXY_IMAGE}`, 'placement=node.hostname==booted', 'traefik-labels=on']
  await cluster.swarmctl('swarm update', ...settings.map((one) => `--label-add=io.swarmctl.http.${one}`))
  const labels = [
    'routers.web.rule=Host(`web.test`)',
    'routers.web.tls=true',
    'routers.web.middlewares=login',
    `middlewares.login.basicauth.users=${MD5_USER}`,
    'services.web.loadbalancer.server.port=80',
  ]
  await cluster.create('web', [THERE, ...labels.map((one) => `-l traefik.http.${one}`)].join(' '), SERVER)
  const root = join(folder, 'root.crt')
  writeFileSync(root, await until('there is a root certificate', () => cluster.swarmctl('route ca')))
  const curl = `curl -sS -m 60 -w %{http_code} --cacert ${root} --resolve web.test:443:${machine.address}`.split(' ')
  const ask = (password: string): Promise<string> =>
    must(lab.clientArgv([...curl, '-u', `bob:${password}`, 'https://web.test/']))
  t.equal(await until('the route answers', () => ask('open')), 'hello\n200')
  t.equal(await ask('wrong'), 'Unauthorized\n401')
  t.match(await machine.shell('ps -C haproxy -o label='), CONTAINER)
  await cluster.swarmctl('service rm web')
})

cluster.test('a volume moves there from a node without SELinux, and back', async (t) => {
  await cluster.createWithData('db')
  await cluster.swarmctl('volume move db booted')
  t.match(await cluster.inTask('db', 'cat /proc/1/attr/current'), CONTAINER)
  t.equal(await cluster.inTask('db', APPEND), 'first\nsecond')
  await cluster.swarmctl('volume move db n1')
  t.equal(await cluster.inTask('db', 'cat /data/folder/file'), 'first\nsecond')
  await cluster.swarmctl('service rm db')
})

cluster.test('a snapshot and an archive from a node without SELinux are restored there', async (t) => {
  const store = await startAppendOnlyStore(lab, join(folder, 'store'))
  t.teardown(() => store.kill())
  await cluster.createWithData('shop')
  await cluster.inTask('shop', String.raw`touch "$(printf '/data/two\nlines')"`)
  await cluster.inTask(
    'shop',
    'cd /data; echo old >old; chown 12:34 old; chmod 640 old; ln old link; touch -d @1000 old',
  )
  await cluster.swarmctl('backup init', ...store.args)
  await cluster.swarmctl('backup run')
  await cluster.swarmctl(`volume backup shop -o ${folder}/shop.tar`)
  await cluster.swarmctl('volume move shop booted')
  for (const restore of ['backup restore shop', `volume restore shop -i ${folder}/shop.tar`]) {
    await cluster.inTask('shop', 'echo lost >/data/folder/file')
    await cluster.swarmctl('service scale shop=0')
    await cluster.swarmctl(restore)
    await cluster.swarmctl('service scale shop=1')
    t.match(await cluster.inTask('shop', 'cat /proc/1/attr/current'), CONTAINER)
    t.equal(await cluster.inTask('shop', APPEND), 'first\nsecond', restore)
    t.equal(await cluster.inTask('shop', 'stat -c "%u:%g %a %h %Y" /data/old'), '12:34 640 2 1000')
  }
})

cluster.test('the policy has denied nothing to our programs, the engine or the proxy', async (t) => {
  const journal = await machine.shell('journalctl -b -o cat --no-pager')
  t.match(journal, /denied.*comm="cat".*container_t.*permissive=0/, "the read of the host's file")
  t.same(journal.match(/.*denied.*(unconfined_execmem_t|comm="(dockerd|haproxy)").*permissive=0.*/g), null)
})
