// The mounted files and data folders of a project, through `swarmctl up`, on hosts that cannot see the project's folder.

import { createHash, randomBytes } from 'node:crypto'
import { chmodSync, chownSync, mkdirSync, mkdtempSync, rmSync, symlinkSync, truncateSync, writeFileSync } from 'node:fs'
import { dirname, join } from 'node:path'
import t from 'tap'
import { callApi } from '../../../lab/engine-api.ts'
import type { LabHost } from '../../../lab/lab-host.ts'
import { projectRoot } from '../../../lab/layout.ts'
import { tarOf } from '../../../src/lib/encoding/write-tar.ts'
import { shell, VolumeLab } from '../../e2e/support/volume-lab.ts'
import { ownCluster } from '../support/own-lab.ts'

const cluster = await ownCluster(t, { workers: 2 })
const lab = new VolumeLab(cluster)
const [n1, n2, n3] = [lab.host('n1'), lab.host('n2'), lab.host('n3')]
const root = mkdtempSync(join(projectRoot, '.build/project-'))
t.teardown(() => rmSync(root, { recursive: true }))
for (const host of cluster.lab.hosts) await shell(host, `mount -t tmpfs hidden ${root}`)

const SLEEPER = 'image: busybox, pull_policy: never, stop_signal: SIGKILL, user: "1000:1001"'
/** Changes to this file end with the task, and reach no disk. */
const AS_FILES = 'x-swarmctl: { mounts: { ./level.conf: files } }'
const on = (node: string): string => `deploy: { placement: { constraints: [node.hostname==${node}] } }`

function save(path: string, content: string | Uint8Array, mode = 0o644): void {
  mkdirSync(dirname(join(root, path)), { recursive: true })
  writeFileSync(join(root, path), content)
  chmodSync(join(root, path), mode)
  for (const owned of [path, dirname(path)]) chownSync(join(root, owned), 1000, 1001)
}

const project = (stack: string, ...args: string[]): string[] => [...args, '-f', join(root, stack, 'compose.yaml')]
const up = (stack: string): Promise<string> => cluster.swarmctl(n1, ...project(stack, 'up'))
const inside = (service: string, script: string): Promise<string> => lab.swarmctl(`exec ${service} -- sh -c`, script)
const taskOf = async (service: string): Promise<string> =>
  (await lab.task(service, ({ Status }) => Status.State === 'running')).ID

t.test('files travel with their modes, and follow updates, a rollback and a reboot', async (t) => {
  const large = randomBytes(15 * 2 ** 20)
  const compose = (mounts: string): void =>
    save(
      'site/compose.yaml',
      `services:\n  web: { ${SLEEPER}, ${on('n2')}, command: /conf/run.sh, volumes: [${mounts}] }\n${AS_FILES}`,
    )
  const SMALL = './conf:/conf:ro, ./level.conf:/etc/level.conf'
  compose(`${SMALL}, ./large.bin:/large:ro`)
  save('site/conf/run.sh', '#!/bin/sh\nexec sleep 1000\n', 0o700)
  save('site/conf/empty', '', 0o600)
  mkdirSync(join(root, 'site/conf/folder'), { mode: 0o711 })
  symlinkSync('empty', join(root, 'site/conf/link'))
  save('site/level.conf', 'one-of-a-kind\n')
  save('site/large.bin', large)
  await shell(n2, 'mount -o remount,noexec /run')
  await up('site')
  t.same((await inside('site_web', 'cd /conf; stat -c "%N %u:%g %a %F" *')).trim().split('\n'), [
    'empty 1000:1001 600 regular empty file',
    'folder 0:0 711 directory',
    "'link' -> 'empty' 0:0 777 symbolic link",
    'run.sh 1000:1001 700 regular file',
  ])
  t.match(await inside('site_web', 'sha256sum /large'), createHash('sha256').update(large).digest('hex'))
  t.match(await inside('site_web', 'echo more >> /etc/level.conf; cat /etc/level.conf'), /^one-of-a-kind\s+more/)
  t.equal(await shell(n2, `grep -rlsF -D skip one-of-a-kind ${n2.paths.dir} || true`), '', 'no disk has the file')

  const first = await taskOf('site_web')
  save('site/level.conf', 'one-of-a-kind\n')
  const beganMs = performance.now()
  await up('site')
  t.comment(`an unchanged up with 15 MiB of files: ${Math.round(performance.now() - beganMs)} ms`)
  t.equal(await taskOf('site_web'), first)

  compose(SMALL)
  save('site/level.conf', 'two\n')
  await lab.swarmctl('user create dev --role deployer --stack site')
  await cluster.swarmctl(n1, '--as', 'dev', ...project('site', 'up'))
  t.match(await inside('site_web', 'cat /etc/level.conf'), /^two/)
  await lab.swarmctl('stack rollback site')
  t.match(await inside('site_web', 'cat /etc/level.conf; wc -c < /large'), /^one-of-a-kind\s+15728640/)

  const before = await taskOf('site_web')
  await n2.powerOff()
  await n2.boot()
  await lab.task('site_web', ({ ID, Status }) => ID !== before && Status.State === 'running')
  t.match(await inside('site_web', 'cat /etc/level.conf'), /^one-of-a-kind/)

  await cluster.swarmctl(n1, ...project('site', 'down'))
  t.equal(await lab.swarmctl('secret ls -q'), '')
  await lab.until('the files are gone', async () => !(await shell(n2, 'cat /proc/mounts')).includes('/project '))
})

