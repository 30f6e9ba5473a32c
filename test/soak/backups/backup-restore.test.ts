// A real PostgreSQL is backed up under load to a real S3 server, loses a table, and gets it back, whatever is killed during the restore.
// Its log has a volume of its own, so the data is valid only if both volumes come from one moment.
// ROUNDS is the number of further backups under load. A run takes one phase for each kind of kill (sampler.ts).

import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { createInterface } from 'node:readline'
import { setTimeout as delay } from 'node:timers/promises'
import t, { type Test } from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import type { VolumeJson } from '../../../src/api/volumes/json.ts'
import { shell, VolumeLab, volumeDirectory } from '../../e2e/support/volume-lab.ts'
import { startS3Store, WITHOUT_S3 } from '../../support/backup-stores.ts'
import { ownCluster } from '../support/own-lab.ts'
import { sampler } from '../support/sampler.ts'

const PHASES = ['downloading', 'stopping', 'installing'] as const
const ROUNDS = Number(process.env.ROUNDS ?? 1)
const LONG = { timeout: 1_200_000 }
const STACK = `
services:
  db:
    image: postgres:15-alpine
    environment:
      POSTGRES_HOST_AUTH_METHOD: trust
      POSTGRES_INITDB_ARGS: --data-checksums --waldir=/var/run/postgresql/wal
    ports: ["5432:5432"]
    volumes: [data:/var/lib/postgresql/data, wal:/var/run/postgresql/wal]
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 3s, start_period: 5m }
    deploy:
      labels: { io.swarmctl.pull-policy: never }
      placement: { constraints: [node.labels.db==true] }
      restart_policy: { delay: 1s }
      update_config: { monitor: 1s }
volumes: { data: {}, wal: {} }
`

if (WITHOUT_S3) {
  t.plan(0, WITHOUT_S3)
  process.exit()
}
const cluster = await ownCluster(t)
t.setTimeout(3_600_000)
const { hosts } = cluster.lab
const [n1, n2, n3] = hosts as [LabHost, LabHost, LabHost]
const lab = new VolumeLab(cluster)
const folder = mkdtempSync(join(tmpdir(), 'backup-restore-'))
const [store] = await Promise.all([startS3Store(cluster.lab, join(folder, 's3')), cluster.lab.loadImages('voting-app')])
t.teardown(async () => {
  await store.kill()
  rmSync(folder, { recursive: true })
})
writeFileSync(join(folder, 'shop.yml'), STACK)
const deploy = (): Promise<string> =>
  lab.swarmctl(`stack deploy --detach=false --resolve-image never -c ${join(folder, 'shop.yml')} shop`)
await lab.swarmctl('node update --label-add db=true n3')
await deploy()
await lab.swarmctl('backup init', ...store.args)

/** Waits until the database answers. */
async function sql(text: string): Promise<string> {
  const { stdout } = await lab.until(text, async () => {
    const result = await lab.manager.swarmctl([...'exec shop_db.1 -- psql -U postgres -Atc'.split(' '), text])
    return result.code === 0 && result
  })
  return stdout.trim()
}

const dropTable = (): Promise<string> => sql('drop table if exists rows')
const hasTable = async (): Promise<boolean> => (await sql("select to_regclass('rows') is not null")) === 't'

/** Returns the rows that were acknowledged before the backup began. */
async function backUpUnderLoad(): Promise<readonly number[]> {
  await dropTable()
  await sql('create extension if not exists amcheck; create table rows (id int primary key, filler text)')
  const program = [process.execPath, `${import.meta.dirname}/../support/transactions-program.js`, n1.address]
  const [command = '', ...args] = cluster.lab.clientArgv(program)
  const writer = spawn(command, args, { stdio: ['pipe', 'pipe', 'inherit'] })
  const ended = once(writer, 'close')
  const acknowledged: number[] = []
  createInterface({ input: writer.stdout }).on('line', (line) => acknowledged.push(Number.parseInt(line, 10)))
  try {
    await lab.until('100 rows are written', async () => acknowledged.length >= 100)
    const before = [...acknowledged]
    // The rows alone would change only the log. Checkpoints write the tables too, and recycle the log.
    const churn = async (): Promise<void> => {
      while (!writer.stdin.writableEnded) {
        await sql('update rows set filler = repeat(md5(random()::text), 30) where random() < 0.5; checkpoint')
      }
    }
    await Promise.all([lab.swarmctl('backup run').finally(() => writer.stdin.end()), churn()])
    return before
  } finally {
    writer.stdin.end()
    await ended
  }
}

