// `swarmctl export` on two nodes with a disk of their own each. The real Docker Compose runs the result on a host that is no node, and on
// the old server. The first case types docs/guides/export.md. FILES and MIB set the size of the timed export.

import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import t, { type Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { type ComposeInstallation, WITHOUT_COMPOSE } from '../../e2e/support/compose-installation.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { Registry, trustRegistry } from '../../e2e/support/registry.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { waitFor } from '../../e2e/support/wait-for.ts'
import { ownDisks } from '../support/own-disks.ts'

const OPTIONS = { skip: WITHOUT_COMPOSE, timeout: 900_000 }
const WAIT_MS = 180_000
const [FILES, MIB] = [Number(process.env.FILES ?? 20_000), Number(process.env.MIB ?? 200)]
const UP = 'swarmctl up --resolve-image never'
const SLEEPS = 'init: true, command: sleep 9999'
const BOX = `image: busybox, pull_policy: never, ${SLEEPS}`
const on = (node: string, more = ''): string =>
  `deploy: {update_config: {monitor: 1s}, placement: {constraints: [node.hostname==${node}]}, ${more}}`

t.setTimeout(3_600_000)
const lab = await namedLab(t, LAB_NAME, {
  managers: 1,
  workers: 2,
  images: 'compose',
  // A single file in a volume needs Docker Engine 26.
  engines: { n1: 'trixie' },
  engineArgs: trustRegistry(LAB_NAME),
})
const [n1, n2, away] = lab.hosts as [LabHost, LabHost, LabHost]
await Cluster.form(lab, 'swarmd', (host) => (host === away ? 'outside' : host.role))
const registry = await Registry.start(lab, 'secret')
const { srv, checkout } = await ownDisks(t, lab.hosts)
/** All hosts have this folder. */
const stick = mkdtempSync(join(tmpdir(), 'swarmctl-export-'))
t.teardown(() => rmSync(stick, { recursive: true }))

function user(t: Test, path: string, files: Readonly<Record<string, string>>, host = n1): ComposeInstallation {
  const installation = checkout(t, path, files, host)
  installation.env = registry.loggedIn()
  return installation
}

/** The user on the host that is no node, in a copy of the folder at another path. */
async function carriedAway(
  t: Test,
  from: ComposeInstallation,
  folder: string,
  name: string,
): Promise<ComposeInstallation> {
  await from.type(`cp -a ${folder} ${stick}/${name}`)
  const there = user(t, `moved/${name}`, { placeholder: '' }, away)
  await there.type(`rm placeholder; cp -a ${stick}/${name}/. .`)
  return there
}

t.test('the guide: Compose runs the export with all its data, elsewhere and on the old server', OPTIONS, async (t) => {
  const image = await registry.publish(away, 'web:latest', 'first')
  const shop = user(t, 'shop', {
    '.env': 'PASSWORD=secret\n',
    'compose.yaml': `services:
  db: {image: "postgres:15-alpine", pull_policy: never, environment: {POSTGRES_PASSWORD: $PASSWORD}, container_name: shop-db,
    healthcheck: {test: pg_isready -h 127.0.0.1, interval: 1s, start_period: 3m}, volumes: [./pgdata:/var/lib/postgresql/data]}
  web: {image: "${image}", ${SLEEPS}, volumes: [uploads:/uploads/, ./users.json:/users.json],
    ${on('n2')}}
  report: {${BOX}, profiles: [jobs], deploy: {mode: replicated-job, labels: {io.swarmctl.schedule: "@yearly"}}}
volumes: {uploads: }
`,
    'compose.override.yaml': 'services: {web: {environment: {MODE: own}}}\n',
    'users.json': 'nobody\n',
  })
  const sql = (text: string): string => `compose exec -T db psql -U postgres -qAt -c '${text}'`
  await shop.type('docker compose up -d --wait db; docker compose stop')
  await shop.type(
    'swarmctl up --with-registry-auth --resolve-image never db report; swarmctl up --with-registry-auth web',
  )
  await shop.type(`swarmctl ${sql('create table orders as select generate_series(1, 1000)')}`)
  const odd = `cd /uploads; echo a >"$(printf "caf\\351 \\\\\\\\\\n*")"; echo b >b; ln b hard; ln -s ./b soft; truncate -s 1G holes`
  await shop.type(
    `swarmctl compose exec -T web sh -c '${odd}; chown 3000000:71 b; chmod 4750 b; echo alice >/users.json'`,
  )
  const look = `compose exec -T web sh -c 'cd /uploads; stat -c "%N %u %g %a %h %s" * | od -c; cat /users.json /text; echo $MODE; hostname'`
  const before = await shop.type(`swarmctl ${look}`)
  await registry.publish(away, 'web:latest', 'second')

  const again = `${srv}/shop-again`
  const refused = await shop.attempt(`swarmctl export -o ${again}`)
  t.match(refused, { code: 1, stderr: /shop_db, shop_web can still write .* --snapshot/ })
  await shop.type(`swarmctl export --snapshot -o ${srv}/shop-trial`)
  const said = await shop.type(`swarmctl compose stop && swarmctl export -o ${again}`)
  t.comment(said)
  const guide = readFileSync('docs/guides/export.md', 'utf8')
  const plain = (text: string): string => text.replaceAll(srv, '/srv').replace(/pinned to .*/, 'pinned')
  t.ok(plain(guide).includes(plain(said.slice(said.indexOf('Exporting')))), 'the guide has this output')
  t.equal(await shop.type(`stat -c %a ${again}; cat users.json; ls -d ${again}*`), `700\nnobody\n${again}`)
  t.ok(Number(await shop.type(`du -sm ${again}/exported/volumes | cut -f1`)) < 10, 'holes stay holes')
  t.match(await shop.attempt(`swarmctl export -o ${again}`), { code: 1, stderr: 'overwrites nothing' })
  const audit = await shop.type('swarmctl audit')
  t.match(audit, /stacks\/shop\/export|export.*shop/)
  t.comment(audit.split('\n').slice(-12).join('\n'))
  await shop.type('swarmctl user create ci --role deployer --stack shop')
  t.match(await shop.attempt(`swarmctl --as ci export -o ${srv}/ci`), { code: 1, stderr: /admin/ })

  const asUser = `export -f swarmctl; setpriv --reuid=1000 bash -c 'swarmctl export -o ${srv}/user'`
  t.match(await shop.attempt(asUser), { code: 1, stderr: 'only root can give the exported files their owners' })

  const trial = await carriedAway(t, shop, `${srv}/shop-trial`, 'trial')
  await trial.type('docker compose up -d --wait db')
  t.equal(await trial.type(`docker ${sql('select count(*) from orders')}`), '1000', 'a snapshot has the rows')
  await trial.type('docker compose down -t 0')
  const there = await carriedAway(t, shop, again, 'shop')
  await there.type('docker compose up -d --wait')
  t.equal(await there.type(`docker ${sql('select count(*) from orders')}`), '1000')
  t.equal(await there.type(`docker ${look}`), before)
  await there.type('docker compose down -t 0')

  await shop.type(
    `cd ${again}; docker compose up -d --wait; docker ${sql('delete from orders')}; docker compose down -t 0`,
  )
  await shop.type('swarmctl compose start db')
  t.equal(await shop.type(`swarmctl ${sql('select count(*) from orders')}`), '1000', "the cluster's data is untouched")
  await shop.type('swarmctl down')
})

t.test('a snapshot of a tangled project runs without its files, variables and names', OPTIONS, async (t) => {
  const site = user(t, 'tangle/site', {
    'base.yaml': `services:
  app: {${BOX}, ${on('n1')}, env_file: ../app.env, networks: [edge], secrets: [token],
    volumes: [./data:/data, ./data/inner:/inner, ./app.db:/app.db, ../conf:/etc/nginx, ${srv}/tangle/media:/media, /anon,
      ${srv}/tangle/state:/state]}
  many: {${BOX}, ${on('n2', 'replicas: 2')}, volumes: [/own, named:/named, "../conf:/conf:ro"]}
  built: {build: ./built, ${SLEEPS}, profiles: [extra], ${on('n2')}}
  restore: {${BOX}, profiles: [extra], ${on('n2')}}
  cron: {${BOX}, deploy: {mode: replicated-job, labels: {io.swarmctl.schedule: "@yearly"}}}
volumes: {named: {name: fixed}}
networks: {edge: {external: true}}
secrets: {token: {environment: TOKEN}}
`,
    'more.yaml': 'services: {app: {environment: {WORD: $WORD}}}\n',
    'prod.env': "WORD='a$b'\nTOKEN=hush\n",
    '../app.env': 'FROM_FILE=yes\n',
    '../conf/kept': 'kept\n',
    '../conf/doomed': 'doomed\n',
    '../media/film': 'film\n',
    'data/inner/old': 'old\n',
    'app.db': 'old\n',
    '../state': 'old\n',
    'built/Dockerfile': 'FROM busybox\nCOPY Dockerfile /built\nRUN rm /bin/vi\n',
  })
  const flags = '-p tangle -f base.yaml -f more.yaml --env-file prod.env'
  await site.type(`swarmctl network create -d overlay edge; ${UP} ${flags} app many built cron`)
  const writes =
    'for f in /state /data/a /inner/b /app.db /media/c /anon/d /etc/nginx/e; do echo new >$f; done; rm /etc/nginx/doomed /inner/old'
  await site.type(`swarmctl compose -p tangle exec -T app sh -c '${writes}'`)
  await site.type(`swarmctl compose -p tangle exec -T --index 1 many sh -c 'echo one >/own/f; echo all >/named/g'`)
  const counts = 'while :; do echo >>/data/count; echo >>/anon/count; usleep 2000; done'
  await site.type(`swarmctl compose -p tangle exec -T app sh -c '(${counts}) >/dev/null 2>&1 &'`)
  const said = await site.type(
    `echo broken >built/Dockerfile; echo MORE=1 >>../app.env; swarmctl export ${flags} --snapshot --output out`,
  )
  t.comment(said)
  for (const text of [
    /not of the same/,
    /differ from what has run:\n {2}app: Env\[MORE\]\n\S/,
    /schedule of cron/,
    /external network edge/,
    /anon-many.own.2/,
    /built: its build is in the folder/,
  ])
    t.match(said, text)

  const there = await carriedAway(t, site, 'out', 'tangle')
  await there.type('docker compose up -d')
  t.equal(await there.type('docker compose ps -a --format "{{.Service}}" | xargs'), 'app built many')
  await there.type(`docker compose exec -T built sh -c 'grep COPY /built && test ! -e /bin/vi'`)
  const reads =
    'cat /state /data/a /data/inner/b /app.db /media/* /anon/d /etc/nginx/* /run/secrets/token; echo " $WORD $FROM_FILE"; ls /inner'
  t.equal(
    await there.type(`docker compose exec -T app sh -c '${reads}' | xargs`),
    'new new new new new film new new kept hush a$b yes b',
  )
  t.equal(
    await there.type(`docker compose exec -T many sh -c 'cat /own/f /named/g /conf/*' | xargs`),
    'one all doomed kept',
  )
  const [first = 0, second = 0] = (await there.type('stat -c %s data/count exported/volumes/*app.anon.1/count'))
    .split('\n')
    .map(Number)
  t.ok(second > 0 && [0, 1].includes(first - second), `two volumes of a node are of one moment: ${first}, ${second}`)
  t.notMatch(await there.type('docker inspect -f "{{.Mounts}}" $(docker compose ps -q)'), `${srv}/tangle`)
  await there.type('docker compose down -t 0')
  await site.type('swarmctl down -p tangle')
})

t.test('an export is whole or absent, and keeps up with tar', OPTIONS, async (t) => {
  const big = user(t, 'big', {
    'compose.yaml': `services: {app: {${BOX}, ${on('n2')}, volumes: [files:/files]}}\nvolumes: {files: }\n`,
  })
  const bytes = Math.floor((MIB * 1024 * 1024) / FILES)
  await big.type(UP)
  await big.type(`mkdir ../seed; head -c ${bytes * FILES} /dev/urandom | split -a 5 -b ${bytes} - ../seed/`)
  await big.type('tar -cC ../seed . | swarmctl compose exec -T app tar -xC /files; rm -r ../seed')
  await big.type('swarmctl compose stop -t 0')
  const timed = (line: string): Promise<string> =>
    big.type(`sync -f .; TIMEFORMAT=%R; time { ${line}; } >/dev/null 2>&1`)
  const exportSeconds = await timed('swarmctl export -o ../whole')
  const files = '../whole/exported/volumes/big_files'
  const tarSeconds = await timed(`mkdir ../tar; tar -cC ${files} . | tar -xC ../tar`)
  const syncSeconds = await timed(`mkdir ../synced; tar -cC ${files} . | tar -xC ../synced; sync -f .`)
  t.comment(
    `export ${exportSeconds} s, tar | tar ${tarSeconds} s, with sync ${syncSeconds} s, load ${await big.type('cat /proc/loadavg')}`,
  )
  t.equal(await big.type(`ls ${files} | wc -l; rm -r ../whole ../tar ../synced`), String(FILES))

  const begun = 'until ls -d ../cut.partial-*/*/0 >/dev/null 2>&1; do sleep 0.02; done'
  const cut = await big.attempt(`set -m; swarmctl export -o ../cut & ${begun}; kill -INT -- -$!; wait $!`)
  t.match(cut, { stderr: /interrupted\nNothing was exported/ })
  await waitFor('the draft is gone', async () => (await big.type('ls -d ../cut* 2>/dev/null || true')) === '', WAIT_MS)
  const full = await big.attempt(
    'mkdir ../small; mount -t tmpfs -o size=1m none ../small; swarmctl export -o ../small/out',
  )
  t.match(full, { code: 1, stderr: /cannot copy the data of n2: tar: .*\nNothing was exported/ })
  t.equal(await big.type('ls -A ../small; umount ../small'), '')

  await n2.powerOff()
  await waitFor('n2 is down', async () => /n2 +Down/.test(await big.type('swarmctl node ls')), WAIT_MS)
  t.match(await big.attempt('swarmctl export -o ../down'), { code: 1, stderr: 'big_files on n2: its node is down' })
})
