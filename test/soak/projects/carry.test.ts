// `x-swarmctl.mounts` takes a project's data from Compose's folder into a volume, and back. e2e/move-in.test.ts has the normal case.

import { dirname } from 'node:path'
import t from 'tap'
import type { LabHost } from '../../../lab/lab-host.ts'
import { readState } from '../../../lab/state.ts'
import { CarriedProject } from '../../e2e/support/carried-project.ts'
import { Cluster } from '../../e2e/support/cluster.ts'
import { WITHOUT_COMPOSE } from '../../e2e/support/compose-installation.ts'
import { namedLab } from '../../e2e/support/named-lab.ts'
import { LAB_NAME } from '../../e2e/support/shared-lab.ts'
import { shell } from '../../e2e/support/volume-lab.ts'
import { LAST_RELEASE, releasedPrograms } from '../../support/released-build.ts'

const WAIT_MS = 180_000
const options = () => ({ timeout: 900_000, skip: WITHOUT_COMPOSE })
const UP = 'swarmctl up --resolve-image never'
/** Their copy takes long enough for something to happen meanwhile. */
const MANY_FILES = 'echo compose > /data/rows; mkdir /data/many; cd /data/many; seq 30000 | xargs touch'

t.setTimeout(3_000_000)
// A file, or a folder inside another, needs Engine 26 in a volume.
const lab = await namedLab(t, LAB_NAME, { managers: 1, workers: 1, engines: { n1: 'sid', n2: 'sid' } })
const [n1, n2] = lab.hosts as [LabHost, LabHost]
const current = readState(lab.dir)?.hosts[0]?.swarmd ?? {}
const released = await releasedPrograms(LAST_RELEASE)
for (const host of lab.hosts) await host.restartSwarmd({ ...current, program: released.program })
const cluster = await Cluster.form(lab, 'swarmd', (host) => host.role)
const status = async (): Promise<string> => (await n1.swarmctl(['status'])).stdout

/** The lab's hosts share their files, so n1 gets an empty folder in the place of a project of n2. */
async function onWorker(t: { teardown(handler: () => unknown): void }, name: string): Promise<CarriedProject> {
  const user = new CarriedProject(t, name, n2, n1)
  await shell(n1, `mount -t tmpfs none ${dirname(user.folder)}`)
  t.teardown(() => shell(n1, `umount -l ${dirname(user.folder)}`))
  return user
}

t.test('the outdated folders of projects that the last release has moved are reported', options(), async (t) => {
  const [back, retired, dismissed, laptop] = [
    await onWorker(t, 'back'),
    await onWorker(t, 'retired'),
    await onWorker(t, 'dismissed'),
    await onWorker(t, 'laptop'),
  ]
  for (const user of [back, retired, dismissed, laptop]) {
    const own = user.program
    user.choose()
    if (user === laptop) user.write({ 'pgdata/rows': 'compose\n' })
    else await user.runUnderCompose()
    user.program = released.client
    await user.up()
    user.program = own
  }
  await retired.type('docker compose rm -f')
  await back.addRow('volume')
  for (const host of [n2, n1]) await host.restartSwarmd(current)
  const outdated = async (): Promise<string> =>
    [...(await status()).matchAll(/(\w+)\/pgdata on node n2 is outdated/g)]
      .map(([, name]) => name!)
      .sort()
      .join()
  await cluster.waitFor('three problems', async () => (await outdated()) === 'back,dismissed,retired', WAIT_MS)

  t.match(await back.up(), /is unchanged/, 'the project keeps its volume')
  await dismissed.type('swarmctl volume dismiss dismissed_dir-pgdata')
  await retired.type('rm -r pgdata; swarmctl volume ls')
  back.choose({ './pgdata': 'folder' })
  t.match(await back.up(), /What \S+pgdata had before is kept as \S+pgdata.replaced-/)
  t.equal(await back.addRow('folder'), 'compose volume folder')
  t.equal(await back.type('cat pgdata/rows pgdata.replaced-*/rows | xargs'), 'compose volume folder compose')
  await back.type('swarmctl volume ls')
  t.equal(await outdated(), '')
  laptop.choose({ './pgdata': 'folder' })
  t.match(await laptop.attempt(UP), { code: 1, stderr: /no node is known on which Compose had it/ })
})