let promised = await backUpUnderLoad()

async function checkRows(t: Test): Promise<void> {
  const rows = new Set((await sql('select id from rows')).split('\n').map(Number))
  t.same(
    promised.filter((id) => !rows.has(id)),
    [],
    `none of ${promised.length} rows is missing`,
  )
  t.equal(await lab.swarmctl('exec shop_db.1 -- pg_amcheck -U postgres --heapallindexed postgres'), '', 'pg_amcheck')
  t.equal(await lab.swarmctl('volume ls --quiet --filter state=diverged'), '')
}

function data(): Promise<VolumeJson> {
  return cluster.api<VolumeJson>(lab.manager, 'GET', '/swarmd/volumes/shop_data')
}

/** Begins a restore, and returns its id as soon as it has reached the phase. A phase can be so short that only the next one is seen. */
async function restoreUntil(t: Test, phase: (typeof PHASES)[number]): Promise<string> {
  await lab.swarmctl('backup restore --detach --force shop')
  const later: readonly string[] = PHASES.slice(PHASES.indexOf(phase))
  for (; ; await delay(10)) {
    const { Restore, Restored } = await data()
    if (Restore && !later.includes(Restore.Phase)) continue
    t.comment(`interrupted in the phase ${Restore?.Phase ?? 'after the end'}`)
    return (Restore ?? Restored)?.ID ?? ''
  }
}

async function restored(id: string): Promise<void> {
  for (const name of ['shop_data', 'shop_wal']) await lab.volume(name, ({ Restored }) => Restored?.ID === id)
}

t.test('a dropped table comes back, a second call changes nothing, and `volume use` undoes it', LONG, async (t) => {
  await dropTable()
  t.match(await lab.refusal('backup restore shop_data --at 1d'), /shop_data has no backup from .* its oldest is from/)
  t.match(await lab.swarmctl('backup restore --dry-run --stack shop'), /^(n3\/shop_\w+ gets the snapshot .*\n){2}$/)
  const output = await lab.swarmctl('backup restore shop_data --at', '1 second ago')
  t.comment(output)
  t.match(output, /^n3\/shop_data gets the snapshot [0-9a-f]{8} of \d{4}-/)
  t.match(output, 'n3/shop_wal was backed up at the same moment, and is restored too.')
  await checkRows(t)
  t.match(await lab.swarmctl('service ps --no-trunc shop_db'), 'runs on a restored backup')
  t.match(await lab.swarmctl('backup restore shop'), /was restored earlier from .*That restore is done already/s)
  const { Restored } = await lab.volume('shop_data', (volume) => volume.Restored?.KeptAs)
  await lab.swarmctl('service scale shop_db=0')
  await lab.volume('shop_data', ({ State }) => State === 'idle')
  await lab.swarmctl(`volume use ${Restored?.KeptAs}`)
  await lab.swarmctl('service scale shop_db=1')
  t.equal(await hasTable(), false)
})

t.test('if the store dies during the download, the database runs on, and the restore says why', LONG, async (t) => {
  const { ID } = await lab.runningOn('shop_db', n3)
  await restoreUntil(t, 'downloading')
  await store.kill()
  const { Problem } = await lab.volume('shop_data', ({ Restore }) => !Restore)
  t.comment(Problem?.Message)
  t.match(Problem, { Action: 'restore', Message: /^node n3 could not restore shop_/ })
  t.same([(await lab.runningOn('shop_db', n3)).ID, await hasTable()], [ID, false])
  await store.start()
})