t.test('a data folder fills its volume once, and an interrupted fill does not count', async (t) => {
  const mounts = './pgdata:/data, ./uploads:/uploads'
  save('shop/compose.yaml', `services:\n  db: { ${SLEEPER}, command: sleep 1000, volumes: [${mounts}] }`)
  save('shop/pgdata/rows', 'first\n', 0o600)
  chmodSync(join(root, 'shop/pgdata'), 0o700)
  mkdirSync(join(root, 'shop/uploads'))
  chownSync(join(root, 'shop/uploads'), 1000, 1001)

  for (const node of ['n1', 'n2']) await lab.swarmctl(`node update --availability pause ${node}`)
  save('shop/pgdata/huge', '')
  truncateSync(join(root, 'shop/pgdata/huge'), 2 ** 33)
  const kill = new AbortController()
  const killed = n1.swarmctl(project('shop', 'up'), { kill: kill.signal })
  const receiving = (): Promise<string> => shell(n3, `find ${n3.paths.engineData}/swarmd-volumes -name huge || true`)
  await lab.until('the fill has begun', async () => (await receiving()) !== '').finally(() => kill.abort())
  await killed
  await lab.until('the partial data is gone', async () => (await receiving()) === '')
  t.notMatch(await lab.swarmctl('volume ls'), 'pgdata')
  t.equal(await lab.swarmctl('service ls -q'), '')
  rmSync(join(root, 'shop/pgdata/huge'))

  await lab.swarmctl('user create ci --role deployer --stack shop')
  // A deployer may not set `pull_policy: never`.
  save('shop/ci.yaml', `services: { db: { image: busybox, volumes: [${mounts}] } }`)
  const asDeployer = `--as ci up --dry-run --resolve-image never -f ${join(root, 'shop/ci.yaml')}`
  t.match(await lab.refusal(asDeployer), 'only an admin may fill the volume')
  t.match(await up('shop'), /Filling volume shop_\S*pgdata\S* on n3/)
  for (const node of ['n1', 'n2']) await lab.swarmctl(`node update --availability active ${node}`)
  const look = 'stat -c "%u:%g %a" /data /data/rows /uploads; echo second >> /data/rows'
  t.same((await inside('shop_db', look)).trim().split('\n'), ['1000:1001 700', '1000:1001 600', '1000:1001 755'])

  save('shop/pgdata/rows', 'outdated\n')
  t.notMatch(await cluster.swarmctl(n1, '--as', 'ci', ...project('shop', 'up')), 'Filling')
  save('shop/uploads/late', '')
  t.notMatch(await up('shop'), 'Filling')
  await cluster.swarmctl(n1, ...project('shop', 'down'))
  const { Name } = await lab.volume(/pgdata/)
  await lab.until(
    'the task has ended',
    async () => (await cluster.docker(n3, 'ps', '-q', '--filter=name=shop_db')) === '',
  )
  const tar = tarOf([{ name: 'rows', data: Buffer.from('late') }], 0)
  const fill = (host: LabHost, path: string) => callApi(host.paths.swarmdSocket, { method: 'PUT', path, tar })
  t.match(await fill(n1, `/swarmd/volumes/n2%2F${Name}/fill`), { status: 409, body: /exists already/ })
  const options = encodeURIComponent('{"IsFill":true}')
  t.match(await fill(n3, `/swarmd/node-volumes/${Name}/archive?options=${options}`), {
    status: 409,
    body: /has data already/,
  })
  await t.rejects(up('shop'), /lacks changes in .\/pgdata: rows/)
  const choice = ['pgdata', 'uploads'].flatMap((folder) => ['--use-volume', `shop_dir-${folder}`])
  t.notMatch(await cluster.swarmctl(n1, ...project('shop', 'up', ...choice)), 'Filling')
  t.match(await inside('shop_db', 'ls /uploads; cat /data/rows'), /^first\nsecond\s*$/)

  await lab.swarmctl('node update --availability drain n3')
  await lab.volume(/uploads/, ({ Node, State }) => Node !== 'n3' && State === 'in use')
  await taskOf('shop_db')
  t.match(await inside('shop_db', 'stat -c %u /uploads; cat /data/rows'), /^1000\nfirst\nsecond\s*$/)
  await cluster.swarmctl(n1, ...project('shop', 'down'))
})