t.test('a file and nested folders say data at the move, and return from another node', options(), async (t) => {
  const user = await onWorker(t, 'nested')
  user.mounts = ['./pgdata:/data', './pgdata/wal:/wal', './app.db:/app.db']
  user.write({ 'app.db': '' })
  user.choose({ './pgdata': 'data', './app.db': 'data' })
  const odd = 'ln /data/rows /data/hard; ln -s rows /data/soft; chown 70:71 /data /app.db; chmod 2750 /data'
  await user.runUnderCompose(
    `echo compose | tee /data/rows /wal/rows /app.db; ${odd}; touch -d "2020-01-01 00:00:00" /data/rows`,
  )
  const facts =
    'stat -c "%n %u:%g %a %h %F" /data /data/rows /data/soft /app.db; stat -c %Y /data/rows; cat /wal/rows /app.db'
  t.match(await user.up(), /pgdata \(\d+B\) is carried from \S+ on n2 into the volume nested_dir-pgdata\./)
  t.match(await user.type('ls'), /^app.db.moved-\S+\ncompose.yaml\npgdata.moved-\S+$/)
  const before = await user.inDb(`echo volume | tee -a /data/wal/rows /app.db >/dev/null; ${facts}`)
  t.match(
    before,
    /^\/data 70:71 2750 3 dir.*rows 0:0 644 2 reg.*symbolic.*app.db 70:71.*1577836800(\ncompose\nvolume){2}$/s,
  )
  t.match(await user.up(), /is unchanged/)
  await user.type('swarmctl volume move nested_dir-pgdata n1')

  user.choose({ './pgdata/wal': 'folder' })
  t.match(await user.attempt(UP), { code: 1, stderr: /wal (cannot be a folder|lies in the volume)/ })
  user.choose({ './pgdata': 'folder', './app.db': 'folder' })
  t.match(await user.up(), /The volume first moves to n2/)
  t.equal(await user.inDb(facts), before)
  t.equal(await user.type('cat pgdata/wal/rows app.db | xargs'), 'compose volume compose volume')

  user.choose({ './pgdata': 'data' })
  await user.type('swarmctl down')
  await user.up()
  t.equal(await user.inDb(facts), before, 'and again after down, with the inner folder')
  t.match(await status(), /No problems/)
})

t.test('no rollback starts a service on the side that its data has left', options(), async (t) => {
  const user = await onWorker(t, 'rolled')
  user.choose()
  await user.runUnderCompose()
  await user.up()
  await user.type('swarmctl node update --availability drain n2')
  t.match(await user.attempt('swarmctl node update --availability drain --detach=false n2 2>&1'), {
    stdout: /with `.\/pgdata: data` in x-swarmctl.mounts, `swarmctl .*up` turns it into a volume/i,
  })
  user.choose({ './pgdata': 'data' })
  await user.up()
  t.equal(await user.addRow('drained'), 'compose drained', 'the drain goes on with the volume')
  await user.type('swarmctl node update --availability active n2; swarmctl service rollback -d rolled_db')
  const why = async (): Promise<boolean> =>
    /whose data is in the volume/.test(await user.type('swarmctl why rolled_db'))
  await cluster.waitFor('the old version to wait', why, WAIT_MS)
  user.choose()
  await user.up()
  t.equal(await user.addRow('again'), 'compose drained again')

  user.more = 'command: "false"'
  user.choose({ './pgdata': 'folder' })
  t.match(await user.attempt(`${UP} --rollback-on-failure`), { code: 1 })
  t.match(await user.type('swarmctl stack history rolled'), /leaves rolled_db unchanged/)
  user.more = ''
  user.choose()
  await user.up()
  t.equal(await user.addRow('folder'), 'compose drained again folder')
})

t.test('what is in the way is named before a service stops', options(), async (t) => {
  const user = await onWorker(t, 'busy')
  user.choose()
  await user.runUnderCompose()
  await user.up()
  const task = (): Promise<string> => user.type('swarmctl service ps -q busy_db')
  const first = await task()
  user.choose({ './pgdata': 'data' })
  await user.type('docker run -d --name reader --init --network none -v $PWD/pgdata:/d:ro busybox sleep 999')
  t.match(await user.attempt(UP), { code: 1, stderr: /container reader, which is no task.*Nothing was changed/s })
  await user.type('docker rm -f reader')
  const offline = '--no-resolve-image -l io.swarmctl.pull-policy=never --update-monitor 1s --init'
  await user.type(
    `swarmctl service create --name other ${offline} --mount type=bind,src=$PWD/pgdata,dst=/d busybox sleep 999`,
  )
  t.match(await user.attempt(UP), { code: 1, stderr: /the service other uses it too/ })
  await user.type('swarmctl service rm other')
  t.match(await user.attempt('swarmctl compose run --rm db true'), { code: 1, stderr: /first run `swarmctl .*up`/ })
  t.equal(await task(), first)
})