t.test('a stopped restore replaces nothing, and its download is deleted', LONG, async (t) => {
  await restoreUntil(t, 'downloading')
  store.freeze()
  t.match(await lab.swarmctl('backup restore --stop shop'), 'Stopped the restore of shop_data, shop_wal.')
  store.thaw()
  const copies = `ls ${n3.paths.engineData}/swarmd-volumes/1/copies`
  await lab.until('n3 has no download', async () => !(await shell(n3, copies)).includes('restore'))
  t.equal(await hasTable(), false)
})

const someOf = sampler(t)
for (const phase of someOf(PHASES)) {
  t.test(`the leader dies in the phase ${phase}`, LONG, async (t) => {
    await dropTable()
    const leader = await cluster.leader(lab.manager)
    lab.manager = leader === n1 ? n2 : n1
    const id = await restoreUntil(t, phase)
    // After the download, the restore must not need the store.
    await Promise.all([leader.killSwarmd(), phase === 'downloading' ? undefined : store.kill()])
    await leader.startSwarmd()
    await restored(id)
    await Promise.all([checkRows(t), store.start()])
  })
}

for (const phase of someOf(PHASES)) {
  t.test(`the node loses its power in the phase ${phase}`, LONG, async (t) => {
    await dropTable()
    const id = await restoreUntil(t, phase)
    await n3.powerOff()
    await n3.boot()
    await restored(id)
    await checkRows(t)
  })
}

t.test('each further backup under load comes back whole', LONG, async (t) => {
  for (let round = 1; round <= ROUNDS; round++) {
    promised = await backUpUnderLoad()
    await dropTable()
    await lab.swarmctl('backup restore shop')
    await checkRows(t)
  }
})

t.test('a lost node’s database waits for a suitable node, and its old data never returns', LONG, async (t) => {
  await dropTable()
  lab.manager = n1
  await n3.powerOff()
  await lab.volume('shop_data', ({ State }) => State === 'unreachable')
  await lab.swarmctl('backup restore --detach --force shop')
  const id = (await data()).Restore?.ID ?? ''
  await lab.task('shop_db', ({ Status }) => /to be restored .* no node can take it yet/.test(Status.Err ?? ''))
  await lab.swarmctl('node update --label-add db=true n2')
  await restored(id)
  await n3.boot()
  await lab.volume('shop_data', ({ Restored }) => Restored?.KeptAs?.startsWith('n3/'))
  await lab.runningOn('shop_db', n2)
  await checkRows(t)
})

t.test('a deployer restores his removed stack, also beside it, and sees nothing else', LONG, async (t) => {
  await lab.swarmctl('user create ann --role deployer --stack shop')
  await lab.swarmctl('user create bob --role deployer --stack blog')
  const listed = (await lab.swarmctl('--as ann backup ls --format {{.Name}}')).trim().split('\n')
  t.same([...new Set(listed)].sort(), ['shop_data', 'shop_wal'])
  t.equal(await lab.swarmctl('--as bob backup ls --quiet'), '')
  t.match(await lab.refusal('--as bob backup restore shop_data --to blog_data'), 'no snapshot belongs to')
  t.match(await lab.refusal('--as ann backup restore shop_data --to blog_data'), 'does not begin with shop_')
  t.match(await lab.refusal('--as ann backup restore shop_data --to shop_wal'), '--to overwrites nothing')
  const { ID } = await lab.runningOn('shop_db', n2)
  t.match(await lab.swarmctl('--as ann backup restore shop_data --to shop_old'), 'shop_old is restored on node n2.')
  t.match(await shell(n2, `stat -c '%u %a' ${volumeDirectory(n2, 'shop_old')}`), '70 700')
  t.equal((await lab.runningOn('shop_db', n2)).ID, ID)
  await lab.swarmctl('stack rm --volumes shop')
  t.comment(await lab.swarmctl('--as ann backup restore shop'))
  await deploy()
  await checkRows(t)
  t.match(await lab.swarmctl('audit --format json'), /"As":"ann".*restores\/create.*"Snapshot":"[0-9a-f]{64}"/)
  await lab.swarmctl('stack rm --volumes shop')
})