t.test('a mount point stays and is reported, and takes the data back once it is empty', options(), async (t) => {
  const user = await onWorker(t, 'mounted')
  user.choose({ './pgdata': 'data' })
  await user.type('mkdir disk pgdata; mount --bind disk pgdata')
  await user.runUnderCompose()
  t.match(await user.up(), /pgdata is not renamed, because \S+ is a mount point/)
  t.match(await status(), /mounted\/pgdata on node n2 is outdated/)
  await user.addRow('volume')
  user.choose({ './pgdata': 'folder' })
  t.match(await user.attempt(UP), { code: 1, stderr: /move its files away first/ })
  await user.type('mv pgdata/rows old')
  await user.up()
  t.equal(await user.addRow('folder'), 'compose volume folder')
  t.equal(await user.type('ls -A disk; swarmctl down >/dev/null; umount -l pgdata'), 'rows')
})

t.test('a program of the host that writes fails the copy, and the service starts again', options(), async (t) => {
  const user = await onWorker(t, 'written')
  user.choose()
  await user.runUnderCompose(MANY_FILES)
  await user.up()
  user.choose({ './pgdata': 'data' })
  const writing = 'while :; do touch pgdata/log; sleep 0.01; done & trap "kill $!" EXIT'
  t.match(await user.attempt(`${writing}; ${UP}`), { code: 1, stderr: /has changed while it was copied/ })
  const runs = async (): Promise<boolean> => (await user.attempt('swarmctl exec written_db -- true')).code === 0
  await cluster.waitFor('the service', runs, WAIT_MS)
  await user.addRow('folder')
  t.equal(await user.type('xargs < pgdata/rows'), 'compose folder')
})

t.test('a link stays, and its target is carried', options(), async (t) => {
  const user = await onWorker(t, 'linked')
  user.choose({ './pgdata': 'data' })
  await user.type('mkdir ../disk; ln -s ../disk pgdata')
  await user.runUnderCompose()
  t.match(await user.up(), /is kept as \S+disk.moved-/)
  await user.addRow('volume')
  user.choose({ './pgdata': 'folder' })
  await user.up()
  await user.addRow('folder')
  t.equal(await user.type('test -L pgdata; xargs < ../disk/rows'), 'compose volume folder')
})

t.test('after down, the user chooses between a changed folder and the volume', options(), async (t) => {
  const user = await onWorker(t, 'tried')
  user.choose({ './pgdata': 'data' })
  await user.runUnderCompose()
  await user.up()
  await user.type('swarmctl down; mkdir pgdata; echo newer > pgdata/rows')
  user.choose({ './pgdata': 'folder' })
  t.match(await user.attempt(UP), { code: 1, stderr: /has changes.*--leave-volume tried_dir-pgdata.*--use-volume/s })
  t.match(await user.up('--leave-volume tried_dir-pgdata'), /is kept as tried_dir-pgdata.moved-/)
  t.equal(await user.addRow('folder'), 'newer folder')
})

t.test('a carry that a killed client or a reboot interrupts ends with the next up', options(), async (t) => {
  const user = await onWorker(t, 'cut')
  user.choose()
  await user.runUnderCompose(MANY_FILES)
  await user.up()
  const rows = ['compose']
  for (const kind of ['data', 'folder']) {
    user.choose({ './pgdata': kind })
    await user.attempt(
      `${UP} > log & until grep -q Carrying log; do sleep 0.05; done; kill -9 $(cat /proc/$!/task/$!/children) $!`,
    )
    const cut = user.attempt(`${UP} > log2`)
    await user.type('until grep -qs "Carrying\\|Release" log2; do sleep 0.05; done; rm log log2')
    await n2.powerOff()
    await n2.boot()
    await cut
    await cluster.waitFor('the next up', async () => (await user.attempt(UP)).code === 0, WAIT_MS)
    rows.push(kind)
    t.equal(await user.addRow(kind), rows.join(' '))
    t.equal(await user.inDb('ls /data/many | wc -l'), '30000')
    t.equal(await user.type('ls -d pgdata .swarmctl-* 2>/dev/null || true'), kind === 'data' ? '' : 'pgdata')
  }
})
